/*
 * What the plugins of MySQL and MariaDB for tokens do alike: they ask the node of their server whether a token holds. It answers on
 * loopback like a directory that knows nothing but simple binds (`logins`). Where it does not answer nobody comes in.
 *
 * Who includes this has said before what `log_warning` is.
 */
#include <arpa/inet.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

/* A token has less than two thousand bytes; a name 128 characters of four. */
enum { TOKEN_MAX = 16384, NAME_MAX_BYTES = 512, ANSWER_MAX = 1024 };
enum { WAIT_SECONDS = 10 };

/* Where to ask, and as which member: `PORT MEMBER`. */
static char *desk;

/* An element of BER whose length takes two bytes. */
static char *begin(char *at, char tag, size_t length)
{
	const char head[] = {tag, (char) 0x82, (char) (length >> 8), (char) length};

	memcpy(at, head, sizeof(head));
	return at + sizeof(head);
}

static char *put(char *at, const char *bytes, size_t length)
{
	memcpy(at, bytes, length);
	return at + length;
}

static size_t write_question(char *to, const char *name, size_t name_length, const char *token, size_t token_length)
{
	size_t bind = 3 + 4 + name_length + 4 + token_length;
	char *at = begin(to, 0x30, 3 + 4 + bind);

	at = put(at, "\x02\x01\x01", 3);
	at = put(begin(at, 0x60, bind), "\x02\x01\x03", 3);
	at = put(begin(at, 0x04, name_length), name, name_length);
	at = put(begin(at, (char) 0x80, token_length), token, token_length);
	return (size_t) (at - to);
}

/* The content of the element at `at`, whose length goes to `length`; none when it is cut short. */
static const unsigned char *content(const unsigned char *at, const unsigned char *end, size_t *length)
{
	size_t digits;

	if (end - at < 2)
		return NULL;
	*length = at[1] & 0x7f;
	digits = at[1] & 0x80 ? *length : 0;
	at += 2;
	if (digits > 4 || (size_t) (end - at) < digits)
		return NULL;
	for (*length = digits ? 0 : *length; digits > 0; digits--)
		*length = *length << 8 | *at++;
	return (size_t) (end - at) < *length ? NULL : at;
}

/* Whether the answer lets the user in; else `why` gets the reason. */
static int is_good(const unsigned char *answer, const unsigned char *end, char *why, size_t why_max)
{
	size_t length;
	const unsigned char *at = content(answer, end, &length);
	const unsigned char *code;

	/* Past the message's number, into the result: a code, an empty name, the reason. */
	if (!at || !(at = content(at, end, &length)) || !(at = content(at + length, end, &length)) ||
		!(code = content(at, end, &length)) || length != 1)
		return 0;
	if (*code == 0)
		return 1;
	if ((at = content(code + length, end, &length)) && (at = content(at + length, end, &length)))
		snprintf(why, why_max, "%.*s", (int) length, (const char *) at);
	return 0;
}

/* Sends a question, and reads until the node has nothing more to say. */
static size_t ask(unsigned short port, const char *question, size_t length, unsigned char *answer)
{
	struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
	struct timeval wait = {.tv_sec = WAIT_SECONDS};
	int link = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	size_t received = 0;
	ssize_t some;

	if (link < 0)
		return 0;
	setsockopt(link, SOL_SOCKET, SO_RCVTIMEO, &wait, sizeof(wait));
	setsockopt(link, SOL_SOCKET, SO_SNDTIMEO, &wait, sizeof(wait));
	if (connect(link, (struct sockaddr *) &to, sizeof(to)) == 0 &&
		send(link, question, length, MSG_NOSIGNAL) == (ssize_t) length && shutdown(link, SHUT_WR) == 0)
		while (received < ANSWER_MAX && (some = recv(link, answer + received, ANSWER_MAX - received, 0)) > 0)
			received += (size_t) some;
	close(link);
	return received;
}

static int is_held(const char *user, const char *token, size_t token_length)
{
	char member[128], name[NAME_MAX_BYTES + 2 * sizeof(member)], why[256] = "its node does not answer";
	char question[sizeof(name) + TOKEN_MAX + 64];
	unsigned char answer[ANSWER_MAX];
	unsigned short port;
	size_t length;
	int good;

	if (!desk || sscanf(desk, "%hu %127s", &port, member) != 2)
		return 0;
	length = (size_t) snprintf(name, sizeof(name), "uid=%s,ou=%s", user, member);
	length = write_question(question, name, length, token, token_length);
	length = ask(port, question, length, answer);
	explicit_bzero(question, sizeof(question));
	good = is_good(answer, answer + length, why, sizeof(why));
	if (!good)
		log_warning("Access denied for user '%s' with a token: %s", user, why);
	return good;
}

/* Lets a user in whose client sent a token that holds, as it is: the packet ends with a zero byte. */
static int is_welcome(const char *user, unsigned user_length, const unsigned char *packet, int length)
{
	char name[NAME_MAX_BYTES + 1];

	if (length < 2 || length > TOKEN_MAX || packet[length - 1] || user_length > NAME_MAX_BYTES)
		return 0;
	snprintf(name, sizeof(name), "%.*s", (int) user_length, user);
	return is_held(name, (const char *) packet, (size_t) length - 1);
}
