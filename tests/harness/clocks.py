"""A wrong clock for one installation. libfaketime would do it, but Redis hangs under it, and nodes ask Redis for its version."""

import subprocess

SOURCE = """
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *now) {
    long failed = syscall(SYS_clock_gettime, clock, now);
    if (!failed && clock == CLOCK_REALTIME) now->tv_sec += AHEAD_S;
    return failed;
}
"""


def clock_ahead(folder, seconds):
    """Words to put before a command."""
    library = folder / "clock.so"
    command = ["cc", "-shared", "-fPIC", f"-DAHEAD_S={seconds}", "-o", library, "-xc", "-"]
    subprocess.run(command, input=SOURCE, text=True, check=True)
    return ["env", f"LD_PRELOAD={library}"]
