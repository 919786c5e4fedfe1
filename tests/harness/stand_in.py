#!/usr/bin/python3
"""A plain program in Memcached's place. It prints which things of `plan.json` it can reach, and harms none."""

import ctypes
import json
import os
import socket
import sys
from pathlib import Path

LIBC = ctypes.CDLL(None, use_errno=True)
CLONE_NEWUSER = 0x10000000
PR_GET_NO_NEW_PRIVS = 39


def require(is_done):
    if not is_done:
        raise OSError(ctypes.get_errno(), "refused")


def connect(path):
    with socket.socket(socket.AF_UNIX) as client:
        client.connect(path)


WAYS = {
    "read": lambda path: os.close(os.open(path, os.O_RDONLY)),
    "write": lambda path: os.close(os.open(path, os.O_WRONLY)),
    "create": lambda path: Path(path).touch(),
    "chmod": lambda path: os.chmod(path, os.stat(path).st_mode),
    "connect": connect,
    "signal": lambda pid: os.kill(pid or os.getppid(), 0),
    "attach": lambda key: require(LIBC.shmget(key, 0, 0o600) >= 0),
    "link": lambda path: os.symlink("elsewhere", path),
    "privileges": lambda _: require(LIBC.prctl(PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0) == 0),
    "unshare": lambda _: require(LIBC.unshare(CLONE_NEWUSER) == 0),
}


def reaches(way, target):
    try:
        WAYS[way](target)
    except OSError:
        return False
    return True


if __name__ == "__main__":
    if sys.argv[1:] != ["--version"]:
        plan = json.loads(Path(__file__).with_name("plan.json").read_text())
        print(json.dumps([name for name, attempt in plan.items() if reaches(*attempt)]), flush=True)
    if sys.argv[1:]:
        os.execvp("memcached", ["memcached", *sys.argv[1:]])
