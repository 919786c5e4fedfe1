/*
 * Aurora keeps the rows of unlogged tables over a crash or a failover. PostgreSQL can only do that by logging them, so while
 * aurora.log_unlogged_tables is on, statements lose the word UNLOGGED.
 */

/* primnodes.h */
typedef struct
{
	int type;
	const char *catalog, *schema, *name;
	bool inherits;
	char persistence;
} RangeVar;

/* parsenodes.h: how CreateStmt, CreateSeqStmt, IntoClause and AlterTableStmt begin. Only the last one has changes. */
typedef struct
{
	int type;
	RangeVar *relation;
	List *changes;
} OnRelation;
typedef struct
{
	int type;
	void *query;
	OnRelation *into;
} CreateTableAs;
/* AlterTableCmd */
typedef struct
{
	int type;
	int kind;
	const char *column;
	short number;
	void *owner;
	List *options;
} Change;

#define NOTICE 18

static bool logs_unlogged;

static void define_logging(void)
{
	DefineCustomBoolVariable("aurora.log_unlogged_tables", "Logs tables and sequences that are declared UNLOGGED, so that they survive.",
							 NULL, &logs_unlogged, false, PGC_USERSET, 0, NULL, NULL, NULL);
}

/* Kinds have other numbers in each version. */
static int kind_of_change(const char *example)
{
	const RawStatement *parsed = raw_parser(example, 0)->elements[0];

	return ((Change *) ((OnRelation *) parsed->statement)->changes->elements[0])->kind;
}

/* The changes of an ALTER TABLE or ALTER SEQUENCE; none for other statements. */
static List *changes_of(void *statement)
{
	return is_like(statement, "ALTER TABLE a SET LOGGED") ? ((OnRelation *) statement)->changes : NULL;
}

static RangeVar *created_by(void *statement)
{
	if (is_like(statement, "CREATE TABLE a ()") || is_like(statement, "CREATE SEQUENCE a"))
		return ((OnRelation *) statement)->relation;
	return is_like(statement, "CREATE TABLE a AS SELECT") ? ((CreateTableAs *) statement)->into->relation : NULL;
}

/* True if the statement had the word. */
static bool drop_unlogged(void *statement)
{
	RangeVar *created = created_by(statement);
	List *changes = changes_of(statement);
	bool had = created && created->persistence == 'u';

	if (had)
		created->persistence = 'p';
	for (int i = 0; changes && i < changes->length; i++)
	{
		Change *change = changes->elements[i];

		if (change->kind != kind_of_change("ALTER TABLE a SET UNLOGGED"))
			continue;
		change->kind = kind_of_change("ALTER TABLE a SET LOGGED");
		had = true;
	}
	return had;
}

static void log_unlogged(Call *call)
{
	if (!logs_unlogged || !(created_by(statement_of(call)) || changes_of(statement_of(call))))
		return;
	if (call->read_only)
		call->planned = copyObjectImpl(call->planned);
	if (!drop_unlogged(statement_of(call)) || !errstart(NOTICE, NULL))
		return;
	errmsg("UNLOGGED is ignored, so that the data survives a failover");
	errhint("To do without that, set aurora.log_unlogged_tables to off.");
	errfinish(__FILE__, __LINE__, __func__);
}
