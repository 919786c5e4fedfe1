/*
 * No function of a user's runs with a superuser's rights.
 *
 * The administrator works in users' databases, and statements of the master user run as the administrator (master_user.c).
 * Whatever such a statement comes to call by way of a search_path, an operator, a trigger or a view runs as the function's
 * owner instead. An event trigger does so too, where it is the user's own statement that fires it. Those that the
 * administrator's statements would fire do nothing: a broken one could keep the server from being looked after.
 *
 * Nor does SQL of a user's by way of an extension. Extensions are the administrator's, and some have functions that take their
 * owner's rights: pg_repack's trigger runs what its arguments say. These have the rights of the session's role, as in RDS.
 *
 * The server asks these hooks about functions that are not built in, and inlines none that they want (fmgr.h). Nobody else
 * has such hooks: this module is loaded before those that users ask for, none of which uses them.
 */

/* fmgr.h */
typedef enum
{
	FHET_START,
	FHET_END,
	FHET_ABORT
} CallEvent;
typedef struct
{
	Datum (*address)(void *call);
	Oid function;
} FunctionInfo;
typedef bool (*NeedsHook)(Oid function);
typedef void (*CallHook)(CallEvent event, FunctionInfo *info, Datum *kept);
extern NeedsHook needs_fmgr_hook;
extern CallHook fmgr_hook;

/* objectaddress.h, syscache.h, lsyscache.h */
#define PROCEDURES 1255
#define EVENT_TRIGGER 3838
extern int get_object_catcache_oid(Oid catalog);
extern short get_object_attnum_owner(Oid catalog);
extern void *SearchSysCache1(int cache, Datum key);
extern Datum SysCacheGetAttr(int cache, void *tuple, short attribute, bool *is_null);
extern void ReleaseSysCache(void *tuple);
extern Oid get_func_rettype(Oid function);

/* pg_proc.h, dependency.h */
#define TAKES_OWNERS_RIGHTS 11
extern Oid getExtensionOfObject(Oid catalog, Oid object);

/* Whom a call goes back to, packed: the server keeps one word for it. */
#define KEPT(user, context) ((Datum) (user) | (Datum) (context) << 32)
#define KEPT_USER(kept) ((Oid) (kept))
#define KEPT_CONTEXT(kept) ((int) ((kept) >> 32))
_Static_assert(sizeof(Datum) == 8, "a call's origin is kept in eight bytes");

/* A column of a function's row that is never null; `otherwise` where there is no such function. */
static Datum look_up(Oid function, short column, Datum otherwise)
{
	int cache = get_object_catcache_oid(PROCEDURES);
	void *found = SearchSysCache1(cache, function);
	bool is_null;
	Datum value;

	if (!found)
		return otherwise;
	value = SysCacheGetAttr(cache, found, column, &is_null);
	ReleaseSysCache(found);
	return value;
}

static Oid owner_of(Oid function)
{
	return (Oid) look_up(function, get_object_attnum_owner(PROCEDURES), ADMINISTRATOR);
}

static bool is_users_code(Oid function)
{
	return superuser() && !superuser_arg(owner_of(function));
}

static bool lends_administrators_rights(Oid function)
{
	return (bool) look_up(function, TAKES_OWNERS_RIGHTS, false) && owner_of(function) == ADMINISTRATOR &&
		getExtensionOfObject(PROCEDURES, function) != 0;
}

static Datum do_nothing(void *call)
{
	(void) call;
	return 0;
}

static void enter(FunctionInfo *info, Datum *kept)
{
	Oid user;
	int context;

	*kept = 0;
	if (lends_administrators_rights(info->function))
	{
		/* The server itself goes back to who called. */
		GetUserIdAndSecContext(&user, &context);
		SetUserIdAndSecContext(GetOuterUserId(), context);
		return;
	}
	if (!is_users_code(info->function))
		return;
	if (superuser_arg(GetSessionUserId()) && get_func_rettype(info->function) == EVENT_TRIGGER)
	{
		info->address = do_nothing;
		return;
	}
	GetUserIdAndSecContext(&user, &context);
	*kept = KEPT(user, context);
	SetUserIdAndSecContext(owner_of(info->function), context | SECURITY_LOCAL_USERID_CHANGE);
}

static void at_call(CallEvent event, FunctionInfo *info, Datum *kept)
{
	if (event == FHET_START)
		enter(info, kept);
	else if (*kept != 0)
	{
		SetUserIdAndSecContext(KEPT_USER(*kept), KEPT_CONTEXT(*kept));
		*kept = 0;
	}
}

static void watch_calls(void)
{
	needs_fmgr_hook = is_users_code;
	fmgr_hook = at_call;
}
