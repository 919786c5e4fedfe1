/*
 * Keeps clients that replicate from being taken for the standby.
 *
 * A commit waits for the standby by its name, `quorate_…`, and any walsender that bears that name can confirm it: a member's
 * of rds_replication as well. So theirs lose such names before they send anything: the options of a connection, and each
 * statement that it runs, end with a transaction.
 */

/* walsender.h, guc.h, xact.h */
extern bool am_walsender;
extern char *application_name;
#define XACT_EVENT_PRE_COMMIT 5
#define GUC_ACTION_SET 0
extern void RegisterXactCallback(void (*callback)(int, void *), void *arg);

#define STANDBYS "quorate_"
#define FOLLOWER "rdsrepladmin"

static void keep_names_apart(int event, void *arg)
{
	(void) arg;
	if (event != XACT_EVENT_PRE_COMMIT || !am_walsender || !application_name ||
		strncasecmp(application_name, STANDBYS, strlen(STANDBYS)) != 0)
		return;
	if (superuser_arg(GetSessionUserId()) || GetSessionUserId() == get_role_oid(FOLLOWER, true))
		return;
	set_config_option("application_name", psprintf("client %s", application_name), PGC_USERSET, PGC_S_SESSION,
					  GUC_ACTION_SET, true, 0, false);
}
