/*
 * All that this module does in the servers of pg_upgrade.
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

static void upgrade_utility(void *planned, const char *text, bool read_only, int context, void *parameters,
							void *environment, void *receiver, void *completion)
{
	Call call = {planned, text, read_only, context, parameters, environment, receiver, completion};
	List *changes = read_only ? NULL : changes_of(statement_of(&call));

	for (int i = 0; changes && i < changes->length; i++)
		if (((Change *) changes->elements[i])->kind == kind_of_change("ALTER TABLE a ALTER b SET (c = 1)"))
			drop_column_version(changes->elements[i]);
	pass_on(&call, false);
}
