/*
 * Carries a session's stop words to the servers that apply its binary log.
 *
 * InnoDB builds a full-text index by two settings of the session, which the log does not have. So a statement that may build one is
 * logged with a comment on a last line, if a setting is not at its default. The comment has `rds_stopwords`, 0 or 1, and the name of
 * the stop words' table in hex digits. Archived logs have it, so this form must stay readable.
 *
 * While a server runs a statement with that comment, InnoDB gets its values in the place of the session's.
 *
 * Needs `call_sites.h`, `procedure_needs.h`, and the flavour's `statement_of`.
 */
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>

#define STOPWORDS_BEGIN "\n/* rds_stopwords "
#define STOPWORDS_END " */"
#define LOG_STATEMENT "_ZN3THD12binlog_queryENS_22enum_binlog_query_typeEPKcmbbbi"

/* Room for `database/table` in the file system's encoding. InnoDB accepts no longer name. */
enum { TABLE_BYTES_MAX = 700, COMMENT_BYTES_MAX = 2 * TABLE_BYTES_MAX + 32 };
enum { OF_SESSION = 0x100 };
/* my_sqlcommand.h and sql_cmd.h */
enum { CREATE_TABLE = 1, CREATE_INDEX = 2, ALTER_TABLE = 3, TRUNCATE_TABLE = 8, DROP_INDEX = 10, OPTIMIZE_TABLE = 45 };

/* plugin.h's THDVAR. A plugin reads its value through `resolve`, and the server does not. Without a session it gives the global one. */
#define SESSION_VARIABLE(Value) \
	struct { int flags; const char *name, *comment; void *check, *update; int offset; Value initial; Value *(*resolve)(THD *, int); }
typedef SESSION_VARIABLE(char) SessionSwitch;
typedef SESSION_VARIABLE(char *) SessionText;

typedef struct
{
	char is_enabled;
	char *table;
	char room[TABLE_BYTES_MAX + 1];
} Stopwords;

extern int thd_sql_command(const THD *thd);

static int (*next_log_statement)(THD *thd, int type, const char *text, size_t length, bool, bool, bool, int error);
/* InnoDB's variables as the server has set them up. */
static SessionSwitch enable_stopword;
static SessionText stopword_table;

static const char HEX_DIGITS[] = "0123456789abcdef";

static int digit_of(char letter)
{
	const char *found = letter ? strchr(HEX_DIGITS, letter) : NULL;

	return found ? found - HEX_DIGITS : -1;
}

/* False unless the statement ends with a well-formed comment. */
static bool read_comment(Text statement, Stopwords *into)
{
	const size_t begin_bytes = strlen(STOPWORDS_BEGIN), end_bytes = strlen(STOPWORDS_END);

	if (statement.length < end_bytes || memcmp(statement.text + statement.length - end_bytes, STOPWORDS_END, end_bytes) != 0)
		return false;
	const char *end = statement.text + statement.length - end_bytes;
	const char *at = memrchr(statement.text, '\n', end - statement.text);
	size_t bytes = 0;

	if (!at || (size_t) (end - at) < begin_bytes + 2 || memcmp(at, STOPWORDS_BEGIN, begin_bytes) != 0)
		return false;
	into->is_enabled = at[begin_bytes] != '0';
	for (at += begin_bytes + 2; at < end; at += 2)
	{
		if (bytes == TABLE_BYTES_MAX || digit_of(at[0]) < 0 || digit_of(at[1]) < 0)
			return false;
		into->room[bytes++] = digit_of(at[0]) << 4 | digit_of(at[1]);
	}
	into->room[bytes] = 0;
	into->table = bytes ? into->room : NULL;
	return true;
}

static size_t write_comment(char *into, bool is_enabled, const char *table)
{
	char *at = stpcpy(stpcpy(into, STOPWORDS_BEGIN), is_enabled ? "1 " : "0 ");

	for (size_t bytes = 0; table && table[bytes] && bytes < TABLE_BYTES_MAX; bytes++)
	{
		*at++ = HEX_DIGITS[(unsigned char) table[bytes] >> 4];
		*at++ = HEX_DIGITS[table[bytes] & 15];
	}
	return stpcpy(at, STOPWORDS_END) - into;
}

static char *resolve_switch(THD *thd, int offset)
{
	static __thread Stopwords logged;

	return thd && read_comment(statement_of(thd), &logged) ? &logged.is_enabled : enable_stopword.resolve(thd, offset);
}

static char **resolve_table(THD *thd, int offset)
{
	static __thread Stopwords logged;

	return thd && read_comment(statement_of(thd), &logged) ? &logged.table : stopword_table.resolve(thd, offset);
}

static bool has_default_stopwords(THD *thd)
{
	return *resolve_switch(thd, enable_stopword.offset) && !*resolve_table(thd, stopword_table.offset);
}

static bool may_build_index(THD *thd, Text statement)
{
	int command = thd_sql_command(thd);

	/* A CREATE OR REPLACE that fails logs a DROP. */
	return !begins(statement, "DROP TABLE") && (command == CREATE_TABLE || command == CREATE_INDEX || command == ALTER_TABLE ||
												 command == TRUNCATE_TABLE || command == DROP_INDEX || command == OPTIMIZE_TABLE);
}

static int log_statement(THD *thd, int type, const char *text, size_t length, bool is_trans, bool is_direct, bool omits_use, int error)
{
	Text statement = {text, length};
	Stopwords ignored;
	char *longer = NULL;

	if (enable_stopword.resolve && may_build_index(thd, statement) && !read_comment(statement, &ignored) &&
		!(has_default_stopwords(thd) && has_default_stopwords(NULL)) && (longer = malloc(length + COMMENT_BYTES_MAX)))
	{
		text = memcpy(longer, text, length);
		length += write_comment(longer + length, *resolve_switch(thd, enable_stopword.offset), *resolve_table(thd, stopword_table.offset));
	}
	int failed = next_log_statement(thd, type, text, length, is_trans, is_direct, omits_use, error);

	free(longer);
	return failed;
}

static Redirect redirect_of_log(void)
{
	next_log_statement = dlsym(RTLD_DEFAULT, LOG_STATEMENT);
	return (Redirect){next_log_statement, log_statement, .is_optional = true};
}

static void *session_variable(Variable **of_innodb, const char *name, int type)
{
	for (; of_innodb && *of_innodb; of_innodb++)
		/* MySQL has put the plugin's name before each. */
		if (strcmp((*of_innodb)->name, name) == 0 || strcmp((*of_innodb)->name, name + strlen("innodb_")) == 0)
			return ((*of_innodb)->flags & (OF_SESSION | 0x7F)) == (OF_SESSION | type) ? *of_innodb : NULL;
	return NULL;
}

/* Call it once InnoDB is set up, with the outcome of `redirect_of_log`. A server that does not fit goes without. */
static void carry_stopwords(Variable **of_innodb, Redirect of_log)
{
	SessionSwitch *enable = session_variable(of_innodb, "innodb_ft_enable_stopword", BOOL);
	SessionText *table = session_variable(of_innodb, "innodb_ft_user_stopword_table", TEXT);

	if (of_log.sites == 0 || !enable || !enable->resolve || !table || !table->resolve)
	{
		fputs("rds_limits: this program does not carry a session's stop words to its copies\n", stderr);
		return;
	}
	stopword_table = *table;
	enable_stopword = *enable;
	table->resolve = resolve_table;
	enable->resolve = resolve_switch;
}
