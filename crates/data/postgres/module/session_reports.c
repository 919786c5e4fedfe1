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
 * Three lists name settings that pg_settings leaves out, or does not tell apart:
 * - `quorate.custom_settings`: `role` and those that no module defines, if the session has set them;
 * - `quorate.unset_settings`: those that no module defines, and that have no value any more. They read as '' where a new session
 *   has NULL or an error, and no SQL removes them. Setting this list removes those that are not in it;
 * - `quorate.login_settings`: those that came from the role or the database, and that the user may change.
 *
 * `quorate.account_digest` covers what the server would read at a new login of the session's user. It begins with `!` if only a
 * real login can tell the outcome.
 */
#include <limits.h>
#include <setjmp.h>

/* guc.h */
#define PGC_BACKEND 4
#define PGC_S_DEFAULT 0
#define PGC_S_GLOBAL 5
#define PGC_S_DATABASE_USER 8
#define PGC_S_CLIENT 9
#define PGC_S_OVERRIDE 10
#define GUC_NO_SHOW_ALL 0x4
#define GUC_REPORT (PG_MAJOR >= 16 ? 0x40 : 0x10)
#define GUC_CUSTOM_PLACEHOLDER (PG_MAJOR >= 16 ? 0x200 : 0x80)

/* guc_tables.h: the start of config_generic. */
typedef struct
{
	char *name;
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
extern char *get_func_name(Oid function);
extern Oid get_func_namespace(Oid function);
extern char *get_namespace_name(Oid schema);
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

/* The first byte of a removed setting's name. It sorts last. */
#define REMOVED CHAR_MAX

/*
 * How the extensions of extensions.c keep state in the server's process: by the prefixes of their functions, by those of orafce's
 * schemas, and for languages with global variables, by a setting that exists once the language is loaded.
 */
static const char *const STATEFUL_FUNCTIONS[] = {"dblink_connect", "hll_set_", "hypopg_create_index", "hypopg_hide_index",
												 "isn_weak", "pl_profiler_set_", NULL};
static const char *const STATEFUL_SCHEMAS[] = {"dbms_", "plvdate", "plvsubst", "utl_file", NULL};
static const char *const STATEFUL_LANGUAGES[] = {"plperl.use_strict", "pltcl.start_proc", NULL};

static bool reports_session, has_session_report, has_stateful_language;
/* Whether the login has set something that needs a privilege, such as a role. */
static bool has_privileged_login;
static char *unused_report, *unused_custom, *unused_unset, *unused_login, *unused_digest;
static unsigned objects_made, pins_made, sequence_reads;
static char last_value[24] = "-";
/* What the running transaction may have done. */
static bool may_have_settings, may_have_objects, may_have_sequence, has_set_sequence;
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

static bool is_custom(const Setting *setting)
{
	return setting->source == PGC_S_SESSION && ((setting->flags & GUC_CUSTOM_PLACEHOLDER) || strcmp(setting->name, "role") == 0);
}

static bool is_unset(const Setting *setting)
{
	return (setting->flags & GUC_CUSTOM_PLACEHOLDER) && setting->source == PGC_S_DEFAULT && setting->name[0] != REMOVED;
}

static bool is_of_login(const Setting *setting)
{
	return setting->context == PGC_USERSET && setting->source >= PGC_S_GLOBAL && setting->source <= PGC_S_DATABASE_USER;
}

static bool is_privileged_at_login(const Setting *setting)
{
	if (strcmp(setting->name, "role") == 0)
		return setting->source >= PGC_S_GLOBAL && setting->source <= PGC_S_CLIENT;
	return setting->source == PGC_S_CLIENT && setting->context != PGC_USERSET && setting->context != PGC_BACKEND;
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
		else if (is_unset(settings[i]))
			hash = hash_on(hash, settings[i]->name);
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

static const char *names_of(bool (*is_wanted)(const Setting *))
{
	const char *names = "";
	int count;
	Setting **settings = all_settings(&count);

	for (int i = 0; i < count; i++)
		if (is_wanted(settings[i]))
			names = psprintf("%s%s%s", names, *names ? "," : "", settings[i]->name);
	return names;
}

static const char *show_custom_settings(void)
{
	return names_of(is_custom);
}

static const char *show_unset_settings(void)
{
	return names_of(is_unset);
}

static const char *show_login_settings(void)
{
	return names_of(is_of_login);
}

static bool is_in_list(const char *name, const char *list)
{
	for (size_t length; *list; list += length + (list[length] == ','))
	{
		length = strcspn(list, ",");
		if (length == strlen(name) && strncasecmp(name, list, length) == 0)
			return true;
	}
	return false;
}

/*
 * The server's table of settings is private, so a setting is removed by a name that no lookup finds. Its memory stays, and the
 * proxy ends a connection that has removed many.
 */
static bool remove_unset_settings(char **kept, void **extra, int source)
{
	int count;
	Setting **settings;

	(void) extra;
	if (source != PGC_S_SESSION)
		return true;
	settings = all_settings(&count);
	for (int i = count - 1; i >= 0; i--)
		if (is_unset(settings[i]) && !is_in_list(settings[i]->name, *kept))
		{
			Setting *removed = settings[i];

			removed->name[0] = REMOVED;
			/* Before version 16 this is the server's own array, which it searches by bisection. */
			memmove(&settings[i], &settings[i + 1], (count - 1 - i) * sizeof *settings);
			settings[count - 1] = removed;
		}
	return true;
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
		" THEN '' ELSE '!' END || encode(sha256(convert_to(ROW(r.oid, d.oid, rolname, rolpassword, rolconnlimit, datconnlimit,"
		"  pg_has_role(r.oid, to_regrole('rds_iam'), 'MEMBER'),"
		"  ARRAY(SELECT s FROM pg_db_role_setting s WHERE setrole IN (0, r.oid) AND setdatabase IN (0, d.oid) ORDER BY setrole, setdatabase)"
		"  %s)::text, getdatabaseencoding())), 'hex') FROM pg_authid r, pg_database d WHERE r.oid = %u AND d.oid = %u";
	const char *privileges =
		", rolsuper, ARRAY(SELECT m FROM pg_auth_members m ORDER BY roleid, member, grantor),"
		" ARRAY(SELECT p::text FROM pg_parameter_acl p ORDER BY oid), ARRAY(SELECT ROW(oid, rolname, rolinherit) FROM pg_authid ORDER BY oid)";
	Origin from = elevate();

	SPI_execute(psprintf(query, has_privileged_login ? privileges : "", GetSessionUserId(), MyDatabaseId), false, 1);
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
		/* setval() changes the value if it concerns the sequence that the client used last, on whichever connection. */
		strcpy(last_value, geterrcode() == STATE('5', '5', '0', '0', '0') && !has_set_sequence ? "-" : "?");
		FlushErrorState();
		RollbackAndReleaseCurrentSubTransaction();
	}
	CurrentMemoryContext = memory;
	CurrentResourceOwner = owner;
}

static void define_session_report(void)
{
	has_session_report = true;
	has_privileged_login = *names_of(is_privileged_at_login) != '\0';
	DefineCustomStringVariable(SESSION_REPORT, "What the session's transactions have left in it.", NULL, &unused_report, "",
							   PGC_INTERNAL, GUC_NO_SHOW_ALL | GUC_REPORT, NULL, NULL, show_session);
	DefineCustomStringVariable("quorate.custom_settings", "The session's settings that no module defines.", NULL, &unused_custom, "",
							   PGC_INTERNAL, GUC_NO_SHOW_ALL, NULL, NULL, show_custom_settings);
	DefineCustomStringVariable("quorate.unset_settings", "The custom settings that have lost their value.", NULL, &unused_unset, "",
							   PGC_USERSET, GUC_NO_SHOW_ALL, (void *) remove_unset_settings, NULL, show_unset_settings);
	DefineCustomStringVariable("quorate.login_settings", "The settings of the role and the database.", NULL, &unused_login, "",
							   PGC_INTERNAL, GUC_NO_SHOW_ALL, NULL, NULL, show_login_settings);
	DefineCustomStringVariable("quorate.account_digest", "What a new login of the session's user depends on.", NULL, &unused_digest, "",
							   PGC_INTERNAL, GUC_NO_SHOW_ALL, NULL, NULL, show_account_digest);
}

static void note_pin(void)
{
	pins_made++;
	may_have_settings = true;
}

/* Triggers and DO blocks pass no hook, so look for the language's library. */
static void note_languages(void)
{
	for (const char *const *name = STATEFUL_LANGUAGES; *name && !has_stateful_language; name++)
		if (GetConfigOption(*name, true, false))
		{
			has_stateful_language = true;
			note_pin();
		}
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
	note_languages();
	if (may_have_sequence && event != XACT_EVENT_COMMIT)
		strcpy(last_value, "?");
	sequence_reads += may_have_sequence;
	objects_made += may_have_objects;
	is_hash_stale |= may_have_settings;
	/* Any assignment makes the server compare the report with the last one. */
	if (has_session_report && (may_have_settings || may_have_objects || may_have_sequence))
		SetConfigOption(SESSION_REPORT, "", PGC_INTERNAL, PGC_S_OVERRIDE);
	may_have_settings = may_have_objects = may_have_sequence = has_set_sequence = false;
}

static bool has_prefix_among(const char *name, const char *const *prefixes)
{
	for (; name && *prefixes; prefixes++)
		if (strncmp(name, *prefixes, strlen(*prefixes)) == 0)
			return true;
	return false;
}

static void note_call(Oid function)
{
	if (function == SETSEED)
		note_pin();
	may_have_settings |= function == SET_CONFIG;
	may_have_objects |= function >= FIRST_ADVISORY_LOCK && function <= LAST_ADVISORY_LOCK;
	has_set_sequence |= function == SETVAL || function == SETVAL_AND_FLAG;
	may_have_sequence |= function == NEXTVAL || has_set_sequence;
	if (function < FIRST_USER_OBJECT)
		return;
	/* Neither a function in C nor a SET clause needs a statement to change a setting. */
	may_have_settings = true;
	if (has_prefix_among(get_func_name(function), STATEFUL_FUNCTIONS)
		|| has_prefix_among(get_namespace_name(get_func_namespace(function)), STATEFUL_SCHEMAS))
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
