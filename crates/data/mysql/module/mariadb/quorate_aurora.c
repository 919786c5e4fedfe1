/*
 * What drivers of Aurora's ask a MariaDB server for: information_schema.replica_host_status, which names the cluster's
 * members and the one that writes, aurora_server_id, aurora_version, aurora_version(), and innodb_read_only as it is at AWS.
 *
 * MariaDB keeps the interface of information_schema's tables to itself. What is used of it here was held against the programs
 * of 10.11 and 11.8, in which it is the same but for one structure. A node has each of its servers' programs answer once before
 * it gives the plugin to a server with data (`server_plugins.rs`): another version has no such table, and goes without.
 */
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

typedef struct THD THD;
typedef struct TABLE TABLE;
typedef struct TABLE_LIST TABLE_LIST;
typedef struct Field Field;
typedef struct charset_info_st charset_info_st;

/* plugin.h */
enum { STORAGE_ENGINE = 1, DAEMON = 3, INFORMATION_SCHEMA = 4 };
enum { BOOL = 1, TEXT = 5, READ_ONLY = 0x200 };
enum { LICENSE_GPL = 1, STABLE = 5 };

typedef struct
{
	int flags;
	const char *name;
	const char *comment;
	void *check;
	void (*update)(THD *thd, void *variable, void *at, const void *given);
	void *value;
	const char *initial;
} Variable;

typedef struct
{
	int type;
	const int *interface;
	const char *name;
	const char *author;
	const char *description;
	int license;
	int (*init)(void *of);
	int (*deinit)(void *of);
	unsigned version;
	void *status;
	Variable **variables;
	const char *version_text;
	unsigned maturity;
} Plugin;

/* mysql_time.h */
typedef struct
{
	unsigned year, month, day, hour, minute, second;
	unsigned long fraction;
	char negative;
	int type;
} Time;

/* sql_i_s.h */
typedef struct
{
	const char *start;
	size_t length;
} Name;

typedef struct
{
	const void *type;
	unsigned length;
	unsigned is_unsigned;
	const void *values;
	Name name;
	int is_nullable;
	Name old_name;
	int opens;
} Column;

/* What follows the table's name. */
typedef struct
{
	Column *columns;
	void *reset;
	int (*fill)(THD *thd, TABLE_LIST *tables, void *condition);
} SchemaTable;

extern char server_version[];
extern charset_info_st *system_charset_info;
extern Plugin *mysql_mandatory_plugins[], *mysql_optional_plugins[];
extern const char type_handler_varchar, type_handler_double, type_handler_datetime2;
extern void thd_gmt_sec_to_TIME(THD *thd, Time *time, long seconds);
extern char keep_row(THD *thd, TABLE *table) __asm__("_Z25schema_table_store_recordP3THDP5TABLE");

/* Where private structures have what is used, in bytes; `store(text, length, character set)` is a field's 13th method. */
enum { TABLE_OF_LIST = 0x108, FIELDS_OF_TABLE = 0xa8, STORE = 12 };
/* From this version on a table's name has its length beside it. */
enum { NAME_HAS_LENGTH = 110500 };

/* Plugins of these two types must name the server's exact version. */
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
 * shows another value than the one that InnoDB goes by.
 */
static void show_in(Plugin **built_in)
{
	for (; *built_in; built_in++)
		for (Plugin *plugin = *built_in; plugin->name; plugin++)
			if (plugin->type == STORAGE_ENGINE && strcmp(plugin->name, "InnoDB") == 0)
				for (Variable **variable = plugin->variables; *variable; variable++)
					if (strcmp((*variable)->name, "read_only") == 0)
					{
						(*variable)->value = &reads;
						/* InnoDB's options may be read later than this, and are not given. */
						*(char *) &(*variable)->initial = reads;
					}
}

static int show_whether_it_reads(void *of)
{
	(void) of;
	show_in(mysql_mandatory_plugins);
	show_in(mysql_optional_plugins);
	return 0;
}

#define COLUMN(name, type, length) {&type, length, 0, NULL, {name, sizeof(name) - 1}, 0, {NULL, 0}, 0}
static Column columns[COLUMNS + 1];

