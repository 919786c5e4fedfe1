/*
 * Preloaded into MariaDB. Makes its semi-synchronous replication keep three promises that it does not make.
 *
 * A writer: KILL, by which clients also cancel what takes too long, ends a commit's wait for the standby. The client, and others
 * whose commits were logged with it, are then told of a success that this server alone knows of. MariaDB counts such commits.
 * From one on, nobody is answered until the standby has answered for a commit that waited after it: commits wait in the order of
 * the log, so the standby has all of them then. The node makes such a commit where no client does. Exempt are the node itself,
 * which comes by a Unix socket, and followers, who could answer nothing otherwise.
 *
 * A standby: it answers for a transaction that it has written to a file and that its disk may not have. Here what was written is
 * synced before the answer. MariaDB could do so only after each event of a transaction.
 *
 * Both: only the standby's answers count (`outsiders.h`).
 *
 * It also syncs db.opt, which has a database's collation. MariaDB leaves that to the kernel.
 *
 * All that is used of the server is looked up by name. One without these names goes without this module (`semi_sync_preload_modules.rs`).
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/types.h>
#include <time.h>
#include <unistd.h>

#include "../io_timing.h"
#include "../outsiders.h"

/* Milliseconds: `FOREVER_MS` in `semi_sync.rs`. A writer with another limit only listens to its standby. */
#define FOREVER 315360000000ul
/* my_command.h */
#define COM_BINLOG_DUMP 18
#define COM_DAEMON 29
#define COM_SLAVE_IO 252
#define UNSYNCED_MAX 8
#define ACK_POLL_MS 250
/* `rpl_semi_sync_slave_kill_conn_timeout` in `base_settings.rs`, and the time that it is cut to. */
#define KILL_TIMEOUT_MS 1000
#define SHORT_KILL_TIMEOUT_MS 100

typedef void THD;

/* The server's own. */
static const volatile char *waits, *answers;
static const volatile unsigned long *limit, *alone, *answered;
static THD *(*current_thd)(void);
static int (*current_command)(THD *thd);
static const char *(*user_name)(THD *thd);
static const volatile unsigned *net_timeout_s;
static int is_complete;

static ssize_t (*next_write)(int file, const void *from, size_t bytes);
static ssize_t (*next_send)(int file, const void *from, size_t bytes, int flags);
static int (*next_close)(int file);

/* How many commits were not waited for to the end and are at the standby all the same. */
static atomic_ulong settled;

/* Files that this thread has written since it last sent something. */
static __thread int unsynced[UNSYNCED_MAX];
static __thread int unsynced_count;

static void find_next(void)
{
	next_write = dlsym(RTLD_NEXT, "write");
	next_send = dlsym(RTLD_NEXT, "send");
	next_close = dlsym(RTLD_NEXT, "close");
}

__attribute__((constructor)) static void find(void)
{
	find_next();
	waits = dlsym(RTLD_DEFAULT, "rpl_semi_sync_master_enabled");
	limit = dlsym(RTLD_DEFAULT, "rpl_semi_sync_master_timeout");
	alone = dlsym(RTLD_DEFAULT, "rpl_semi_sync_master_no_transactions");
	answered = dlsym(RTLD_DEFAULT, "rpl_semi_sync_master_yes_transactions");
	answers = dlsym(RTLD_DEFAULT, "global_rpl_semi_sync_slave_enabled");
	current_thd = dlsym(RTLD_DEFAULT, "_current_thd");
	current_command = dlsym(RTLD_DEFAULT, "thd_current_command");
	user_name = dlsym(RTLD_DEFAULT, "thd_user_name");
	net_timeout_s = dlsym(RTLD_DEFAULT, "slave_net_timeout");
	is_complete = waits && limit && alone && answered && answers && current_thd && current_command && user_name;
}

/* Only followers' sockets are noted, and the thread that sends a follower the log reads nothing from it. */
static int may_read_acknowledgements(void)
{
	return 1;
}

/*
 * An ending dump thread waits for the ACK receiver, but does not wake it from its poll. After a cut link no packet does either.
 * The standby's next connection then waits for that thread for ever, and can block clients' logins.
 *
 * A standby's stopped receiver logs in to its primary once more, to end the dump thread there. A promotion waits for that, and
 * the shortest timeout that MariaDB can be given for a silent primary is a second.
 */
