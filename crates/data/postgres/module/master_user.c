/*
 * Statements that RDS lets its master user run, and PostgreSQL only a superuser: docs/design/engines.md.
 *
 * One of them runs as the administrator, from the moment when it was looked at until its end. What it made is then the
 * user's, but for extensions: these stay the administrator's, as some take the rights of their owner, and every member of
 * rds_superuser looks after them. Nobody gets a role or a function that reaches further. What decides is the parsed
 * statement, never its text.
 *
 * Within a restricted operation nothing is done: a superuser's maintenance of a user's table calls code of that user.
 */

static const Made MADE[] = {
	{"CREATE EVENT TRIGGER", "pg_event_trigger", 3466, "evt"},
	{"CREATE PUBLICATION", "pg_publication", 6104, "pub"},
#if PG_MAJOR < 16
	{"CREATE SUBSCRIPTION", "pg_subscription", 6100, "sub"},
#endif
};

/* Whether an extension is a pg_repack that serves superusers alone: before 1.5.2. */
#define REPACKS_FOR_SUPERUSERS \
	"e.extname = 'pg_repack' AND string_to_array(substring(e.extversion, '^[0-9]+[.][0-9]+[.][0-9]+'), '.')::int[] < '{1,5,2}'"

/*
 * Hands over what extensions brought and nobody could use otherwise: their wrappers and schemas, the tables of those that are
 * named here and their views that nobody may read, and functions (function_privileges.sql). Privileges then count as the
 * scripts' doing, or dumps would have them.
 *
 * Other tables stay the administrator's: pg_cron's says as whom its jobs run. So do the views of a pg_repack that works for
 * superusers alone, as it would leave a table without its writers.
 */
static void give_extensions(Oid user)
{
	const char *rest =
		"DO $do$ DECLARE made record; taker name = pg_get_userbyid(%u); BEGIN"
		" FOR made IN SELECT oid, nspname FROM pg_namespace WHERE nspowner = %u AND oid >= 16384 AND nspname !~ '^pg_' LOOP"
		"  EXECUTE format('ALTER SCHEMA %%I OWNER TO %%I', made.nspname, taker);"
		"  UPDATE pg_init_privs i SET initprivs = n.nspacl FROM pg_namespace n"
		"   WHERE n.oid = made.oid AND i.objoid = n.oid AND i.classoid = 'pg_namespace'::regclass;"
		" END LOOP;"
		" FOR made IN SELECT c.oid, c.oid::regclass AS name FROM pg_class c JOIN pg_depend d ON d.objid = c.oid"
		"   AND d.classid = 'pg_class'::regclass AND d.deptype = 'e' JOIN pg_extension e ON e.oid = d.refobjid"
		"  WHERE c.relowner = e.extowner"
		"   AND e.extname ~ '^(address_standardizer_data_us|hypopg|pg_partman|pg_repack|postgis.*)$'"
		"   AND (c.relkind = 'r' OR c.relkind = 'v' AND NOT has_table_privilege(taker, c.oid, 'SELECT'))"
		"   AND NOT (" REPACKS_FOR_SUPERUSERS ") LOOP"
		"  EXECUTE format('ALTER TABLE %%s OWNER TO %%I', made.name, taker);"
		"  UPDATE pg_init_privs i SET initprivs = c.relacl FROM pg_class c WHERE c.oid = i.objoid AND i.objsubid = 0"
		"   AND i.classoid = 'pg_class'::regclass AND (c.oid = made.oid OR c.relkind = 'S' AND EXISTS (SELECT FROM pg_depend d"
		"    WHERE d.objid = c.oid AND d.classid = i.classoid AND d.refobjid = made.oid AND d.refclassid = i.classoid));"
		" END LOOP; END $do$";

	give(&WRAPPER, "true", user);
	SPI_execute(psprintf(rest, user, ADMINISTRATOR), false, 0);
	SPI_execute(FUNCTION_PRIVILEGES, false, 0);
}

/* Tells who created pg_repack that this host's version is of no use to them. */
static void warn_of_old_repack(const char *extension)
{
	const char *found = "SELECT extversion FROM pg_extension e WHERE " REPACKS_FOR_SUPERUSERS;

	if (strcmp(extension, "pg_repack") != 0)
		return;
	SPI_execute(found, false, 1);
	if (SPI_processed == 0 || !errstart(WARNING, NULL))
		return;
	errmsg("pg_repack %s repacks tables only for superusers",
		   SPI_getvalue(SPI_tuptable->rows[0], SPI_tuptable->description, 1));
	errhint("Version 1.5.2 also allows the table's owner. VACUUM FULL and REINDEX CONCURRENTLY need no extension.");
	errfinish(__FILE__, __LINE__, __func__);
}

static bool publishes_more_than_tables(const Statement *statement)
{
	const List *published = statement->published;

	for (int i = 0; published && i < published->length; i++)
		if (((const Published *) published->elements[i])->what == ONE_TABLE)
			return false;
	return statement->publishes_all || published;
}

static bool owns_publication(Oid user, const char *name)
{
	const char *owns = "EXISTS (SELECT FROM pg_publication WHERE pubname = %s AND pg_has_role(%u::oid, pubowner, 'USAGE'))";

	return holds(psprintf(owns, quote_literal_cstr(name), user));
}

static bool may_create(Oid user)
{
	return holds(psprintf("has_database_privilege(%u, current_database(), 'CREATE')", user));
}

/* Whether there is such an extension whose script runs as a superuser; `and` says more of it. */
static bool has_superusers_script(const char *extension, const char *and)
{
	const char *has = "EXISTS (SELECT FROM pg_available_extension_versions WHERE name = %s AND superuser AND %s)";

	return find_extension(extension) && holds(psprintf(has, quote_literal_cstr(extension), and));
}

