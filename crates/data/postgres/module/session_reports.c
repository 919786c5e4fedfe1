/*
 * Tells a DB proxy what a transaction has left in the session, whichever routine, trigger or view did it (docs/design/proxy.md).
 *
 * The proxy logs in with `quorate.reports_session`. Only such a session has the parameter `quorate.session`, which the server
 * reports before a ReadyForQuery whenever it has changed. It has five words:
 * - a hash of the session's settings;
 * - a count of the statements that may have made an object, such as a lock or a temporary table;
 * - a count of those that made state which no query lists and no reset removes;
 * - a count of the transactions that may have used a sequence;
 * - lastval() after the last of them: `-` if the session has none, and `?` if it could not be read.
 *
 * `quorate.custom_settings` names the session's settings that pg_settings leaves out.
 *
 * `quorate.account_digest` covers what the server would read at a new login of the session's user. It begins with `!` if only a
 * real login can tell the outcome.
 */
#include <setjmp.h>

/* guc.h */
#define PGC_BACKEND 4
#define PGC_S_OVERRIDE 10
#define GUC_NO_SHOW_ALL 0x4
#define GUC_REPORT (PG_MAJOR >= 16 ? 0x40 : 0x10)
#define GUC_CUSTOM_PLACEHOLDER (PG_MAJOR >= 16 ? 0x200 : 0x80)

/* guc_tables.h: the start of config_generic. */
typedef struct
{
	const char *name;
	int context;
	int group;
	const char *descriptions[2];
	int flags;
	int type;
	int status;
	int source;
} Setting;
#if PG_MAJOR >= 16
extern Setting **get_guc_variables(int *count);
#else
extern Setting **get_guc_variables(void);
extern int GetNumConfigOptions(void);
#endif

/* xact.h, objectaccess.h, pg_proc.dat */
#define XACT_EVENT_COMMIT 0
#define XACT_EVENT_ABORT 2
#define XACT_EVENT_PREPARE 4
#define OAT_POST_CREATE 0
#define NEXTVAL 1574
#define SETVAL 1576
#define SETSEED 1599
#define SETVAL_AND_FLAG 1765
#define SET_CONFIG 2078
#define LASTVAL 2559
#define FIRST_ADVISORY_LOCK 2880
#define LAST_ADVISORY_LOCK 2889
extern Oid MyDatabaseId;
extern char func_volatile(Oid function);
extern char *get_func_name(Oid function);
extern Datum OidFunctionCall0Coll(Oid function, Oid collation);

/* What PG_TRY is made of. */
extern sigjmp_buf *PG_exception_stack;
extern void *error_context_stack, *CurrentMemoryContext, *CurrentResourceOwner;
extern int geterrcode(void);
extern void FlushErrorState(void);
extern void BeginInternalSubTransaction(const char *name);
extern void ReleaseCurrentSubTransaction(void);
extern void RollbackAndReleaseCurrentSubTransaction(void);

#define SESSION_REPORT "quorate.session"

/* Prefixes of extensions' functions that keep state in the server's process. */
static const char *const STATEFUL_FUNCTIONS[] = {"dblink_connect", "hypopg_create_index", "hypopg_hide_index"};

static bool reports_session, has_session_report;
static char *unused_report, *unused_names, *unused_digest;
static unsigned objects_made, pins_made, sequence_reads;
static char last_value[24] = "-";
/* What the running transaction may have done. */
static bool may_have_settings, may_have_objects, may_have_sequence;
static bool is_hash_stale = true;

static AccessHook next_session_access;
static AccessCheck next_session_check;

static Setting **all_settings(int *count)
{
#if PG_MAJOR >= 16
	return get_guc_variables(count);
#else
	*count = GetNumConfigOptions();
	return get_guc_variables();
#endif
}

/* FNV-1a, with the text's final zero. */
static uint64_t hash_on(uint64_t hash, const char *text)
{
	do
		hash = (hash ^ (unsigned char) *text) * 0x100000001b3;
	while (*text++);
	return hash;
}

