/*
 * Things that the master user owns at RDS, and that PostgreSQL lets only superusers own.
 */

/* A kind of thing that a statement makes, and how its catalog calls the columns. */
typedef struct
{
	const char *tag;
	const char *catalog;
	Oid catalog_id;
	const char *prefix;
} Made;
static const Made WRAPPER = {NULL, "pg_foreign_data_wrapper", 2328, "fdw"};

/* Changes the catalog itself, as ALTER … OWNER refuses owners of these things that are no superusers. */
static void give(const Made *made, const char *which, Oid user)
{
	const char *text = "UPDATE %s SET %sowner = %u WHERE %sowner = %u AND %s RETURNING oid";

	SPI_execute(psprintf(text, made->catalog, made->prefix, user, made->prefix, ADMINISTRATOR, which), false, 0);
	for (uint64_t i = 0; i < SPI_processed; i++)
	{
		char *oid = SPI_getvalue(SPI_tuptable->rows[i], SPI_tuptable->description, 1);

		changeDependencyOnOwner(made->catalog_id, (Oid) strtoul(oid, NULL, 10), user);
	}
}