static bool drops_listed(const DropStatement *statement)
{
	for (int i = 0; i < statement->names->length; i++)
	{
		const char *name = ((const Name *) statement->names->elements[i])->text;

		if (!find_extension(name) || strcmp(name, "plpgsql") == 0)
			return false;
	}
	return true;
}

/* Whether a user's statement is to run as the administrator. Looks at the tag first: some run where no catalog can be read. */
static bool is_allowed(const char *tag, const Statement *statement, Oid user)
{
	/* For one that is trusted PostgreSQL has a way of its own. */
	if (strcmp(tag, "CREATE EXTENSION") == 0)
		return is_masters(user) && has_superusers_script(statement->name, "NOT trusted") && may_create(user);
	if (strcmp(tag, "ALTER EXTENSION") == 0)
		return is_masters(user) &&
			(is_like(statement, "ALTER EXTENSION a SET SCHEMA b") ||
			 (is_like(statement, "ALTER EXTENSION a UPDATE") && has_superusers_script(statement->name, "true")));
	if (strcmp(tag, "DROP EXTENSION") == 0)
		return is_masters(user) && drops_listed((const DropStatement *) statement);
	if (strcmp(tag, "COMMENT") == 0 && is_like(statement, "COMMENT ON ROLE a IS NULL"))
		return manages(user, ((const CommentOnRole *) statement)->role->text);
	/* Dumps have comments on extensions, old ones even on plpgsql. */
	if (strcmp(tag, "COMMENT") == 0)
		return is_like(statement, "COMMENT ON EXTENSION a IS NULL") && is_masters(user);
	if (strcmp(tag, "CREATE EVENT TRIGGER") == 0)
		return is_masters(user);
	if (strcmp(tag, "CREATE PUBLICATION") == 0)
		return publishes_more_than_tables(statement) && is_masters(user) && may_create(user);
	if (strcmp(tag, "ALTER PUBLICATION") == 0 && is_like(statement, "ALTER PUBLICATION a ADD TABLE b"))
		return publishes_more_than_tables(statement) && is_masters(user) && owns_publication(user, statement->name);
#if PG_MAJOR < 16
	if (strcmp(tag, "CREATE SUBSCRIPTION") == 0)
		return is_masters(user) && may_create(user);
#endif
	return false;
}

static void check(const char *tag, const Statement *statement)
{
	if (strcmp(tag, "CREATE EXTENSION") == 0)
		require_extension(statement->name);
#if PG_MAJOR < 16
	/* Whoever owns a subscription may change it, member of rds_superuser or not. */
	if ((strcmp(tag, "CREATE SUBSCRIPTION") == 0 ||
		 (strcmp(tag, "ALTER SUBSCRIPTION") == 0 && is_like(statement, "ALTER SUBSCRIPTION a CONNECTION 'b'"))) &&
		!superuser())
		require_password(statement->connection);
#endif
}

/* A tablespace would lie outside what standbys, backups and upgrades take along. */
static void refuse_tablespace(void)
{
	deny("permission denied to create tablespace: tablespaces are not offered",
		 "All data is on one volume. Leave the tablespace out, for example with pg_dump --no-tablespaces.");
}

/* Newer minor versions decode only with the plugins on a list. RDS has wal2json on it. A parameter group's list wins. */
static void offer_output_plugins(void)
{
	const char *name = "output_plugin_libraries";

	if (GetConfigOption(name, true, false))
		SetConfigOption(name, "pgoutput, test_decoding, wal2json", PGC_POSTMASTER, PGC_S_DYNAMIC_DEFAULT);
}

static void utility(void *planned, const char *text, bool read_only, int context, void *parameters,
					void *environment, void *receiver, void *completion)
{
	Call call = {planned, text, read_only, context, parameters, environment, receiver, completion};
	const char *tag = GetCommandTagName(CreateCommandTag(planned));
	const Statement *statement = statement_of(&call);
	Oid user = GetUserId();
	bool is_elevated;
	Origin from;

	note_statement(tag);
	if (is_about_roles(tag))
	{
		run_about_roles(tag, call);
		return;
	}
	check(tag, statement);
	if (strcmp(tag, "CREATE TABLESPACE") == 0 && !superuser())
		refuse_tablespace();
	is_elevated = is_allowed(tag, statement, user);
	if (strstr(tag, "TABLE") || strstr(tag, "SEQUENCE") || strcmp(tag, "SELECT INTO") == 0)
		log_unlogged(&call);
	pass_on(&call, is_elevated);
	log_sequences(tag, text);
	if (!is_elevated)
		return;
	from = elevate();
	if (strstr(tag, " EXTENSION"))
		give_extensions(user);
	if (strcmp(tag, "CREATE EXTENSION") == 0)
		warn_of_old_repack(statement->name);
	for (size_t i = 0; i < sizeof(MADE) / sizeof(MADE[0]); i++)
		if (strcmp(tag, MADE[i].tag) == 0)
			give(&MADE[i], psprintf("%sname = %s", MADE[i].prefix, quote_literal_cstr(statement->name)), user);
	go_back(from);
}

void _PG_init(void)
{
	next_utility = ProcessUtility_hook ? ProcessUtility_hook : standard_ProcessUtility;
	ProcessUtility_hook = IsBinaryUpgrade ? upgrade_utility : utility;
	watch_calls();
	if (IsBinaryUpgrade)
		return;
	define_logging();
	close_tables();
	guard_recovery_target();
	pace_readers();
	RegisterXactCallback(keep_names_apart, NULL);
	offer_session_reports();
	tell_extensions();
	define_password_rule();
	offer_output_plugins();
}
