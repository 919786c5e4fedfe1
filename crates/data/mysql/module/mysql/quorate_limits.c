/*
 * Keeps the administrator's privileges from MySQL's users, whatever the grant tables say.
 *
 * The master user may write to the database `mysql`, as restores of dumps need, and MySQL lets such a user grant any dynamic
 * privilege. So this plugin takes the privileges away where they would be used:
 * - SUPER, FILE and SHUTDOWN are cleared wherever a session or a definer gets its privileges;
 * - of the dynamic ones, only those in ALLOWED count, and GRANT refuses the others.
 * The server has no hooks for that, so its calls of six functions are redirected. A program that does not fit ends as it loads this
 * file, which a node tries before it gives the plugin to a server with data.
 *
 * As the plugin that no user can remove, it also holds `stopwords.h` and `session_reports.h`, and keeps replicated statements out of
 * the general log.
 */
#define _GNU_SOURCE
#include <stdbool.h>
#include <stdio.h>
#include <unistd.h>

#include "plugin.h"

#include "../call_sites.h"
#include "../procedure_needs.h"
#include "../virtual_functions.h"

extern Text statement_of(THD *thd) __asm__("_Z16thd_query_unsafeP3THD");

#include "../stopwords.h"
#include "../session_reports.h"
#include "../limits_variables.h"

/* auth_acls.h */
enum { SHUTDOWN = 1 << 7, FILES = 1 << 9, SUPER = 1 << 15, RESERVED = SHUTDOWN | FILES | SUPER };
enum { ER_SPECIFIC_ACCESS_DENIED_ERROR = 1227 };

/* Those of the master user (`bootstrap_accounts.rs`), and others that reach neither the host nor replication. */
static const char *const ALLOWED[] = {
	"ALLOW_NONEXISTENT_DEFINER", "APPLICATION_PASSWORD_ADMIN", "CONNECTION_ADMIN", "CREATE_SPATIAL_REFERENCE_SYSTEM",
	"FLUSH_OPTIMIZER_COSTS", "FLUSH_PRIVILEGES", "FLUSH_STATUS", "FLUSH_TABLES", "FLUSH_USER_RESOURCES", "OPTIMIZE_LOCAL_TABLE",
	"RESOURCE_GROUP_USER", "ROLE_ADMIN", "SENSITIVE_VARIABLES_OBSERVER", "SET_ANY_DEFINER", "SET_USER_ID", "SHOW_ROUTINE",
	"XA_RECOVER_ADMIN", NULL,
};

/* Security_context */
typedef struct Context Context;

typedef struct
{
	bool is_held, is_grantable;
} Grant;

/* A node of List<LEX_CSTRING>. The last one has no name. */
typedef struct Names
{
	const struct Names *next;
	const Text *name;
} Names;

typedef bool RunGrant(THD *, const char *, void *, unsigned long, bool, bool, const Names **, bool, void *);

extern void my_error(int code, int flags, ...) __asm__("_Z8my_erroriiz");
extern char get_context(THD *thd, Context **context) __asm__("_Z24thd_get_security_contextP3THDPP16Security_context");
extern Text address_of(Context *context) __asm__("_ZNK16Security_context2ipEv");
extern Text user_of(Context *context) __asm__("_ZNK16Security_context9priv_userEv");
extern Text host_of(Context *context) __asm__("_ZNK16Security_context9priv_hostEv");
extern uint32_t access_in(void *context, const void *database)
	__asm__("_ZNK16Security_context13master_accessERKNSt7__cxx1112basic_stringIcSt11char_traitsIcESaIcEEE");

extern Grant next_has_grant(Context *context, const char *name, size_t length) __asm__("_ZN16Security_context16has_global_grantEPKcm");
extern void next_take_roles(Context *context) __asm__("_ZN16Security_context20checkout_access_mapsEv");
extern bool next_take_definer(THD *thd, Context *context, const char *user, const char *host, const char *address, const char *database)
	__asm__("_Z11acl_getrootP3THDP16Security_contextPKcS4_S4_S4_");
extern int next_log_in(THD *thd, int command) __asm__("_Z16acl_authenticateP3THD19enum_server_command");
extern int next_execute(THD *thd, bool is_first_level) __asm__("_Z21mysql_execute_commandP3THDb");
static RunGrant *next_grant;

/* Which 32-bit word of a context has its static privileges. */
static size_t access_at;

static int measure(void)
{
	const struct { const char *text; size_t length; char room[16]; } no_database = {"", 0, ""};
	_Alignas(16) uint32_t context[1024] = {0};

	for (access_at = 0; access_at < 512; context[access_at++] = 0)
	{
		context[access_at] = RESERVED;
		if (access_in(context, &no_database) == RESERVED)
			return 1;
	}
	return 0;
}

static Context *context_of(THD *thd)
{
	Context *context = NULL;

	get_context(thd, &context);
	return context;
}

/* Only the node comes by the socket. A definer has its host in the place of an address. */
static bool is_local(Context *context)
{
	return address_of(context).length == 0 && is(host_of(context), "localhost");
}

/* The server's own threads skip the grant tables, and so hold even this. */
static bool is_servers(Context *context)
{
	static const char any[] = "A NAME THAT IS TOO LONG FOR THE GRANT TABLES";

	/* The thread that runs the init file has no host. */
	return (is(host_of(context), "skip-grants host") || is(host_of(context), "")) && next_has_grant(context, any, sizeof any - 1).is_held;
}

/* An external source may send any statement to its applier. */
static bool is_trusted(Context *context)
{
	return is_local(context) ? !is(user_of(context), "rdsapplier") : is_servers(context);
}

