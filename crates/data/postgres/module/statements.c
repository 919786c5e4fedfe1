/*
 * Parsed statements as the hook around utility statements gets them, and how one is passed on.
 */

/* plannodes.h: where a planned statement has the parsed one. */
#if PG_MAJOR >= 18
#define STATEMENT_AT 144
#elif PG_MAJOR >= 16
#define STATEMENT_AT 120
#else
#define STATEMENT_AT 112
#endif

/* parsenodes.h: the beginnings of the statements that are looked at. In each version the members that are used lie there. */
typedef struct
{
	/* The type of the node and, in some, the kind of object or change after it. */
	uint64_t kind;
	/* Of the extension, event trigger, publication or subscription. */
	const char *name;
	const char *connection;
	List *published;
	bool publishes_all;
} Statement;
typedef struct
{
	int type;
	const Statement *statement;
} RawStatement;
typedef struct
{
	int type;
	const List *names;
} DropStatement;
typedef struct
{
	int type;
	const char *text;
} Name;
typedef struct
{
	int type;
	int what;
} Published;
#define ONE_TABLE 0

/* utility.h, cmdtag.h, parser.h, dependency.h */
extern int CreateCommandTag(void *statement);
extern const char *GetCommandTagName(int tag);
extern List *raw_parser(const char *text, int mode);
extern void changeDependencyOnOwner(Oid catalog, Oid object, Oid owner);

/* The hook's arguments. */
typedef struct
{
	void *planned;
	const char *text;
	bool read_only;
	int context;
	void *parameters;
	void *environment;
	void *receiver;
	void *completion;
} Call;

static Utility next_utility;

static void *statement_of(const Call *call)
{
	return *(void **) ((char *) call->planned + STATEMENT_AT);
}

/* Has the server run a statement as a role, or with 0 as its own user. */
static void pass_on_as(const Call *call, Oid role)
{
	Oid user;
	int security;

	GetUserIdAndSecContext(&user, &security);
	if (role)
		SetUserIdAndSecContext(role, security | SECURITY_LOCAL_USERID_CHANGE);
	next_utility(call->planned, call->text, call->read_only, call->context, call->parameters, call->environment,
				 call->receiver, call->completion);
	if (role)
		SetUserIdAndSecContext(user, security);
}

static void pass_on(const Call *call, bool is_elevated)
{
	pass_on_as(call, is_elevated ? ADMINISTRATOR : 0);
}

/* Ends the statement for lack of a privilege. */
static void deny(const char *message, const char *hint)
{
	errstart(ERROR, NULL);
	errcode(STATE('4', '2', '5', '0', '1'));
	errmsg("%s", message);
	errhint("%s", hint);
	errfinish(__FILE__, __LINE__, __func__);
}

/* Whether a statement is of the same kind as an example: kinds have other numbers in each version. */
static bool is_like(const Statement *statement, const char *example)
{
	const RawStatement *parsed = raw_parser(example, 0)->elements[0];

	return parsed->statement->kind == statement->kind;
}

/* Members of rds_superuser, and nobody who is a superuser already. */
static bool is_masters(Oid user)
{
	Oid masters = get_role_oid("rds_superuser", true);

	return masters && !superuser() && !InSecurityRestrictedOperation() && has_privs_of_role(user, masters);
}
