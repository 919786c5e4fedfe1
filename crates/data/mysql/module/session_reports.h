/*
 * Tells a DB proxy what stored code has left in a session (docs/design/proxy.md). The servers' own session tracking misses named
 * locks, `SELECT … INTO @name` and `@name := …`.
 *
 * The proxy sets `rds_limits_reports_session`. Once that session has such state, its OK and EOF packets have a status flag that
 * the protocol leaves unused, and `rds_limits_session_state` is one of two things:
 * - the SET statements that routines have run, without their values;
 * - `!`, if there is state that cannot move to another connection.
 * A reset of the connection clears both variables.
 */
#include <ctype.h>
#include <pthread.h>

enum { HAS_SESSION_STATE = 0x0004, NO_OPTION = 0x800, REPORTS_MAX = 1024, REPORT_BYTES_MAX = 1024 };
static char IMMOVABLE[] = "!";

/* Whether any proxy has come. Until then, no session's variable is read. */
static volatile char has_proxy;

static void ask_for_reports(THD *thd, void *variable, void *at, const void *given)
{
	*(char *) at = *(const char *) given;
	has_proxy = 1;
}

static SessionSwitch reports_session = {BOOL | OF_SESSION, "reports_session", "Whether a DB proxy is told of the session's state.", NULL, ask_for_reports, -1};
static SessionText session_state = {TEXT | OF_SESSION | READ_ONLY | NO_OPTION, "session_state", "What stored code has left in the session.", NULL, NULL, -1, ""};

static bool is_reporting(THD *thd)
{
	return has_proxy && thd && *reports_session.resolve(thd, reports_session.offset);
}

static char **state_of(THD *thd)
{
	char **state = session_state.resolve(thd, session_state.offset);

	/* MySQL gives no initial value to a variable that is no option. */
	if (!*state)
		*state = "";
	return state;
}

static void note_state(THD *thd)
{
	if (is_reporting(thd))
		*state_of(thd) = IMMOVABLE;
}

/* A copy that lives as long as the server, since no hook tells of a session's end. There are few different reports. */
static char *interned(const char *report)
{
	static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
	static char *reports[REPORTS_MAX];
	size_t at = 0;

	pthread_mutex_lock(&lock);
	while (at < REPORTS_MAX && reports[at] && strcmp(reports[at], report) != 0)
		at++;
	char *copy = at == REPORTS_MAX ? NULL : reports[at] ?: (reports[at] = strdup(report));

	pthread_mutex_unlock(&lock);
	return copy ?: IMMOVABLE;
}

/* The server has made a statement of each assignment in a routine's SET. */
static void note_set(THD *thd, Text statement)
{
	const char *equals = memchr(statement.text, '=', statement.length), *before = *state_of(thd);
	size_t length = equals ? (size_t) (equals - statement.text) : statement.length;
	char report[REPORT_BYTES_MAX];

	if (before == IMMOVABLE || snprintf(report, sizeof report, "%s%.*s\n;", before, (int) length, statement.text) >= (int) sizeof report)
		note_state(thd);
	else if (!strstr(before, report + strlen(before)))
		*state_of(thd) = interned(report);
}

static bool leaves_no_state(Text statement)
{
	static const char *const VERBS[] = {
		"(", "BEGIN", "CALL", "COMMIT", "DELETE", "DO", "GET", "INSERT", "KILL", "RELEASE", "REPLACE", "RESIGNAL", "ROLLBACK",
		"SAVEPOINT", "SELECT", "SHOW", "SIGNAL", "START", "TRUNCATE", "UPDATE", "VALUES", "WITH", NULL,
	};

	/* A user variable, which INTO assigns without an expression. */
	for (size_t at = 1; at + 1 < statement.length; at++)
		if (statement.text[at] == '@' && statement.text[at + 1] != '@' &&
			(isspace((unsigned char) statement.text[at - 1]) || statement.text[at - 1] == ',' ||
			 (at >= 4 && strncasecmp(statement.text + at - 4, "INTO", 4) == 0)))
			return false;
	for (const char *const *verb = VERBS; *verb; verb++)
		if (begins(statement, *verb))
			return true;
	return false;
}

static int (*next_routine_statement)(void *self, THD *thd, unsigned *next);
static long long (*next_get_lock)(void *self);
static bool (*next_assignment)(void *self, THD *thd, void *place);

/* Assignments to a routine's own variables, and to a trigger's row, do not come here. */
static int note_routine_statement(void *self, THD *thd, unsigned *next)
{
	if (is_reporting(thd))
	{
		Text statement = statement_of(thd);

		if (begins(statement, "SET") && !begins(statement, "SET STATEMENT"))
			note_set(thd, statement);
		else if (!leaves_no_state(statement))
			note_state(thd);
	}
	return next_routine_statement(self, thd, next);
}

static long long note_lock(void *self)
{
	note_state(current_thd());
	return next_get_lock(self);
}

static bool note_assignment(void *self, THD *thd, void *place)
{
	note_state(thd);
	return next_assignment(self, thd, place);
}

static unsigned reported(unsigned status)
{
	THD *thd = has_proxy ? current_thd() : NULL;

	return is_reporting(thd) && **state_of(thd) ? status | HAS_SESSION_STATE : status;
}

static bool (*next_ok)(void *self, unsigned status, unsigned warnings, uint64_t rows, uint64_t id, const char *message);
static bool (*next_eof)(void *self, unsigned status, unsigned warnings);

static bool send_ok(void *self, unsigned status, unsigned warnings, uint64_t rows, uint64_t id, const char *message)
{
	return next_ok(self, reported(status), warnings, rows, id, message);
}

static bool send_eof(void *self, unsigned status, unsigned warnings)
{
	return next_eof(self, reported(status), warnings);
}

/* Replaces all entries or none. `assignment` names the virtual table of `@name := …`; `ok` and `eof` the functions that end a response. */
static void offer_session_reports(const char *assignment, const char *ok, const char *eof)
{
	const struct { void **entry, *next, *own; } hooks[] = {
		{entry_of("_ZTV13sp_instr_stmt", "_ZN13sp_instr_stmt9exec_coreEP3THDPj"), &next_routine_statement, note_routine_statement},
		{entry_of("_ZTV18Item_func_get_lock", "_ZN18Item_func_get_lock7val_intEv"), &next_get_lock, note_lock},
		{entry_of(assignment, "_ZN22Item_func_set_user_var10fix_fieldsEP3THDPP4Item"), &next_assignment, note_assignment},
		{entry_of("_ZTV13Protocol_text", ok), &next_ok, send_ok},
		{entry_of("_ZTV15Protocol_binary", ok), &next_ok, send_ok},
		{entry_of("_ZTV13Protocol_text", eof), &next_eof, send_eof},
		{entry_of("_ZTV15Protocol_binary", eof), &next_eof, send_eof},
	};
	const size_t count = sizeof hooks / sizeof *hooks;

	for (size_t i = 0; i < count; i++)
		if (!hooks[i].entry)
		{
			fputs("rds_limits cannot tell DB proxies of the state that stored code makes\n", stderr);
			return;
		}
	for (size_t i = 0; i < count; i++)
	{
		*(void **) hooks[i].next = *hooks[i].entry;
		*hooks[i].entry = hooks[i].own;
	}
}
