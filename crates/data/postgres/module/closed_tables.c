/*
 * Tables that stay closed, although pg_read_all_data or pg_write_all_data would open them.
 *
 * The catalogs with password verifiers are closed as in RDS.
 * Views of the administrator's, such as pg_roles, read them with their owner's rights and go on working. Rows of pg_authid may
 * be counted: has_table_privilege says that it is readable, and tools count the rows of every such table.
 *
 * pg_cron's table says as whom its jobs run. Only row security keeps pg_write_all_data from naming the administrator there, so
 * a role with BYPASSRLS may not write to it. Such a role still has pg_cron's functions.
 */

/* pg_authid.h, pg_namespace.h, transam.h, lsyscache.h */
#define TABLES 1259
#define ROLES 1260
#define CATALOG_SCHEMA 11
#define FIRST_USER_OBJECT 16384
extern Oid get_relname_relid(const char *name, Oid schema);
extern char *get_rel_name(Oid table);

/* parsenodes.h, executor.h: a table whose privileges are checked, and as whom. No user stands for the current one. */
#if PG_MAJOR >= 16
typedef struct
{
	int type;
	Oid table;
	uint64_t skipped;
	uint64_t privileges;
	Oid user;
	const void *read_columns;
} Access;
#define IS_TABLE(access) true
#define ACCESSES List *tables, List *accesses
#define SAME_ACCESSES tables, accesses
#else
typedef struct
{
	int type;
	int kind;
	Oid table;
	char skipped[184];
	uint32_t privileges;
	Oid user;
	const void *read_columns;
} Access;
#define IS_TABLE(access) ((access)->kind == 0)
#define ACCESSES List *accesses
#define SAME_ACCESSES accesses
#endif
#define INSERTS_OR_UPDATES 5
extern bool has_bypassrls_privilege(Oid role);
typedef bool (*AccessCheck)(ACCESSES, bool raises);
extern AccessCheck ExecutorCheckPerms_hook;

static AccessCheck next_access_check;

static bool reads_verifiers(const Access *access)
{
	Oid table = access->table;

	if (table == ROLES)
		return access->read_columns != NULL;
	return table < FIRST_USER_OBJECT && table == get_relname_relid("pg_shadow", CATALOG_SCHEMA);
}

static bool names_users_of_jobs(const Access *access, Oid user)
{
	return (access->privileges & INSERTS_OR_UPDATES) && has_bypassrls_privilege(user) &&
		strcmp(get_rel_name(access->table), "job") == 0 && getExtensionOfObject(TABLES, access->table) != 0;
}

static bool is_closed(const Access *access)
{
	Oid user = access->user ? access->user : GetUserId();

	return (reads_verifiers(access) || names_users_of_jobs(access, user)) && !superuser_arg(user);
}

static bool check_accesses(ACCESSES, bool raises)
{
	for (int i = 0; accesses && i < accesses->length; i++)
	{
		const Access *access = accesses->elements[i];

		if (!IS_TABLE(access) || !is_closed(access))
			continue;
		if (!raises)
			return false;
		errstart(ERROR, NULL);
		errcode(STATE('4', '2', '5', '0', '1'));
		errmsg("permission denied for %s %s", access->table == ROLES || access->table >= FIRST_USER_OBJECT ? "table" : "view", get_rel_name(access->table));
		errfinish(__FILE__, __LINE__, __func__);
	}
	return !next_access_check || next_access_check(SAME_ACCESSES, raises);
}

static void close_tables(void)
{
	next_access_check = ExecutorCheckPerms_hook;
	ExecutorCheckPerms_hook = check_accesses;
}
