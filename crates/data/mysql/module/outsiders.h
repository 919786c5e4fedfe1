/*
 * Only the standby may acknowledge a commit. The engines take the word of any follower that has semi-synchronous replication
 * switched on, such as a user's replica outside, and a failover would then lose what only that one has.
 *
 * One thread of a server polls all followers' sockets for acknowledgements. Here it never sees those of outsiders: they are read
 * and thrown away. An outsider sends nothing else, and waits for no answer to them.
 */
#include <poll.h>
#include <string.h>

/* `USER_PREFIX` in `semi_sync.rs`. */
#define STANDBY_USER "rdsstandby_"
/* Linux's default for the most files that a process can open. */
#define SOCKETS_MAX (1 << 20)

static _Atomic unsigned char outsiders[SOCKETS_MAX];
static int (*next_poll)(struct pollfd *files, nfds_t count, int timeout);

/* Whether this thread could be the one that reads acknowledgements. */
static int may_read_acknowledgements(void);

/* The timeout that this thread's poll gets, in milliseconds. */
static int poll_timeout(int requested);

static void note_outsider(int file, int is_outsider)
{
	if (file >= 0 && file < SOCKETS_MAX && outsiders[file] != is_outsider)
		outsiders[file] = is_outsider;
}

/* Notes the account of the session that sends on a socket. */
static void note_user(int file, const char *user)
{
	note_outsider(file, user == NULL || strncmp(user, STANDBY_USER, strlen(STANDBY_USER)) != 0);
}

/* False when the connection has ended: the server is to see that. */
static int throw_away(int file)
{
	char bytes[4096];
	ssize_t read;
	while ((read = recv(file, bytes, sizeof bytes, MSG_DONTWAIT)) > 0 || (read < 0 && errno == EINTR))
		;
	return read < 0 && errno == EAGAIN;
}

int poll(struct pollfd *files, nfds_t count, int timeout)
{
	if (!next_poll)
		next_poll = dlsym(RTLD_NEXT, "poll");
	int ready = next_poll(files, count, poll_timeout(timeout));
	for (nfds_t at = 0; ready > 0 && at < count; at++)
	{
		int file = files[at].fd;
		int is_outsider = file >= 0 && file < SOCKETS_MAX && outsiders[file];
		if (is_outsider && (files[at].revents & POLLIN) && may_read_acknowledgements() && throw_away(file))
		{
			files[at].revents = 0;
			ready--;
		}
	}
	return ready;
}
