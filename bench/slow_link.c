/* Links between the processes of a region whose round trip takes ROUND_TRIP_US microseconds at least, over TLS.
 *
 * The side that connected gets each message that long after the kernel received it, so messages in flight do not wait for each
 * other. Clients run outside the region, and are not delayed. Neither is a program that reads sockets with read(), as MySQL does. */
#define _GNU_SOURCE
#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

/* The name of the Unix socket that replaces TLS on one host: this, and 64 hex digits. */
static const char NEAR[] = "\0quorate-";

int connect(int fd, const struct sockaddr *to, socklen_t length) {
    const int on = 1;
    if (to->sa_family == AF_UNIX && length == sizeof(sa_family_t) + sizeof(NEAR) - 1 + 64 &&
        memcmp(((const struct sockaddr_un *)to)->sun_path, NEAR, sizeof(NEAR) - 1) == 0) {
        errno = ECONNREFUSED;
        return -1;
    }
    if (to->sa_family == AF_INET && setsockopt(fd, SOL_SOCKET, SO_TIMESTAMPNS, &on, sizeof(on)) != 0)
        return -1;
    return syscall(SYS_connect, fd, to, length);
}

ssize_t recv(int fd, void *buffer, size_t length, int flags) {
    struct timespec until;
    _Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(until))];
    struct iovec bytes = {buffer, length};
    struct msghdr message = {.msg_iov = &bytes, .msg_iovlen = 1, .msg_control = control, .msg_controllen = sizeof(control)};
    ssize_t received = recvmsg(fd, &message, flags);
    struct cmsghdr *stamp = received > 0 ? CMSG_FIRSTHDR(&message) : NULL;
    if (stamp && stamp->cmsg_type == SCM_TIMESTAMPNS) {
        memcpy(&until, CMSG_DATA(stamp), sizeof(until));
        until.tv_nsec += ROUND_TRIP_US * 1000L;
        until.tv_sec += until.tv_nsec / 1000000000L;
        until.tv_nsec %= 1000000000L;
        while (clock_nanosleep(CLOCK_REALTIME, TIMER_ABSTIME, &until, 0) == EINTR)
            ;
    }
    return received;
}
