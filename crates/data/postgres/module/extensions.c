/*
 * The extensions that RDS lets its master user create, and the packages of Debian that bring them.
 *
 * Not among them, though RDS has them: pglogical, whose subscriptions connect as the account that servers run as, and what
 * only exists at AWS. `SHOW rds.extensions` tells those that this host has at that moment.
 */

/* port.h, miscadmin.h */
#define MAXPGPATH 1024
extern char my_exec_path[];
extern void get_share_path(const char *program, char *share);

typedef struct
{
	const char *name;
	/* With %d for the server's version; none for what comes with the server. */
	const char *package;
} Extension;

static const Extension EXTENSIONS[] = {
	{"address_standardizer", "postgresql-%d-postgis-3"},
	{"address_standardizer_data_us", "postgresql-%d-postgis-3"},
	{"amcheck", NULL},
	{"autoinc", NULL},
	{"bloom", NULL},
	{"bool_plperl", "postgresql-plperl-%d"},
	{"btree_gin", NULL},
	{"btree_gist", NULL},
	{"citext", NULL},
	{"cube", NULL},
	{"dblink", NULL},
	{"dict_int", NULL},
	{"dict_xsyn", NULL},
	{"earthdistance", NULL},
	{"fuzzystrmatch", NULL},
	{"hll", "postgresql-%d-hll"},
	{"hstore", NULL},
	{"hstore_plperl", "postgresql-plperl-%d"},
	{"hypopg", "postgresql-%d-hypopg"},
	{"icu_ext", "postgresql-%d-icu-ext"},
	{"insert_username", NULL},
	{"intagg", NULL},
	{"intarray", NULL},
	{"ip4r", "postgresql-%d-ip4r"},
	{"isn", NULL},
	{"jsonb_plperl", "postgresql-plperl-%d"},
	{"lo", NULL},
	{"ltree", NULL},
	{"moddatetime", NULL},
	{"mysql_fdw", "postgresql-%d-mysql-fdw"},
	{"orafce", "postgresql-%d-orafce"},
	{"pg_buffercache", NULL},
	{"pg_cron", "postgresql-%d-cron"},
	{"pg_freespacemap", NULL},
	{"pg_hint_plan", "postgresql-%d-pg-hint-plan"},
	{"pg_partman", "postgresql-%d-partman"},
	{"pg_prewarm", NULL},
	{"pg_repack", "postgresql-%d-repack"},
	{"pg_similarity", "postgresql-%d-similarity"},
	{"pg_stat_statements", NULL},
	{"pg_trgm", NULL},
	{"pg_visibility", NULL},
	{"pg_walinspect", NULL},
	{"pgaudit", "postgresql-%d-pgaudit"},
	{"pgcrypto", NULL},
	{"pgrouting", "postgresql-%d-pgrouting"},
	{"pgrowlocks", NULL},
	{"pgstattuple", NULL},
	{"pgtap", "postgresql-%d-pgtap"},
	{"plperl", "postgresql-plperl-%d"},
	{"plpgsql", NULL},
	{"plprofiler", "postgresql-%d-plprofiler"},
	{"pltcl", "postgresql-pltcl-%d"},
	{"postgis", "postgresql-%d-postgis-3"},
	{"postgis_raster", "postgresql-%d-postgis-3"},
	{"postgis_tiger_geocoder", "postgresql-%d-postgis-3"},
	{"postgis_topology", "postgresql-%d-postgis-3"},
	{"postgres_fdw", NULL},
	{"prefix", "postgresql-%d-prefix"},
	{"rdkit", "postgresql-%d-rdkit"},
	{"refint", NULL},
	{"seg", NULL},
	{"sslinfo", NULL},
	{"tablefunc", NULL},
	{"tcn", NULL},
	{"tds_fdw", "postgresql-%d-tds-fdw"},
	{"tsm_system_rows", NULL},
	{"tsm_system_time", NULL},
	{"unaccent", NULL},
	{"uuid-ossp", NULL},
	{"vector", "postgresql-%d-pgvector"},
};
#define EXTENSIONS_COUNT (sizeof(EXTENSIONS) / sizeof(EXTENSIONS[0]))

static char *shown_value;

static const Extension *find_extension(const char *name)
{
	for (size_t i = 0; i < EXTENSIONS_COUNT; i++)
		if (strcmp(EXTENSIONS[i].name, name) == 0)
			return &EXTENSIONS[i];
	return NULL;
}

static bool has_extension(const Extension *extension)
{
	char share[MAXPGPATH], file[2 * MAXPGPATH];

	get_share_path(my_exec_path, share);
	snprintf(file, sizeof(file), "%s/extension/%s.control", share, extension->name);
	return access(file, R_OK) == 0;
}

/* Ends the statement if it asks for an extension that the host could have and has not. */
static void require_extension(const char *name)
{
	const Extension *extension = find_extension(name);
	char package[64];

	if (!extension || has_extension(extension))
		return;
	snprintf(package, sizeof(package), extension->package ? extension->package : "postgresql-%d", PG_MAJOR);
	errstart(ERROR, NULL);
	errcode(STATE('0', 'A', '0', '0', '0'));
	errmsg("extension \"%s\" is not installed on this host", name);
	errhint("Install the package %s on every host that runs this database: apt install %s", package, package);
	errfinish(__FILE__, __LINE__, __func__);
}

/* guc.h */
extern const char *GetConfigOption(const char *name, bool missing_ok, bool restrict_privileged);

static const char *show_extensions(void)
{
	static char list[4096];
	size_t length = 0;

	list[0] = '\0';
	for (size_t i = 0; i < EXTENSIONS_COUNT; i++)
		if (has_extension(&EXTENSIONS[i]))
			length += snprintf(list + length, sizeof(list) - length, "%s%s", length ? ", " : "", EXTENSIONS[i].name);
	/* AWS's drivers know a member of a cluster by this one. */
	if (GetConfigOption("aurora.members", true, false))
		snprintf(list + length, sizeof(list) - length, ", aurora_stat_utils");
	return list;
}

static void tell_extensions(void)
{
	DefineCustomStringVariable("rds.extensions", "The extensions that members of rds_superuser can create.", NULL,
							   &shown_value, "", PGC_INTERNAL, 0, NULL, NULL, show_extensions);
}
