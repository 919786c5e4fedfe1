/*
 * What drivers of Aurora's ask a MySQL server for: information_schema.replica_host_status, which names the cluster's members and
 * the one that writes, aurora_server_id, aurora_version, aurora_version(), and innodb_read_only as it is at AWS.
 *
 * MySQL keeps the layout of its tables to itself, and it changes. So the plugin looks for what it needs of it at the first
 * question: a table is known by its columns, each of which points back to it. The rest are functions of the server's, for whose
 * names a node looks in each program before it gives it the plugin (`server_plugins.rs`).
 */
#define _GNU_SOURCE
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "plugin.h"

typedef struct TABLE TABLE;
typedef struct Field Field;
typedef struct CHARSET_INFO CHARSET_INFO;

/* table.h, field_types.h */
enum { TYPE_DOUBLE = 5, TYPE_NULL = 6, TYPE_DATETIME = 12, TYPE_STRING = 254 };

typedef struct
{
	const char *name;
	unsigned length;
	int type;
	int value;
	unsigned flags;
	const char *old_name;
	unsigned opens;
} Column;

typedef struct
{
	const char *name;
	Column *columns;
	int (*fill)(THD *thd, void *tables, void *condition);
} SchemaTable;

typedef struct
{
	long long seconds;
	long long microseconds;
} Moment;

extern const CHARSET_INFO *system_charset_info;
extern Plugin builtin_innobase_plugin[];
extern _Bool keep_row(THD *thd, TABLE *table) __asm__("_Z25schema_table_store_recordP3THDP5TABLE");
extern int put_text(Field *field, const char *text, size_t length, const CHARSET_INFO *set)
	__asm__("_ZN15Field_varstring5storeEPKcmPK12CHARSET_INFO");
/* In the time zone of the session. */
extern void put_moment(Field *field, const Moment *moment)
	__asm__("_ZN33Field_temporal_with_date_and_time15store_timestampEPK10my_timeval");
extern int put_number(Field *field, const char *text, size_t length, const CHARSET_INFO *set)
	__asm__("_ZN12Field_double5storeEPKcmPK12CHARSET_INFO");
extern int describe_result(void *function, const char *property, const void *value)
	__asm__("_ZN22mysql_udf_metadata_imp10result_setEP8UDF_INITPKcPv");

static int interface;

static char *server_id;
static char *version;
static char reads;

#include "../replica_host_status.h"

static Variable *variables[] = {
	&(Variable){TEXT | READ_ONLY, "server_id", "The DB instance identifier.", NULL, NULL, &server_id, ""},
	&(Variable){TEXT | READ_ONLY, "version", "The engine version of the cluster.", NULL, NULL, &version, ""},
	&(Variable){TEXT, "members", "The cluster's members.", NULL, take_members, &members_told, ""},
	&(Variable){BOOL, "reads", "Whether this member is read-only.", NULL, NULL, &reads, NULL},
	NULL
};

/*
 * Drivers tell readers by innodb_read_only. Here InnoDB writes in a reader, to files that are its own, so that the variable
 * shows another value than the one that InnoDB goes by. InnoDB has read its options before this plugin is loaded.
 */
static int show_whether_it_reads(void *of)
{
	(void) of;
	for (Variable **variable = builtin_innobase_plugin->variables; *variable; variable++)
		if (strcmp((*variable)->name, "innodb_read_only") == 0)
			(*variable)->value = &reads;
	return 0;
}

static Column columns[COLUMNS + 1] = {
	{"SERVER_ID", 100, TYPE_STRING, 0, 0, "", 0},
	{"SESSION_ID", 100, TYPE_STRING, 0, 0, "", 0},
	{"CPU", 21, TYPE_DOUBLE, 0, 0, "", 0},
	{"REPLICA_LAG_IN_MILLISECONDS", 21, TYPE_DOUBLE, 0, 0, "", 0},
	{"LAST_UPDATE_TIMESTAMP", 0, TYPE_DATETIME, 0, 0, "", 0},
	{"IS_CURRENT", 21, TYPE_DOUBLE, 0, 0, "", 0},
	{"MASTER_SLAVE_LATENCY_IN_MICROSECONDS", 21, TYPE_DOUBLE, 0, 0, "", 0},
	{"LOG_STREAM_SPEED_IN_KiB_PER_SECOND", 21, TYPE_DOUBLE, 0, 0, "", 0},
	{"CURRENT_REPLAY_LATENCY_IN_MICROSECONDS", 21, TYPE_DOUBLE, 0, 0, "", 0},
	{NULL, 0, TYPE_NULL, 0, 0, NULL, 0},
};

