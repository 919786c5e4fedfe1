/* The variables of `rds_limits`. */
static Variable *variables[] = {
	&(Variable){BOOL, "follows", "Whether no privilege overrides read_only.", NULL, NULL, &follows, NULL},
	&(Variable){BOOL, "may_pause", "Whether mysql.rds_stop_replication may stop this follower.", NULL, NULL, &may_pause, NULL},
	&(Variable){BOOL, "may_kill", "Whether MySQL's master user may KILL the sessions of others.", NULL, NULL, &may_kill, NULL},
	(Variable *) &reports_session,
	(Variable *) &session_state,
	NULL
};
