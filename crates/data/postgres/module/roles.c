/*
 * Statements about roles: docs/design/engines.md.
 *
 * A manager is a member of rds_superuser with CREATEROLE. It looks after all ordinary roles, whoever created them. PostgreSQL
 * allowed that before version 16, and RDS's guides and tools rely on it. Where the server would refuse, the statement runs as
 * the administrator. No role that reaches the host or a superuser is ever granted or changed that way.
 */

/* parsenodes.h */
typedef struct
{
	int type;
	/* 0 for a name; others stand for CURRENT_USER and the like. */
	int kind;
	const char *name;
} RoleSpec;
typedef struct
{
	int type;
	const char *space;
	const char *name;
	void *value;
} Option;
typedef struct
{
	int type;
	List *roles;
	List *members;
} GrantRole;
typedef struct
{
	int type;
	int kind;
	const char *name;
	List *options;
} CreateRole;
typedef struct
{
	int type;
	RoleSpec *role;
	List *options;
} AlterRole;
typedef struct
{
	int type;
	int kinds[2];
	void *unused[2];
	const char *name;
} RenameRole;
typedef struct
{
	uint64_t kind;
	const Name *role;
} CommentOnRole;

/* acl.h, defrem.h, nodes.h, pg_list.h, builtins.h, xact.h */
extern Oid get_rolespec_oid(const RoleSpec *role, bool missing_ok);
extern bool has_createrole_privilege(Oid role);
extern bool is_admin_of_role(Oid member, Oid role);
extern Oid select_best_admin(Oid member, Oid role);
extern bool defGetBoolean(const Option *option);
extern void *copyObjectImpl(const void *node);
extern List *list_delete_ptr(List *list, void *element);
extern const char *quote_identifier(const char *name);
extern void CommandCounterIncrement(void);

static bool restricts_passwords;

static bool is_about_roles(const char *tag)
{
	static const char *const TAGS[] = {"GRANT ROLE", "REVOKE ROLE", "CREATE ROLE", "ALTER ROLE", "DROP ROLE"};

	for (size_t i = 0; i < sizeof(TAGS) / sizeof(TAGS[0]); i++)
		if (strcmp(tag, TAGS[i]) == 0)
			return get_role_oid("rds_replication", true) != 0;
	return false;
}

/*
 * Members of rds_replication have the attribute REPLICATION, which is what the server asks for. It goes with the membership;
 * one that was given otherwise stays.
 */
static char *list_members(void)
{
	const char *text = "SELECT coalesce(string_agg(oid::text, ','), '0') FROM pg_roles"
					   " WHERE rolreplication AND NOT rolsuper AND pg_has_role(oid, 'rds_replication', 'MEMBER')";
	Origin from = elevate();
	char *found, *kept;

	SPI_execute(text, false, 0);
	found = SPI_getvalue(SPI_tuptable->rows[0], SPI_tuptable->description, 1);
	kept = strcpy(SPI_palloc(strlen(found) + 1), found);
	go_back(from);
	return kept;
}

static void keep_members(const char *before)
{
	const char *text = "UPDATE pg_authid SET rolreplication = NOT rolreplication WHERE NOT rolsuper AND rolcanlogin AND"
					   " CASE WHEN pg_has_role(oid, 'rds_replication', 'MEMBER') THEN NOT rolreplication"
					   " ELSE rolreplication AND oid IN (%s) END";
	Origin from = elevate();

	SPI_execute(psprintf(text, before), false, 0);
	go_back(from);
}

/*
 * Before 16 only a superuser may alter a role that has REPLICATION, even its own password. So a member loses the attribute for
 * the statement, and keep_members gives it back in the same transaction.
 */
static void unlock_member(const AlterRole *statement, const char *members)
{
#if PG_MAJOR < 16
	const char *text = "UPDATE pg_authid SET rolreplication = false WHERE oid = %u AND oid IN (%s)";
	Oid role;
	Origin from;

	role = get_rolespec_oid(statement->role, true);
	from = elevate();
	SPI_execute(psprintf(text, role, members), false, 0);
	go_back(from);
#else
	(void) statement, (void) members;
#endif
}

static Option *find_option(const List *options, const char *name)
{
	for (int i = 0; options && i < options->length; i++)
		if (strcmp(((Option *) options->elements[i])->name, name) == 0)
			return options->elements[i];
	return NULL;
}

/* Whether a role reaches neither the host nor one of the service's accounts. */
static bool is_ordinary(Oid role)
{
	return holds(psprintf("NOT EXISTS (SELECT FROM pg_roles WHERE pg_has_role(%u::oid, oid, 'MEMBER') AND (rolsuper OR rolname IN"
						  " ('rdsrepladmin', 'pg_execute_server_program', 'pg_read_server_files', 'pg_write_server_files')))",
						  role));
}

/* Whether a role is one that users created. One that is not there counts, so that the server says so itself. */
static bool is_users(const RoleSpec *named)
{
	Oid role = get_rolespec_oid(named, true);

	return !role || (is_ordinary(role) && holds(psprintf("pg_get_userbyid(%u) !~ '^(pg|rds)_'", role)));
}

/* CURRENT_USER would mean the administrator in an elevated statement. */
static void spell_out(RoleSpec *role)
{
	if (role->kind == 0)
		return;
	role->name = GetUserNameFromId(get_rolespec_oid(role, false), false);
	role->kind = 0;
}

/* Whether the server itself lets a user grant a role. */
static bool may_grant(Oid user, Oid role)
{
#if PG_MAJOR >= 16
	return select_best_admin(user, role) != 0;
#else
	return has_createrole_privilege(user) || is_admin_of_role(user, role);
#endif
}