/* How far what is looked for lies from the beginning of its structure, in pointers, at most. */
enum { TABLE_WITHIN = 256, FIELDS_WITHIN = 128, OWNER_WITHIN = 8 };

/* Where a list has its table, and a table its fields; 0 until both are found. */
static int table_at, fields_at;

/* Copies memory that may not be there, by way of a pipe: the kernel refuses to read what cannot be read. */
static int copy(const int pipe_ends[2], void *to, const void *from, size_t bytes)
{
	ssize_t written = write(pipe_ends[1], from, bytes);

	return written > 0 && read(pipe_ends[0], to, (size_t) written) == written && (size_t) written == bytes;
}

static int are_fields_of(const int pipe_ends[2], void *const *fields, const void *table)
{
	void *found[COLUMNS];

	if (!copy(pipe_ends, found, fields, sizeof(found)))
		return 0;
	for (int column = 0; column < COLUMNS; column++)
	{
		void *field[OWNER_WITHIN];
		int is_own = 0;

		if (!copy(pipe_ends, field, found[column], sizeof(field)))
			return 0;
		for (int at = 1; at < OWNER_WITHIN; at++)
			is_own |= field[at] == table;
		if (!is_own)
			return 0;
	}
	return 1;
}

static void look_in(const int pipe_ends[2], void *const *list)
{
	for (int at = 1; at < TABLE_WITHIN; at++)
	{
		void *table, *parts[FIELDS_WITHIN];

		if (!copy(pipe_ends, &table, list + at, sizeof(table)))
			return;
		if (!table || !copy(pipe_ends, parts, table, sizeof(parts)))
			continue;
		for (int part = 1; part < FIELDS_WITHIN; part++)
			if (parts[part] && are_fields_of(pipe_ends, parts[part], table))
			{
				table_at = at;
				fields_at = part;
				return;
			}
	}
}

static int is_found(void *list)
{
	int pipe_ends[2];
	int found;

	pthread_mutex_lock(&members_lock);
	if (!fields_at && pipe2(pipe_ends, O_CLOEXEC | O_NONBLOCK) == 0)
	{
		look_in(pipe_ends, list);
		close(pipe_ends[0]);
		close(pipe_ends[1]);
	}
	found = fields_at != 0;
	pthread_mutex_unlock(&members_lock);
	return found;
}

static int keep_member(THD *thd, TABLE *table, const char **values)
{
	Field **fields = ((Field ***) table)[fields_at];

	put_moment(fields[LAST_UPDATE], &(Moment){time(NULL), 0});
	for (int at = 0; at < COLUMNS; at++)
		if (at != LAST_UPDATE)
			(columns[at].type == TYPE_DOUBLE ? put_number : put_text)(fields[at], values[at], strlen(values[at]), system_charset_info);
	return keep_row(thd, table);
}

static int fill(THD *thd, void *list, void *condition)
{
	(void) condition;
	return is_found(list) && for_each_member(thd, ((TABLE **) list)[table_at], keep_member);
}

static int describe(void *of)
{
	SchemaTable *table = of;

	table->columns = columns;
	table->fill = fill;
	return 0;
}

/* plugin.h: what the server looks for. */
#define ABOUT "Quorate", "Functions and tables that Aurora drivers query", LICENSE_GPL
Plugin _mysql_plugin_declarations_[] = {
	{DAEMON, &interface, "aurora", ABOUT, show_whether_it_reads, NULL, NULL, 0x0100, NULL, variables, NULL, 0},
	{INFORMATION_SCHEMA, &interface, "REPLICA_HOST_STATUS", ABOUT, describe, NULL, NULL, 0x0100, NULL, NULL, NULL, 0},
	{0},
};

/* Runs when the plugin is loaded, before the server reads its declarations. */
__attribute__((constructor)) static void fit_to_server(void)
{
	interface = exact_interface();
}

/* udf: SELECT aurora_version(). */
char aurora_version_init(void *of, void *arguments, char *message);
char *aurora_version(void *of, void *arguments, char *result, unsigned long *length, char *is_null, char *error);

char aurora_version_init(void *of, void *arguments, char *message)
{
	(void) arguments, (void) message;
	return describe_result(of, "charset", "utf8mb4") != 0;
}

char *aurora_version(void *of, void *arguments, char *result, unsigned long *length, char *is_null, char *error)
{
	(void) of, (void) arguments, (void) result, (void) is_null, (void) error;
	*length = strlen(version);
	return version;
}
