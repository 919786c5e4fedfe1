/*
 * AWSAuthenticationPlugin for MySQL: users that come in with a token in place of a password, as at AWS:
 * CREATE USER jane IDENTIFIED WITH AWSAuthenticationPlugin AS 'RDS'.
 *
 * Clients send the token as it is, so none is asked for without TLS. What is used of the server was held against the programs of
 * 8.0, 8.4 and 9.7. A node looks for its names in each program before it gives it the plugin (`server_plugins.rs`).
 */
#include "plugin.h"

enum { WARNING = 1 };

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
	int (*make_text)(char *text, unsigned *length, const char *from, unsigned from_length);
	int (*check_text)(char *text, unsigned length);
	int (*make_salt)(const char *text, unsigned length, unsigned char *salt, unsigned char *salt_length);
	unsigned long flags;
	void *compare;
} Authentication;

/* Of whom it comes, and by which way. A program has one of the two weak functions: its compiler has inlined the other. */
typedef struct Protocol Protocol;
typedef struct Vio Vio;
extern Protocol *protocol_of(THD *thd) __asm__("_ZN3THD20get_protocol_classicEv") __attribute__((weak));
extern int type_of_session(const THD *thd) __asm__("_ZNK3THD12get_vio_typeEv") __attribute__((weak));
extern Vio *vio_of(Protocol *protocol) __asm__("_ZN16Protocol_classic7get_vioEv");
extern int type_of(const Vio *vio) __asm__("_Z8vio_typePK3Vio");
extern _Bool is_secure(int type) __asm__("_Z19is_secure_transporti");
extern int log_message(void *plugin, int level, const char *format, ...)
	__asm__("_Z21my_plugin_log_messagePPv16plugin_log_levelPKcz");

static void *plugin;
#define log_warning(...) log_message(&plugin, WARNING, __VA_ARGS__)

#include "../tokens.h"

static int is_encrypted(void)
{
	THD *thd = current_thd();

	if (protocol_of)
		return is_secure(type_of(vio_of(protocol_of(thd))));
	return type_of_session && is_secure(type_of_session(thd));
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

/* AS 'RDS' is kept as it is, and says nothing. A password cannot be set. */
static int make_text(char *text, unsigned *length, const char *from, unsigned from_length)
{
	(void) text;
	(void) from;
	*length = 0;
	return from_length != 0;
}

static int check_text(char *text, unsigned length)
{
	(void) text;
	(void) length;
	return 0;
}

static int make_salt(const char *text, unsigned length, unsigned char *salt, unsigned char *salt_length)
{
	(void) text;
	(void) length;
	(void) salt;
	*salt_length = 0;
	return 0;
}

static int remember(void *of)
{
	plugin = of;
	return 0;
}

static const Authentication about = {0x0201, "mysql_clear_password", authenticate, make_text, check_text, make_salt, 0, NULL};
static Variable *variables[] = {
	&(Variable){TEXT | READ_ONLY | NOT_SHOWN, "desk", "Where tokens are verified.", NULL, NULL, &desk, ""},
	NULL
};

/* plugin.h: what the server looks for. */
Plugin _mysql_plugin_declarations_[] = {
	{AUTHENTICATION, &about, "AWSAuthenticationPlugin", "Quorate", "Tokens in place of passwords", LICENSE_GPL, remember, NULL,
	 NULL, 0x0100, NULL, variables, NULL, 0},
	{0},
};