static int poll_timeout(int requested)
{
	THD *thd = is_complete && (requested < 0 || requested == KILL_TIMEOUT_MS) ? current_thd() : NULL;
	if (thd == NULL)
		return requested;
	if (requested < 0)
		return current_command(thd) == COM_DAEMON ? ACK_POLL_MS : requested;
	/* A receiver's other polls have `slave_net_timeout`. */
	int is_last_login = current_command(thd) == COM_SLAVE_IO && net_timeout_s && *net_timeout_s * 1000ul != KILL_TIMEOUT_MS;
	return is_last_login ? SHORT_KILL_TIMEOUT_MS : requested;
}

static void note_follower(int file)
{
	THD *thd = current_thd();
	if (thd != NULL && current_command(thd) == COM_BINLOG_DUMP)
		note_user(file, user_name(thd));
}

static int is_socket(int file)
{
	struct stat stat;
	return fstat(file, &stat) == 0 && S_ISSOCK(stat.st_mode);
}

static int is_exempt(int file)
{
	struct sockaddr_storage own;
	socklen_t length = sizeof own;
	if (getsockname(file, (struct sockaddr *)&own, &length) != 0 || own.ss_family == AF_UNIX)
		return 1;
	THD *thd = current_thd();
	return thd == NULL || current_command(thd) == COM_BINLOG_DUMP;
}

static int is_waiting(void)
{
	return *waits && *limit >= FOREVER;
}

/* Whether the standby has all commits that were not waited for to the end. */
static int is_settled(void)
{
	static pthread_mutex_t one_at_a_time = PTHREAD_MUTEX_INITIALIZER;
	static unsigned long noted, answered_then;
	if (pthread_mutex_trylock(&one_at_a_time) == 0)
	{
		unsigned long now = *alone;
		atomic_thread_fence(memory_order_seq_cst);
		if (noted != now)
		{
			noted = now;
			answered_then = *answered;
		}
		else if (*answered != answered_then)
			atomic_store(&settled, noted);
		pthread_mutex_unlock(&one_at_a_time);
	}
	return *alone == atomic_load(&settled);
}

static void settle(int file)
{
	const struct timespec pause = {0, 1000000};
	if (!is_waiting() || is_settled() || !is_socket(file) || is_exempt(file))
		return;
	while (is_waiting() && !is_settled())
		nanosleep(&pause, NULL);
}

static int sync_written(void)
{
	int failed = 0;
	while (unsynced_count > 0)
		/* What another thread has closed, or cannot be synced, is no log of this one's. */
		if (fdatasync(unsynced[--unsynced_count]) != 0 && errno != EBADF && errno != EINVAL)
			failed = -1;
	return failed;
}

/* Before bytes go to a file or to somebody. False when they must not: the disk does not have what they answer for. */
static int may_go(int file)
{
	if (!is_complete)
		return 1;
	note_follower(file);
	if (*alone != atomic_load(&settled))
		settle(file);
	if (!*answers)
		return 1;
	if (is_socket(file))
		return sync_written() == 0;
	for (int known = 0; known < unsynced_count; known++)
		if (unsynced[known] == file)
			return 1;
	if (unsynced_count == UNSYNCED_MAX && sync_written() != 0)
		return 0;
	unsynced[unsynced_count++] = file;
	return 1;
}

static int is_database_options(int file, const void *from, size_t bytes)
{
	static const char first[] = "default-character-set=";
	return bytes >= sizeof first && memcmp(from, first, sizeof first - 1) == 0 && !is_socket(file);
}

ssize_t write(int file, const void *from, size_t bytes)
{
	if (!next_write)
		find_next();
	/* The failed call has left its reason in errno. */
	ssize_t written = may_go(file) ? next_write(file, from, bytes) : -1;
	return written > 0 && is_database_options(file, from, bytes) && fsync(file) != 0 ? -1 : written;
}

ssize_t send(int file, const void *from, size_t bytes, int flags)
{
	if (!next_send)
		find_next();
	return may_go(file) ? next_send(file, from, bytes, flags) : -1;
}

/* A log that is full is closed before what is in it was answered for. */
int close(int file)
{
	if (!next_close)
		find_next();
	note_outsider(file, 0);
	for (int known = 0; known < unsynced_count; known++)
		if (unsynced[known] == file)
		{
			int failed = sync_written();
			int closed = next_close(file);
			return failed ? failed : closed;
		}
	return next_close(file);
}