/*
 * Grants or revokes one role after the other. A REVOKE takes back only what the same grantor gave, so each role has the same
 * grantor in whatever company it is named.
 *
 * rds_iam needs no CREATEROLE. Nobody administers it: an administrator is a member, and would have to log in with tokens.
 */
static void grant_each(Call call, Oid user)
{
	const GrantRole *whole = statement_of(&call);
	void *planned = call.planned;

	for (int i = 0; i < whole->roles->length; i++)
	{
		const char *name = ((const Name *) whole->roles->elements[i])->text;
		Oid role = get_role_oid(name, false);
		bool is_manager = has_createrole_privilege(user) || strcmp(name, "rds_iam") == 0;
		GrantRole *one;

		call.planned = copyObjectImpl(planned);
		one = statement_of(&call);
		one->roles->elements[0] = one->roles->elements[i];
		one->roles->length = 1;
		for (int at = 0; at < one->members->length; at++)
			spell_out(one->members->elements[at]);
		pass_on(&call, is_manager && !may_grant(user, role) && is_ordinary(role));
		CommandCounterIncrement();
	}
}

/* Creates the role as its user, who so comes to administer it. IN ROLE and BYPASSRLS follow as statements of their own. */
static void create_role(Call call)
{
	CreateRole *statement;
	Option *in, *bypasses;
	const List *roles;
	const char *name;

	call.planned = copyObjectImpl(call.planned);
	statement = statement_of(&call);
	in = find_option(statement->options, "addroleto");
	bypasses = find_option(statement->options, "bypassrls");
	statement->options = list_delete_ptr(list_delete_ptr(statement->options, in), bypasses);
	pass_on(&call, false);
	name = quote_identifier(statement->name);
	roles = in ? in->value : NULL;
	SPI_connect();
	for (int i = 0; roles && i < roles->length; i++)
	{
		spell_out(roles->elements[i]);
		SPI_execute(psprintf("GRANT %s TO %s", quote_identifier(((RoleSpec *) roles->elements[i])->name), name), false, 0);
	}
	if (bypasses && defGetBoolean(bypasses))
		SPI_execute(psprintf("ALTER ROLE %s BYPASSRLS", name), false, 0);
	SPI_finish();
}

/* ALTER GROUP adds members, which is no manager's business here: it is a statement of the same kind. */
static bool may_alter(const AlterRole *statement)
{
	const Option *super = find_option(statement->options, "superuser");

	return !(super && defGetBoolean(super)) && !find_option(statement->options, "rolemembers") && is_users(statement->role);
}

/* Whether a user is a manager, and a role is one of those that it looks after. */
static bool manages(Oid user, const char *name)
{
	return is_masters(user) && has_createrole_privilege(user) && is_users(&(RoleSpec) {.name = name});
}

/*
 * The role that a manager's ALTER ROLE … SET runs as, where the server would refuse it: the changed role itself. The administrator
 * could set parameters that load libraries.
 */
static Oid setter_for(const RoleSpec *named, Oid user)
{
	Oid role = named ? get_rolespec_oid(named, true) : 0;

	if (PG_MAJOR < 16 || !role || role == user || is_admin_of_role(user, role))
		return 0;
	return is_users(named) ? role : 0;
}

static bool may_drop(const DropStatement *statement)
{
	for (int i = 0; i < statement->names->length; i++)
		if (!is_users(statement->names->elements[i]))
			return false;
	return true;
}

/* rds.restrict_password_commands. A new name counts, as it clears an MD5 password. */
static void check_password_rule(const List *options, bool renames)
{
	Oid keepers = get_role_oid("rds_password", true);

	if (!restricts_passwords || !(renames || find_option(options, "password") || find_option(options, "validUntil")))
		return;
	if (!superuser() && !(keepers && has_privs_of_role(GetUserId(), keepers)))
		deny("must be a member of rds_password to alter passwords", "The parameter rds.restrict_password_commands is on.");
}

static void run_about_roles(const char *tag, Call call)
{
	void *statement = statement_of(&call);
	const char *members = list_members();
	Oid user = GetUserId();
	bool is_manager = is_masters(user) && has_createrole_privilege(user);
	bool creates = strcmp(tag, "CREATE ROLE") == 0;
	bool alters = is_like(statement, "ALTER ROLE a LOGIN");
	bool renames = is_like(statement, "ALTER ROLE a RENAME TO b");

	check_password_rule(creates ? ((CreateRole *) statement)->options : alters ? ((AlterRole *) statement)->options : NULL,
						renames);
	if (is_masters(user) && is_like(statement, "GRANT a TO b"))
		grant_each(call, user);
	else if (is_manager && creates)
		create_role(call);
	else if (is_manager && alters && may_alter(statement))
	{
		call.planned = copyObjectImpl(call.planned);
		spell_out(((AlterRole *) statement_of(&call))->role);
		pass_on(&call, true);
	}
	else if (is_manager && is_like(statement, "ALTER ROLE a RESET ALL"))
		pass_on_as(&call, setter_for(((AlterRole *) statement)->role, user));
	else if (renames)
		pass_on(&call, manages(user, ((RenameRole *) statement)->name));
	else
	{
		if (alters && !superuser())
			unlock_member(statement, members);
		pass_on(&call, is_manager && strcmp(tag, "DROP ROLE") == 0 && may_drop(statement));
	}
	keep_members(members);
}

static void define_password_rule(void)
{
	DefineCustomBoolVariable("rds.restrict_password_commands", "Lets only members of rds_password set passwords.", NULL,
							 &restricts_passwords, false, PGC_SIGHUP, 0, NULL, NULL, NULL);
}
