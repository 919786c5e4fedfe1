/*
 * What this module does in the servers of pg_upgrade. It gives the master user back what only a superuser could own otherwise.
 *
 * The minor versions of November 2026 give each column the option pg_attver. A later major version that was released before them
 * dumps it like any other option, and then refuses it. So it is left out.
 */

extern bool IsBinaryUpgrade;

static void drop_column_version(Change *change)
{
	for (int i = 0; change->options && i < change->options->length; i++)
		if (strcmp(((Option *) change->options->elements[i])->name, "pg_attver") == 0)
			change->options = list_delete_ptr(change->options, change->options->elements[i]);
}

/* parsenodes.h */
typedef struct
{
	uint64_t kind;
	const void *relation;
	const Name *object;
	const RoleSpec *owner;
} ChangeOfOwner;

/* Runs an ALTER … OWNER that the server would refuse. Returns false for any other statement. */
static bool restore_owner(const Statement *statement)
{
	static const Made OWNED[] = {
		{"ALTER EVENT TRIGGER a OWNER TO b", "pg_event_trigger", 3466, "evt"},
		{"ALTER FOREIGN DATA WRAPPER a OWNER TO b", "pg_foreign_data_wrapper", 2328, "fdw"},
		{"ALTER PUBLICATION a OWNER TO b", "pg_publication", 6104, "pub"},
#if PG_MAJOR < 16
		{"ALTER SUBSCRIPTION a OWNER TO b", "pg_subscription", 6100, "sub"},
#endif
	};
	const ChangeOfOwner *change = (const ChangeOfOwner *) statement;

	for (size_t i = 0; i < sizeof(OWNED) / sizeof(OWNED[0]); i++)
		if (is_like(statement, OWNED[i].tag))
		{
			Oid owner = get_rolespec_oid(change->owner, false);
			Origin from = elevate();

			give(&OWNED[i], psprintf("%sname = %s", OWNED[i].prefix, quote_literal_cstr(change->object->text)), owner);
			go_back(from);
			return true;
		}
	return false;
}

static void upgrade_utility(void *planned, const char *text, bool read_only, int context, void *parameters,
							void *environment, void *receiver, void *completion)
{
	Call call = {planned, text, read_only, context, parameters, environment, receiver, completion};
	List *changes = read_only ? NULL : changes_of(statement_of(&call));

	if (restore_owner(statement_of(&call)))
		return;
	for (int i = 0; changes && i < changes->length; i++)
		if (((Change *) changes->elements[i])->kind == kind_of_change("ALTER TABLE a ALTER b SET (c = 1)"))
			drop_column_version(changes->elements[i]);
	pass_on(&call, false);
}