static void limit(Context *context)
{
	uint32_t *access = (uint32_t *) context + access_at;

	if ((*access & RESERVED) && !is_trusted(context))
		*access &= ~RESERVED;
}

static bool is_allowed(Text privilege)
{
	for (const char *const *allowed = ALLOWED; *allowed; allowed++)
		if (is(privilege, *allowed))
			return true;
	return false;
}

static bool may_use(Context *context, Text privilege)
{
	enum need need = current_thd() ? need_of(statement_of(current_thd())) : NOTHING;
	enum need lent = is(user_of(context), "rdsadmin") ? need : NOTHING;

	/* It also overrides read_only. */
	if (is(privilege, "CONNECTION_ADMIN"))
		return !follows || need == KILLS || lent == WRITES_ON_FOLLOWER;
	if (is(privilege, "SYSTEM_VARIABLES_ADMIN"))
		return lent == SKIPS_LOG || lent == SETS_GLOBAL;
	if (is(privilege, "REPLICATION_SLAVE_ADMIN"))
		return lent == PAUSES_REPLICA;
	if (is(privilege, "REPLICATION_APPLIER"))
		return is_local(context);
	return is_allowed(privilege);
}

/* Aurora's master user has CONNECTION_ADMIN. Ours has it for KILL alone, as it must not write to a closed blue/green side. */
static bool kills_as_master(Context *context, Text privilege)
{
	static const char of_master[] = "ROLE_ADMIN";

	return may_kill && is(privilege, "CONNECTION_ADMIN") && current_thd() && need_of(statement_of(current_thd())) == KILLS &&
		   next_has_grant(context, of_master, sizeof of_master - 1).is_held;
}

static Grant has_grant(Context *context, const char *name, size_t length)
{
	Grant grant = next_has_grant(context, name, length);

	grant.is_held |= kills_as_master(context, (Text){name, length});
	return grant.is_held && (is_trusted(context) || may_use(context, (Text){name, length})) ? grant : (Grant){false, false};
}

static void take_roles(Context *context)
{
	next_take_roles(context);
	limit(context);
}

static bool take_definer(THD *thd, Context *context, const char *user, const char *host, const char *address, const char *database)
{
	bool failed = next_take_definer(thd, context, user, host, address, database);

	limit(context);
	return failed;
}

static int log_in(THD *thd, int command)
{
	int failed = next_log_in(thd, command);

	limit(context_of(thd));
	return failed;
}

/* SET ROLE NONE reads the account's privileges again. */
static int execute(THD *thd, bool is_first_level)
{
	limit(context_of(thd));
	int failed = next_execute(thd, is_first_level);

	limit(context_of(thd));
	return failed;
}

static bool grant(THD *thd, const char *database, void *users, unsigned long access, bool revokes, bool is_proxy,
				  const Names **dynamic, bool is_all, void *as)
{
	if (!revokes && !is_local(context_of(thd)) && !is_servers(context_of(thd)))
		for (const Names *one = *dynamic; one->name; one = one->next)
			if (!is_allowed(*one->name))
			{
				my_error(ER_SPECIFIC_ACCESS_DENIED_ERROR, 0, one->name->text);
				return true;
			}
	return next_grant(thd, database, users, access, revokes, is_proxy, dynamic, is_all, as);
}

extern int is_replicating(const THD *thd) __asm__("_Z16thd_slave_threadPK3THD");
static bool (*next_log_general)(void *logger, THD *thd, int command, const char *text, size_t length);

/* Replicated statements contain password hashes. MariaDB has `log_disabled_statements` for this. */
static bool log_general(void *logger, THD *thd, int command, const char *text, size_t length)
{
	return !is_replicating(thd) && next_log_general(logger, thd, command, text, length);
}

static int interface;
static Redirect of_log;

/* The type of a set of privileges has changed within 8.0 and 8.4. */
#define GRANT_WITH(type) "_Z11mysql_grantP3THDPKcR4ListI8LEX_USERE" type "bbRKS3_I17MYSQL_LEX_CSTRINGEbP12LEX_GRANT_AS"

__attribute__((constructor)) static void fit_to_server(void)
{
	next_grant = dlsym(RTLD_DEFAULT, GRANT_WITH("j"));
	if (!next_grant)
		next_grant = dlsym(RTLD_DEFAULT, GRANT_WITH("m"));
	next_log_general = dlsym(RTLD_DEFAULT, "_ZN12Query_logger17general_log_writeEP3THD19enum_server_commandPKcm");
	Redirect all[] = {
		redirect_of_log(),
		{next_log_general, log_general, .is_optional = true},
		{next_has_grant, has_grant, 0}, {next_take_roles, take_roles, 0}, {next_take_definer, take_definer, 0},
		{next_log_in, log_in, 0}, {next_execute, execute, 0}, {next_grant, grant, 0},
	};

	interface = exact_interface();
	if (!next_grant || !measure() || !redirect_calls(all, sizeof all / sizeof *all))
	{
		fputs("rds_limits does not fit this program\n", stderr);
		_exit(1);
	}
	of_log = all[0];
}

static int begin(void *plugin)
{
	const Plugin *innodb = dlsym(RTLD_DEFAULT, "builtin_innobase_plugin");

	offer_session_reports("_ZTV24PTI_variable_aux_set_var", "_ZN16Protocol_classic7send_okEjjyyPKc", "_ZN16Protocol_classic8send_eofEjj");
	carry_stopwords(innodb ? innodb->variables : NULL, of_log);
	return 0;
}

Plugin _mysql_plugin_declarations_[] = {
	{DAEMON, &interface, "rds_limits", "Quorate", "Keeps SUPER and FILE from users", LICENSE_GPL, begin, NULL, NULL, 0x0100, NULL,
	 variables, NULL, 0},
	{0},
};
