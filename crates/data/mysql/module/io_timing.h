/*
 * Times a server's synchronous reads, writes and syncs. The server itself does so only with the Performance Schema.
 * The totals go into the file that QUORATE_IO_TOTALS names, at most once a second (`server_statistics.rs` reads them).
 */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define IO_SECOND_NS 1000000000ull

enum { IO_READS, IO_READ_NS, IO_WRITES, IO_WRITE_NS, IO_TOTALS };

static _Atomic uint64_t io_totals[IO_TOTALS], io_saved_s;
static const char *io_file;

__attribute__((constructor)) static void find_io_file(void)
{
	io_file = getenv("QUORATE_IO_TOTALS");
}

static uint64_t io_now_ns(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return now.tv_sec * IO_SECOND_NS + now.tv_nsec;
}

/* Raw system calls, because this module wraps write and close. On a full disk the metric has a gap. */
static void save_io_totals(void)
{
	uint64_t copy[IO_TOTALS];
	long file = syscall(SYS_openat, AT_FDCWD, io_file, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);

	if (file < 0)
		return;
	for (int at = 0; at < IO_TOTALS; at++)
		copy[at] = io_totals[at];
	syscall(SYS_write, file, copy, sizeof copy);
	syscall(SYS_close, file);
}

static void count_io(int kind, int operations, uint64_t began_ns)
{
	int error = errno;
	uint64_t now_ns = io_now_ns(), now_s = now_ns / IO_SECOND_NS;

	io_totals[kind] += operations;
	io_totals[kind + 1] += now_ns - began_ns;
	if (io_file && io_saved_s < now_s && atomic_exchange(&io_saved_s, now_s) < now_s)
		save_io_totals();
	errno = error;
}

#define TIMED(type, name, kind, operations, parameters, arguments) \
	type name parameters \
	{ \
		static type(*_Atomic next) parameters; \
		if (!next) \
			next = dlsym(RTLD_NEXT, #name); \
		uint64_t began_ns = io_now_ns(); \
		type result = next arguments; \
		count_io(kind, operations, began_ns); \
		return result; \
	}

TIMED(ssize_t, pread, IO_READS, 1, (int file, void *to, size_t bytes, off_t at), (file, to, bytes, at))
TIMED(ssize_t, pread64, IO_READS, 1, (int file, void *to, size_t bytes, off64_t at), (file, to, bytes, at))
TIMED(ssize_t, pwrite, IO_WRITES, 1, (int file, const void *from, size_t bytes, off_t at), (file, from, bytes, at))
TIMED(ssize_t, pwrite64, IO_WRITES, 1, (int file, const void *from, size_t bytes, off64_t at), (file, from, bytes, at))
/* A sync's time belongs to the writes before it. */
TIMED(int, fsync, IO_WRITES, 0, (int file), (file))
TIMED(int, fdatasync, IO_WRITES, 0, (int file), (file))
