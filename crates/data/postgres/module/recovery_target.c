/*
 * Keeps users from ending the recovery of a read replica.
 *
 * Replay pauses at a recovery target, and pg_wal_replay_resume() would then promote the server without its node knowing.
 */

/* pg_proc.dat */
#define RESUME_REPLAY 3072

/* xlog.h */
extern bool RecoveryInProgress(void);

static AccessHook next_object_access;

static bool has_recovery_target(void)
{
	static const char *const TARGETS[] = {"recovery_target_lsn", "recovery_target_name", "recovery_target_time", "recovery_target_xid"};

	for (size_t i = 0; i < sizeof(TARGETS) / sizeof(TARGETS[0]); i++)
		if (GetConfigOption(TARGETS[i], false, false)[0] != '\0')
			return true;
	return false;
}

static void refuse_resume(int access, Oid catalog, Oid object, int part, void *arg)
{
	if (access == OAT_FUNCTION_EXECUTE && object == RESUME_REPLAY && RecoveryInProgress() && has_recovery_target() &&
		errstart(ERROR, NULL))
	{
		errcode(STATE('5', '5', '0', '0', '0'));
		errmsg("replay cannot be resumed while a recovery target is set");
		errhint("Promote the read replica. Or change the target in its parameter group, and reboot it.");
		errfinish(__FILE__, __LINE__, __func__);
	}
	if (next_object_access)
		next_object_access(access, catalog, object, part, arg);
}

static void guard_recovery_target(void)
{
	next_object_access = object_access_hook;
	object_access_hook = refuse_resume;
}
