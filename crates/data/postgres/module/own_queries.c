/*
 * The module's own queries. They run as the administrator, and see pg_catalog alone, whatever the session's search_path.
 *
 * An error needs no care: the end of the transaction, or of the subtransaction, restores the user (xact.c).
 */

/* pg_list.h */
typedef struct
{
	int type;
	int length;
	int room;
	void **elements;
} List;

/* spi.h */
typedef struct
{
	void *description;
	void **rows;
} Answer;
extern Answer *SPI_tuptable;
extern uint64_t SPI_processed;
extern int SPI_connect(void);
extern int SPI_finish(void);
extern int SPI_execute(const char *text, bool read_only, long limit);
extern char *SPI_getvalue(void *row, void *description, int column);
extern void *SPI_palloc(size_t size);

/* Whom the server goes back to once it has been the administrator, with nothing but pg_catalog in sight. */
typedef struct
{
	Oid user;
	int context;
	int level;
} Origin;

static Origin elevate(void)
{
	Origin from;

	GetUserIdAndSecContext(&from.user, &from.context);
	SetUserIdAndSecContext(ADMINISTRATOR, from.context | SECURITY_LOCAL_USERID_CHANGE);
	from.level = NewGUCNestLevel();
	set_config_option("search_path", "pg_catalog, pg_temp", PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, 0, false);
	SPI_connect();
	return from;
}

static void go_back(Origin from)
{
	SPI_finish();
	AtEOXact_GUC(true, from.level);
	SetUserIdAndSecContext(from.user, from.context);
}

static bool holds(const char *condition)
{
	Origin from = elevate();
	bool answer;

	SPI_execute(psprintf("SELECT WHERE %s", condition), false, 1);
	answer = SPI_processed == 1;
	go_back(from);
	return answer;
}
