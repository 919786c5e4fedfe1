/*
 * AWSAuthenticationPlugin: users that come in with a token in place of a password, as at AWS:
 * CREATE USER jane IDENTIFIED WITH AWSAuthenticationPlugin AS 'RDS'.
 *
 * Clients send the token as it is, so none is asked for without TLS.
 *
 * What is used of the server was held against the programs of 10.11 and 11.8. A node has each of its servers' programs load
 * the plugin once before it gives it to a server with data (`server_plugins.rs`).
 */
#include <stdio.h>
#include <string.h>

#include "plugin.h"

/* plugin_auth_common.h, plugin_auth.h: of what is known of a user no more than is used. */
enum { LET_IN = -1, REFUSED = 0 };

typedef struct Channel Channel;
struct Channel
{
	int (*read)(Channel *channel, unsigned char **packet);
	int (*write)(Channel *channel, const unsigned char *packet, int length);
	void (*describe)(Channel *channel, void *info);
};

typedef struct
{
	const char *name;
	unsigned name_length;
} User;

typedef struct
{
	int interface;
	const char *client_plugin;
	int (*authenticate)(Channel *channel, User *user);
	void *hash_password;
	void *preprocess_hash;
} Authentication;

/* What SHOW STATUS shows: of some the value is a function that finds it for a session. */
typedef struct Status Status;
struct Status
{
	const char *name;
	void *value;
	int type;
};
typedef int Find(THD *thd, Status *status, void *room, void *counts, int scope);
extern Status status_vars[];
extern THD *_current_thd(void);
extern void log_warning(const char *format, ...) __asm__("_Z17sql_print_warningPKcz");

#include "../tokens.h"

static int is_encrypted(void)
{
	for (const Status *known = status_vars; known->name; known++)
		if (strcmp(known->name, "Ssl_version") == 0)
		{
			Status found = *known;
			char room[1024];

			((Find *) known->value)(_current_thd(), &found, room, NULL, 0);
			return found.value && *(const char *) found.value;
		}
	return 0;
}

static int authenticate(Channel *channel, User *user)
{
	unsigned char *packet;
	int length;

	if (!is_encrypted())
	{
		log_warning("Access denied for user '%s' with a token: tokens are accepted only over TLS", user->name);
		return REFUSED;
	}
	length = channel->read(channel, &packet);
	return is_welcome(user->name, user->name_length, packet, length) ? LET_IN : REFUSED;
}

static const Authentication about = {0x0202, "mysql_clear_password", authenticate, NULL, NULL};
static Variable *variables[] = {
	&(Variable){TEXT | READ_ONLY | NO_VARIABLE, "desk", "Where tokens are verified.", NULL, NULL, &desk, ""},
	NULL
};

/* plugin.h: what the server looks for. */
Plugin _maria_plugin_declarations_[] = {
	{AUTHENTICATION, &about, "AWSAuthenticationPlugin", "Quorate", "Tokens in place of passwords", LICENSE_GPL, NULL, NULL,
	 0x0100, NULL, variables, "1.0", STABLE},
	{0},
};
int _maria_plugin_interface_version_ = 0x010f;
int _maria_sizeof_struct_st_plugin_ = sizeof(Plugin);
