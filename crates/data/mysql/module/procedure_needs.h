/* The statements of RDS's procedures (`procedures.rs`) that need an administrator's privilege. Users may call those anyway. */
#include <string.h>
#include <strings.h>

typedef struct
{
	const char *text;
	size_t length;
} Text;

enum need { NOTHING, KILLS, SKIPS_LOG, SETS_GLOBAL, WRITES_ON_FOLLOWER, PAUSES_REPLICA };

extern char opt_readonly;

/* Variables that the node sets. */
static char follows, may_pause, may_kill;

static int begins(Text text, const char *with)
{
	return text.length >= strlen(with) && strncasecmp(text.text, with, strlen(with)) == 0;
}

static int is(Text text, const char *other)
{
	return text.length == strlen(other) && begins(text, other);
}

static enum need need_of(Text statement)
{
	if (begins(statement, "KILL "))
		return KILLS;
	/* MariaDB stores these without the word SESSION. */
	if (is(statement, "SET sql_log_bin = 1") || is(statement, "SET SESSION sql_log_bin = 1") ||
		((opt_readonly || follows) && (is(statement, "SET sql_log_bin = 0") || is(statement, "SET SESSION sql_log_bin = 0"))))
		return SKIPS_LOG;
	if (is(statement, "SET GLOBAL innodb_buffer_pool_dump_now = ON") ||
		is(statement, "SET GLOBAL innodb_buffer_pool_load_now = ON") ||
		is(statement, "SET GLOBAL innodb_buffer_pool_load_abort = ON"))
		return SETS_GLOBAL;
	/* The server may have put in the values of the parameters. */
	if (begins(statement, "UPDATE mysql.rds_configuration SET value = ") || is(statement, "COMMIT") ||
		(may_pause && begins(statement, "UPDATE mysql.rds_stop_point SET turn = ")))
		return WRITES_ON_FOLLOWER;
	if (follows && may_pause && (is(statement, "STOP REPLICA") || is(statement, "START REPLICA")))
		return PAUSES_REPLICA;
	return NOTHING;
}
