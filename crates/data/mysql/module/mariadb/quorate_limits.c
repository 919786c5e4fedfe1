/*
 * Keeps SUPER, FILE, SHUTDOWN and the parts that were split off SUPER from users, whatever the grant tables say.
 * On a follower it also keeps READ_ONLY ADMIN from them.
 *
 * The master user may write to the database `mysql`, rename accounts and name any definer, as restores of dumps need. So the
 * grants cannot be protected. This plugin takes the privileges away where they would be used:
 * - from a session, after its login and around each of its statements (as an audit plugin);
 * - from each statement of a routine, trigger or event, and from LOAD_FILE, whoever the definer or the caller is.
 * The server has no hook for the latter two, so two entries of its tables of virtual functions are replaced.
 *
 * Everything is found by name or by measuring. A node sees a refusal happen before it gives the plugin to a server with data.
 *
 * As the plugin that no user can remove, it also holds `stopwords.h` and `session_reports.h`.
 */
#define _GNU_SOURCE
#include "plugin.h"

#include "../call_sites.h"
#include "../procedure_needs.h"
#include "../virtual_functions.h"

/* privilege.h. The numbers are stored in mysql.global_priv, so they do not change. */
typedef uint64_t Access;
#define SHUTDOWN (1ull << 7)
#define FILES (1ull << 9)
#define SUPER (1ull << 15)
#define FEDERATED_ADMIN (1ull << 31)
#define CONNECTION_ADMIN (1ull << 32)
#define READ_ONLY_ADMIN (1ull << 33)
#define REPLICATION_ADMIN (3ull << 34)
#define BINLOG_ADMIN (1ull << 36)
#define BINLOG_REPLAY (1ull << 37)
#define RESERVED (SHUTDOWN | FILES | SUPER | FEDERATED_ADMIN | CONNECTION_ADMIN | REPLICATION_ADMIN | BINLOG_ADMIN | BINLOG_REPLAY)

extern THD *current_thd(void) __asm__("_current_thd");
extern char *thd_priv_user(THD *thd, size_t *length);
extern const char *thd_client_ip(THD *thd);
extern Text *thd_query_string(THD *thd);
extern void skip_grants(void *context) __asm__("_ZN16Security_context11skip_grantsEv");
extern Plugin *mysql_mandatory_plugins[], *mysql_optional_plugins[];

static Text statement_of(THD *thd)
{
	return *thd_query_string(thd);
}

#include "../stopwords.h"
#include "../session_reports.h"
#include "../limits_variables.h"

static int (*next_statement)(void *self, THD *thd, unsigned *next);
static void *(*next_load_file)(void *self, void *room);

/* The distance from the account's name to its global privileges in a Security_context. */
static size_t access_offset;

static char *account_of(THD *thd)
{
	size_t length;
	return thd_priv_user(thd, &length);
}

static Access *access_of(THD *thd)
{
	return (Access *) (account_of(thd) + access_offset);
}

static int is_admin(THD *thd)
{
	return strcmp(account_of(thd), "rdsadmin") == 0;
}

/* skip_grants() empties the name, which follows three pointers, and sets every privilege. */
static int measure(void)
{
	Access context[1024];
	const unsigned char *name = (unsigned char *) context + 3 * sizeof(char *);

	memset(context, 0xAA, sizeof context);
	skip_grants(context);
	if (name[0] != 0 || name[1] != 0xAA)
		return 0;
	for (size_t at = 0; at < 1024; at++)
		if (context[at] > RESERVED && (context[at] & (context[at] + 1)) == 0)
		{
			access_offset = (unsigned char *) &context[at] - name;
			return 1;
		}
	return 0;
}

static Access reserved(void)
{
	return follows ? RESERVED | READ_ONLY_ADMIN : RESERVED;
}

static const Access NEEDED[] = {
	[KILLS] = CONNECTION_ADMIN, [SKIPS_LOG] = BINLOG_ADMIN, [SETS_GLOBAL] = SUPER, [WRITES_ON_FOLLOWER] = READ_ONLY_ADMIN,
	[PAUSES_REPLICA] = REPLICATION_ADMIN,
};

static int run_statement(void *self, THD *thd, unsigned *next)
{
	Access *access = access_of(thd), taken = reserved(), held = *access & taken;

	*access = (*access & ~taken) | (is_admin(thd) ? NEEDED[need_of(statement_of(thd))] : 0);
	int failed = next_statement(self, thd, next);
	*access = (*access & ~taken) | held;
	return failed;
}

static void *load_file(void *self, void *room)
{
	Access *access = access_of(current_thd()), held = *access & FILES;

	*access &= ~FILES;
	void *content = next_load_file(self, room);
	*access |= held;
	return content;
}

static void notice(THD *thd, unsigned class, const void *event)
{
	if (thd == NULL || account_of(thd) == NULL)
		return;
	/* A definer has its host in the place of an address. */
	if (thd_client_ip(thd) != NULL)
		*access_of(thd) &= ~reserved();
	/* The server's own threads have no account. The applier of an external source comes by the socket, as the node does. */
	else if (*account_of(thd) && !is_admin(thd))
		*access_of(thd) &= ~reserved() | BINLOG_REPLAY;
}

static Variable **innodb_variables(Plugin **built_in)
{
	for (; *built_in; built_in++)
		for (Plugin *plugin = *built_in; plugin->name; plugin++)
			if (strcmp(plugin->name, "InnoDB") == 0)
				return plugin->variables;
	return NULL;
}

static int begin(void *plugin)
{
	Redirect of_log = redirect_of_log();
	void **statement = entry_of("_ZTV13sp_instr_stmt", "_ZN13sp_instr_stmt9exec_coreEP3THDPj");
	void **file = entry_of("_ZTV14Item_load_file", "_ZN14Item_load_file7val_strEP6String");

	if (!statement || !file || !measure())
		return 1;
	offer_session_reports("_ZTV22Item_func_set_user_var", "_ZN8Protocol7send_okEjjyyPKc", "_ZN8Protocol8send_eofEjj");
	next_statement = *statement;
	next_load_file = *file;
	*statement = run_statement;
	*file = load_file;
	if (!redirect_calls(&of_log, 1))
		of_log.sites = 0;
	carry_stopwords(innodb_variables(mysql_optional_plugins) ?: innodb_variables(mysql_mandatory_plugins), of_log);
	return 0;
}

/* plugin_audit.h. Versions 3.x differ only in their events, which are not read. */
enum { STATEMENTS = 1, CONNECTIONS = 2 };

static const struct
{
	int interface;
	void *release;
	void (*notice)(THD *thd, unsigned class, const void *event);
	unsigned long classes;
} about = {0x03ff, NULL, notice, STATEMENTS | CONNECTIONS};

Plugin _maria_plugin_declarations_[] = {
	{AUDIT, &about, "rds_limits", "Quorate", "Keeps SUPER and FILE from users", LICENSE_GPL, begin, NULL,
	 0x0100, NULL, variables, "1.0", STABLE},
	{0},
};
int _maria_plugin_interface_version_ = 0x010f;
int _maria_sizeof_struct_st_plugin_ = sizeof(Plugin);