static uint64_t hash_of_settings(void)
{
	uint64_t hash = 0xcbf29ce484222325;
	int count;
	Setting **settings = all_settings(&count);

	for (int i = 0; i < count; i++)
		if (settings[i]->source == PGC_S_SESSION)
		{
			hash = hash_on(hash_on(hash, settings[i]->name), GetConfigOption(settings[i]->name, false, false) ?: "");
			pins_made += strcmp(settings[i]->name, "seed") == 0;
		}
	return hash;
}

/* Runs after the transaction has ended, so settings that were local to it are gone. */
static const char *show_session(void)
{
	static char report[96];
	static uint64_t hash;

	if (is_hash_stale)
		hash = hash_of_settings();
	is_hash_stale = false;
	snprintf(report, sizeof report, "%llu %u %u %u %s", (unsigned long long) hash, objects_made, pins_made, sequence_reads, last_value);
	return report;
}

static const char *show_custom_settings(void)
{
	const char *names = "";
	int count;
	Setting **settings = all_settings(&count);

	for (int i = 0; i < count; i++)
		if (settings[i]->source == PGC_S_SESSION && (settings[i]->flags & GUC_CUSTOM_PLACEHOLDER))
			names = psprintf("%s%s%s", names, *names ? "," : "", settings[i]->name);
	return names;
}

/* The password's verifier has a salt that the user cannot read, so the digest tells nothing about it. */
static const char *show_account_digest(void)
{
	static char digest[80];
	const char *query =
		"SELECT CASE WHEN rolcanlogin AND coalesce(rolvaliduntil > clock_timestamp(), true) AND datallowconn"
		"  AND has_database_privilege(r.oid, d.oid, 'CONNECT')"
#if PG_MAJOR >= 17
		"  AND NOT dathasloginevt"
#endif
		" THEN '' ELSE '!' END || encode(sha256(convert_to(ROW(rolname, rolpassword, rolconnlimit, datconnlimit,"
		"  pg_has_role(r.oid, to_regrole('rds_iam'), 'MEMBER'),"
		"  ARRAY(SELECT s FROM pg_db_role_setting s WHERE setrole IN (0, r.oid) AND setdatabase IN (0, d.oid) ORDER BY setrole, setdatabase)"
		" )::text, getdatabaseencoding())), 'hex') FROM pg_authid r, pg_database d WHERE r.oid = %u AND d.oid = %u";
	Origin from = elevate();

	SPI_execute(psprintf(query, GetSessionUserId(), MyDatabaseId), false, 1);
	snprintf(digest, sizeof digest, "%s", SPI_processed ? SPI_getvalue(SPI_tuptable->rows[0], SPI_tuptable->description, 1) : "!");
	go_back(from);
	return digest;
}

/* The server can be asked for the value only by a call that fails if there is none. */
static void read_last_value(void)
{
	sigjmp_buf caught, *outer = PG_exception_stack;
	void *errors = error_context_stack, *memory = CurrentMemoryContext, *owner = CurrentResourceOwner;

	BeginInternalSubTransaction(NULL);
	if (sigsetjmp(caught, 0) == 0)
	{
		PG_exception_stack = &caught;
		snprintf(last_value, sizeof last_value, "%lld", (long long) OidFunctionCall0Coll(LASTVAL, 0));
		PG_exception_stack = outer;
		ReleaseCurrentSubTransaction();
	}
	else
	{
		PG_exception_stack = outer;
		error_context_stack = errors;
		CurrentMemoryContext = memory;
		strcpy(last_value, geterrcode() == STATE('5', '5', '0', '0', '0') ? "-" : "?");
		FlushErrorState();
		RollbackAndReleaseCurrentSubTransaction();
	}
	CurrentMemoryContext = memory;
	CurrentResourceOwner = owner;
}

static void define_session_report(void)
{
	has_session_report = true;
	DefineCustomStringVariable(SESSION_REPORT, "What the session's transactions have left in it.", NULL, &unused_report, "",
							   PGC_INTERNAL, GUC_NO_SHOW_ALL | GUC_REPORT, NULL, NULL, show_session);
	DefineCustomStringVariable("quorate.custom_settings", "The session's settings that no module defines.", NULL, &unused_names, "",
							   PGC_INTERNAL, GUC_NO_SHOW_ALL, NULL, NULL, show_custom_settings);
	DefineCustomStringVariable("quorate.account_digest", "What a new login of the session's user depends on.", NULL, &unused_digest, "",
							   PGC_INTERNAL, GUC_NO_SHOW_ALL, NULL, NULL, show_account_digest);
}

