/*
 * What a subscription of the master user's may connect to, before PostgreSQL 16 looks to that itself.
 *
 * A subscription connects as the account that servers run as. Over a Unix socket that account is the administrator of every
 * server of the host, and the certificates that followers show lie among its files. So it has to go over TCP, with a password,
 * and may name no file but that of an authority.
 */
#if PG_MAJOR < 16
static const char *const CONNECTION_WORDS[] = {
	"application_name", "connect_timeout", "dbname", "host", "hostaddr", "keepalives", "keepalives_count", "keepalives_idle",
	"keepalives_interval", "password", "port", "sslmode", "sslrootcert", "tcp_user_timeout", "user",
};

static void refuse_connection(const char *why)
{
	errstart(ERROR, NULL);
	errcode(STATE('4', '2', '5', '0', '1'));
	errmsg("this connection string is not allowed: %s", why);
	errhint("Use 'host=... port=... dbname=... user=... password=...'.");
	errfinish(__FILE__, __LINE__, __func__);
}

static bool is_blank(char c)
{
	return c == ' ' || (c >= '\t' && c <= '\r');
}

/* Reads the next word and its value, as libpq does (conninfo_parse): false at the end. */
static bool next_setting(const char **at, char *word, char *value, size_t room)
{
	const char *from = *at;
	size_t length = 0;
	bool quoted;

	while (is_blank(*from))
		from++;
	if (*from == '\0')
		return false;
	while (*from && *from != '=' && !is_blank(*from) && length < room - 1)
		word[length++] = *from++;
	word[length] = '\0';
	while (is_blank(*from))
		from++;
	if (*from != '=')
		refuse_connection("it is not a list of settings");
	from++;
	while (is_blank(*from))
		from++;
	quoted = *from == '\'';
	from += quoted;
	for (length = 0; *from && (quoted ? *from != '\'' : !is_blank(*from)) && length < room - 1; from++)
	{
		if (*from == '\\' && from[1])
			from++;
		value[length++] = *from;
	}
	value[length] = '\0';
	if (length == room - 1)
		refuse_connection("it is too long");
	*at = from + (quoted && *from == '\'');
	return true;
}

static void require_password(const char *connection)
{
	char word[1024], value[1024];
	bool has_host = false, has_password = false;

	while (next_setting(&connection, word, value, sizeof(word)))
	{
		bool known = false;

		for (size_t i = 0; i < sizeof(CONNECTION_WORDS) / sizeof(CONNECTION_WORDS[0]); i++)
			known = known || strcmp(CONNECTION_WORDS[i], word) == 0;
		if (!known)
			refuse_connection(psprintf("it must not set %s", word));
		if (strcmp(word, "host") == 0 && (strpbrk(value, "/@,") || !*value))
			refuse_connection("host must name one server");
		has_host = has_host || strcmp(word, "host") == 0;
		has_password = has_password || (strcmp(word, "password") == 0 && *value);
	}
	if (!has_host || !has_password)
		refuse_connection("it must name a host and a password");
}
#endif
