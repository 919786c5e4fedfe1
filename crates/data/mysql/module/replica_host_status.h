/* The rows of information_schema.replica_host_status, for both engines. */
#include <pthread.h>
#include <stdio.h>
#include <string.h>

enum { SERVER_ID, SESSION_ID, CPU, REPLICA_LAG, LAST_UPDATE, IS_CURRENT, LATENCY, STREAM_SPEED, REPLAY_LATENCY, COLUMNS };

/* Nothing measures these. They are 0, because mysqld_exporter fails on NULL. */
static const int UNMEASURED[] = {CPU, LATENCY, STREAM_SPEED, REPLAY_LATENCY};

/* Far enough behind for drivers and proxies to avoid the reader. */
#define UNKNOWN_LAG_MS "900000"

/* The members as the node tells them: `NAME SESSION LAG,…`, the writer first. What it tells later has a place of its own. */
static char *members_told;
static char members[1 << 16];
static pthread_mutex_t members_lock = PTHREAD_MUTEX_INITIALIZER;

static void take_members(THD *thd, void *variable, void *at, const void *given)
{
	const char *text = *(char *const *) given;

	(void) thd;
	(void) variable;
	pthread_mutex_lock(&members_lock);
	snprintf(members, sizeof(members), "%s", text ? text : "");
	pthread_mutex_unlock(&members_lock);
	*(char **) at = members;
}

/* Calls `keep` with each member's values, of which LAST_UPDATE is left to it. True if that fails. */
static int for_each_member(THD *thd, TABLE *table, int (*keep)(THD *thd, TABLE *table, const char **values))
{
	char told[sizeof(members)];
	char *rest = told;
	char *member;
	int is_writer = 1;

	pthread_mutex_lock(&members_lock);
	snprintf(told, sizeof(told), "%s", members_told ? members_told : "");
	pthread_mutex_unlock(&members_lock);
	while ((member = strsep(&rest, ",")) != NULL)
	{
		const char *name = strsep(&member, " ");
		const char *session = strsep(&member, " ");
		const char *lag = is_writer ? "0" : member;
		const char *values[COLUMNS] = {
			[SERVER_ID] = name,
			[SESSION_ID] = is_writer ? "MASTER_SESSION_ID" : session,
			[REPLICA_LAG] = lag ? lag : UNKNOWN_LAG_MS,
			[IS_CURRENT] = lag ? "1" : "0",
		};

		if (!*name || !values[SESSION_ID])
			continue;
		for (size_t at = 0; at < sizeof UNMEASURED / sizeof *UNMEASURED; at++)
			values[UNMEASURED[at]] = "0";
		if (keep(thd, table, values))
			return 1;
		is_writer = 0;
	}
	return 0;
}