static void report_transaction(int event, void *arg)
{
	(void) arg;
	if (!reports_session)
		return;
	/* The first transaction is the login's. */
	if (event == XACT_EVENT_PRE_COMMIT && !has_session_report)
		define_session_report();
	if (event == XACT_EVENT_PRE_COMMIT && may_have_sequence)
		read_last_value();
	if (event != XACT_EVENT_COMMIT && event != XACT_EVENT_ABORT && event != XACT_EVENT_PREPARE)
		return;
	if (may_have_sequence && event != XACT_EVENT_COMMIT)
		strcpy(last_value, "?");
	sequence_reads += may_have_sequence;
	objects_made += may_have_objects;
	is_hash_stale |= may_have_settings;
	/* Any assignment makes the server compare the report with the last one. */
	if (has_session_report && (may_have_settings || may_have_objects || may_have_sequence))
		SetConfigOption(SESSION_REPORT, "", PGC_INTERNAL, PGC_S_OVERRIDE);
	may_have_settings = may_have_objects = may_have_sequence = false;
}

static void note_pin(void)
{
	pins_made++;
	may_have_settings = true;
}

static void note_call(Oid function)
{
	if (function == SETSEED)
		note_pin();
	may_have_settings |= function == SET_CONFIG;
	may_have_objects |= function >= FIRST_ADVISORY_LOCK && function <= LAST_ADVISORY_LOCK;
	may_have_sequence |= function == NEXTVAL || function == SETVAL || function == SETVAL_AND_FLAG;
	if (function < FIRST_USER_OBJECT || func_volatile(function) != 'v')
		return;
	/* A function in C needs no statement to change a setting. */
	may_have_settings = true;
	for (size_t i = 0; i < sizeof(STATEFUL_FUNCTIONS) / sizeof(STATEFUL_FUNCTIONS[0]); i++)
		if (strncmp(get_func_name(function), STATEFUL_FUNCTIONS[i], strlen(STATEFUL_FUNCTIONS[i])) == 0)
			note_pin();
}

static void note_access(int access, Oid catalog, Oid object, int part, void *arg)
{
	if (reports_session && access == OAT_FUNCTION_EXECUTE)
		note_call(object);
	may_have_objects |= access == OAT_POST_CREATE;
	if (next_session_access)
		next_session_access(access, catalog, object, part, arg);
}

/* An identity column draws from its sequence without calling a function. */
static bool note_writes(ACCESSES, bool raises)
{
	for (int i = 0; reports_session && accesses && i < accesses->length; i++)
	{
		const Access *access = accesses->elements[i];

		may_have_sequence |= IS_TABLE(access) && (access->privileges & INSERTS_OR_UPDATES);
	}
	return !next_session_check || next_session_check(SAME_ACCESSES, raises);
}

/* Takes every utility statement, those of routines too. */
static void note_statement(const char *tag)
{
	if (!reports_session)
		return;
	if (strcmp(tag, "LOAD") == 0)
		note_pin();
	may_have_settings |= strcmp(tag, "SET") == 0 || strcmp(tag, "RESET") == 0 || strcmp(tag, "DISCARD ALL") == 0;
	may_have_objects |= strcmp(tag, "LISTEN") == 0 || strcmp(tag, "PREPARE") == 0 || strcmp(tag, "DECLARE CURSOR") == 0;
}

static void offer_session_reports(void)
{
	DefineCustomBoolVariable("quorate.reports_session", "Whether a DB proxy is told of the session's state.", NULL, &reports_session,
							 false, PGC_BACKEND, GUC_NO_SHOW_ALL, NULL, NULL, NULL);
	next_session_access = object_access_hook;
	object_access_hook = note_access;
	next_session_check = ExecutorCheckPerms_hook;
	ExecutorCheckPerms_hook = note_writes;
	RegisterXactCallback(report_transaction, NULL);
}
