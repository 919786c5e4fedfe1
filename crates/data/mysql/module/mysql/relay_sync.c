/*
 * Preloaded into MySQL. A standby answers for a transaction that it has written to its relay log and that its disk may not have.
 * Here what was written is synced before the answer. MySQL could do so only after each event of a transaction.
 *
 * The thread that receives writes the relay log and answers its source: it syncs before it says anything to anybody. Threads that
 * write no relay log are let through.
 *
 * On a writer, only the standby's answers count (`outsiders.h`). Appliers avoid spatial indexes (`spatial_lookups.h`).
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/types.h>
#include <unistd.h>

#include "../io_timing.h"
#include "../outsiders.h"
#include "spatial_lookups.h"

/* `relay_log` of the server's configuration. */
#define RELAY_LOG "/relay."
#define FILES_MAX 65536

enum kind
{
	UNKNOWN,
	OTHER,
	RELAY
};

static ssize_t (*next_write)(int file, const void *from, size_t bytes);
static ssize_t (*next_send)(int file, const void *from, size_t bytes, int flags);
static int (*next_close)(int file);

/* The server's own, by the names in `semi_sync_preload_modules.rs`. */
static void *(*current_session)(void);
static char (*get_rights)(void *session, void **rights);
static char (*get_option)(void *rights, const char *name, void *value);

/* What each open file is. */
static _Atomic unsigned char kinds[FILES_MAX];
/* A disk that could not keep something once may have forgotten it when it is asked again. */
static atomic_int has_failed;
/* The relay log that this thread has written since it last said something. */
static __thread int unsynced = -1;

__attribute__((constructor)) static void find_next(void)
{
	next_write = dlsym(RTLD_NEXT, "write");
	next_send = dlsym(RTLD_NEXT, "send");
	next_close = dlsym(RTLD_NEXT, "close");
	get_rights = dlsym(RTLD_DEFAULT, "_Z24thd_get_security_contextP3THDPP16Security_context");
	get_option = dlsym(RTLD_DEFAULT, "_Z27security_context_get_optionP16Security_contextPKcPv");
	current_session = dlsym(RTLD_DEFAULT, "_Z19thd_get_current_thdv");
}

/* All clients' sockets are noted, as the server does not tell which are followers. Their own threads have sessions. */
static int may_read_acknowledgements(void)
{
	return current_session() == NULL;
}

/* MySQL's ACK receiver has a timeout of its own. */
static int poll_timeout(int requested)
{
	return requested;
}

static void note_session(int file)
{
	struct
	{
		const char *text;
		size_t length;
	} user;
	void *rights, *session = current_session ? current_session() : NULL;
	if (session != NULL && !get_rights(session, &rights) && !get_option(rights, "priv_user", &user))
		note_user(file, user.text);
}

static enum kind look(int file)
{
	char link[32], path[4096];
	snprintf(link, sizeof link, "/proc/self/fd/%d", file);
	ssize_t length = readlink(link, path, sizeof path - 1);
	if (length < 0)
		return OTHER;
	path[length] = 0;
	const char *name = strrchr(path, '/');
	size_t prefix = strlen(RELAY_LOG);
	int is_relay = name && strncmp(name, RELAY_LOG, prefix) == 0 && name[prefix] >= '0' && name[prefix] <= '9';
	return is_relay ? RELAY : OTHER;
}

static int is_relay(int file)
{
	if (file < 0 || file >= FILES_MAX)
		return 0;
	enum kind kind = atomic_load(&kinds[file]);
	if (kind == UNKNOWN)
	{
		int before = errno;
		kind = look(file);
		atomic_store(&kinds[file], kind);
		errno = before;
	}
	return kind == RELAY;
}

/* False when the disk does not have what was written. A log that another thread has closed was synced then. */
static int sync_file(int file)
{
	if (atomic_load(&has_failed) || (fdatasync(file) != 0 && errno != EBADF && errno != EINVAL))
	{
		atomic_store(&has_failed, 1);
		errno = EIO;
		return 0;
	}
	return 1;
}

/* False when the disk does not have what this thread has written. */
static int sync_written(void)
{
	if (unsynced >= 0 && !sync_file(unsynced))
		return 0;
	unsynced = -1;
	return 1;
}

ssize_t write(int file, const void *from, size_t bytes)
{
	if (!next_write)
		find_next();
	note_session(file);
	int relay = is_relay(file);
	if (unsynced != (relay ? file : -1) && !sync_written())
		return -1;
	if (relay)
		unsynced = file;
	return next_write(file, from, bytes);
}

ssize_t send(int file, const void *from, size_t bytes, int flags)
{
	if (!next_send)
		find_next();
	note_session(file);
	return sync_written() ? next_send(file, from, bytes, flags) : -1;
}

/* A log is closed before what is in it was answered for: when it is full, and by another thread at FLUSH RELAY LOGS. */
int close(int file)
{
	if (!next_close)
		find_next();
	note_outsider(file, 0);
	int synced = file < 0 || file >= FILES_MAX || atomic_load(&kinds[file]) != RELAY || sync_file(file);
	if (unsynced == file)
		unsynced = -1;
	if (file >= 0 && file < FILES_MAX)
		atomic_store(&kinds[file], UNKNOWN);
	int closed = next_close(file);
	return synced ? closed : -1;
}