static void name_columns(void)
{
	/* Addresses of the server's are known when the plugin is loaded. */
	const Column named[COLUMNS + 1] = {
		COLUMN("SERVER_ID", type_handler_varchar, 100),
		COLUMN("SESSION_ID", type_handler_varchar, 100),
		COLUMN("CPU", type_handler_double, 21),
		COLUMN("REPLICA_LAG_IN_MILLISECONDS", type_handler_double, 21),
		COLUMN("LAST_UPDATE_TIMESTAMP", type_handler_datetime2, 0),
		COLUMN("IS_CURRENT", type_handler_double, 21),
		COLUMN("MASTER_SLAVE_LATENCY_IN_MICROSECONDS", type_handler_double, 21),
		COLUMN("LOG_STREAM_SPEED_IN_KiB_PER_SECOND", type_handler_double, 21),
		COLUMN("CURRENT_REPLAY_LATENCY_IN_MICROSECONDS", type_handler_double, 21),
		{&type_handler_varchar, 0, 0, NULL, {NULL, 0}, 0, {NULL, 0}, 0},
	};

	memcpy(columns, named, sizeof(columns));
}

static Field *field(TABLE *table, int column)
{
	return (*(Field ***) ((char *) table + FIELDS_OF_TABLE))[column];
}

static void put(TABLE *table, int column, const char *text, size_t length)
{
	typedef int Store(Field *field, const char *text, size_t length, charset_info_st *set);
	Field *to = field(table, column);

	(*(Store ***) to)[STORE](to, text, length, system_charset_info);
}

static int keep_member(THD *thd, TABLE *table, const char **values)
{
	char now[64];
	Time local;

	/* As now() has it, in the time zone of the session. */
	thd_gmt_sec_to_TIME(thd, &local, (long) time(NULL));
	snprintf(now, sizeof(now), "%04u-%02u-%02u %02u:%02u:%02u", local.year, local.month, local.day, local.hour,
			 local.minute, local.second);
	values[LAST_UPDATE] = now;
	for (int column = 0; column < COLUMNS; column++)
		put(table, column, values[column], strlen(values[column]));
	return keep_row(thd, table);
}

static int fill(THD *thd, TABLE_LIST *tables, void *condition)
{
	(void) condition;
	return for_each_member(thd, *(TABLE **) ((char *) tables + TABLE_OF_LIST), keep_member);
}

static int describe(void *of)
{
	SchemaTable *table = (SchemaTable *) ((char *) of + (interface >> 8 >= NAME_HAS_LENGTH ? sizeof(Name) : sizeof(char *)));

	table->columns = columns;
	table->fill = fill;
	return 0;
}

/* plugin.h: what the server looks for. */
#define ABOUT "Quorate", "Functions and tables that Aurora drivers query", LICENSE_GPL
Plugin _maria_plugin_declarations_[] = {
	{DAEMON, &interface, "aurora", ABOUT, show_whether_it_reads, NULL, 0x0100, NULL, variables, "1.0", STABLE},
	{INFORMATION_SCHEMA, &interface, "REPLICA_HOST_STATUS", ABOUT, describe, NULL, 0x0100, NULL, NULL, "1.0", STABLE},
	{0},
};
int _maria_plugin_interface_version_ = 0x010f;
int _maria_sizeof_struct_st_plugin_ = sizeof(Plugin);

/* Runs when the plugin is loaded, before the server reads its declarations. */
__attribute__((constructor)) static void fit_to_server(void)
{
	int major = 0, minor = 0, patch = 0;

	sscanf(server_version, "%d.%d.%d", &major, &minor, &patch);
	interface = (major * 10000 + minor * 100 + patch) << 8;
	name_columns();
	if (!(major == 10 && minor == 11) && !(major == 11 && minor == 8))
		_maria_plugin_declarations_[1].interface = NULL;
}

/* udf: SELECT aurora_version(). */
char aurora_version_init(void *of, void *arguments, char *message);
char *aurora_version(void *of, void *arguments, char *result, unsigned long *length, char *is_null, char *error);

char aurora_version_init(void *of, void *arguments, char *message)
{
	(void) of, (void) arguments, (void) message;
	return 0;
}

char *aurora_version(void *of, void *arguments, char *result, unsigned long *length, char *is_null, char *error)
{
	(void) of, (void) arguments, (void) result, (void) is_null, (void) error;
	*length = strlen(version);
	return version;
}
