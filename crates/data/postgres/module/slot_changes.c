/*
 * Confirms that a logical slot was created or dropped only when the standby knows of it.
 *
 * PostgreSQL logs neither. The node's agent records the slots in a table (`logical_slots/recorder.rs`), and a backend asks
 * for that with a file: the agent takes the file before it reads the slots, and removes it when it has committed.
 *
 * Comes after decoding_gate.c. What is used of the server's headers is the same from 15 to 18.
 */
#include <fcntl.h>
#include <sys/stat.h>

/* As in `recorder.rs`. Backups and rewinds leave out what is in this folder. */
#define REQUEST "pg_stat_tmp/quorate_slots"
#define REQUEST_WAIT_MS 10000
#define REQUEST_PAUSE_MS 5

/* libpq.h */
typedef struct
{
	void (*others[4])(void);
	int (*put)(char kind, const char *bytes, size_t length);
	void (*put_without_blocking)(char kind, const char *bytes, size_t length);
} ClientMethods;
#define COMMAND_COMPLETE 'C'
extern const ClientMethods *PqCommMethods;

/* walsender.h, tcopprot.h, syncrep.h */
extern bool am_walsender;
extern const char *debug_query_string;
extern char *SyncRepStandbyNames;

static const ClientMethods *next_methods;
static AccessHook next_access;
/* Whether the running statement calls a function that creates or drops a slot. */
static bool calls_slot_function;

static void note_function(int access, Oid catalog, Oid object, int part, void *arg)
{
	/* pg_proc.dat: pg_drop_replication_slot, pg_create_logical_replication_slot, pg_copy_logical_replication_slot. */
	if (access == OAT_FUNCTION_EXECUTE && (object == 3780 || object == 3786 || (object >= 4222 && object <= 4224)))
		calls_slot_function = true;
	if (next_access)
		next_access(access, catalog, object, part, arg);
}

/* The scanner of replication commands knows these words in capitals only. */
static bool runs_slot_command(void)
{
	const char *text = debug_query_string;

	if (!am_walsender || !text)
		return false;
	return strstr(text, "DROP_REPLICATION_SLOT") || (strstr(text, "CREATE_REPLICATION_SLOT") && strstr(text, "LOGICAL"));
}

/* Whether the agent has recorded the slots as they are, in time. */
static bool await_record(void)
{
	int request = open(REQUEST, O_CREAT | O_RDONLY | O_CLOEXEC, 0600);
	bool is_recorded = false;
	struct stat status;

	if (request < 0)
		return false;
	for (int waited = 0; !is_recorded && !ProcDiePending && waited < REQUEST_WAIT_MS; waited += REQUEST_PAUSE_MS)
	{
		usleep(REQUEST_PAUSE_MS * 1000);
		is_recorded = fstat(request, &status) == 0 && status.st_nlink == 0;
	}
	close(request);
	return is_recorded;
}

static void tell_standby(void)
{
	bool is_recorded;

	/* The administrator is the agent, which would wait for itself. */
	if (!SyncRepStandbyNames || !*SyncRepStandbyNames || RecoveryInProgress() || GetSessionUserId() == ADMINISTRATOR)
		return;
	is_recorded = await_record();
	wait_for_standby();
	if (is_recorded || !errstart(WARNING, NULL))
		return;
	errmsg("the standby does not know of this change of a replication slot yet");
	errhint("A failover within the next moments undoes the change.");
	errfinish(__FILE__, __LINE__, __func__);
}

static int put_message(char kind, const char *bytes, size_t length)
{
	if (kind == COMMAND_COMPLETE && (calls_slot_function || runs_slot_command()))
	{
		calls_slot_function = false;
		tell_standby();
	}
	return next_methods->put(kind, bytes, length);
}

static void watch_slot_changes(void)
{
	static ClientMethods methods;

	next_methods = PqCommMethods;
	methods = *next_methods;
	methods.put = put_message;
	PqCommMethods = &methods;
	next_access = object_access_hook;
	object_access_hook = note_function;
}
