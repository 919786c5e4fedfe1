"""A disk whose durable writes take their time, for regions that are measured: those of cloud hosts take half a millisecond and more.

The library of `slow_sync.c` waits in each process of a region. They find it through an `ld.so.preload` in a copy of `/etc` that
only they see, since engines and mounts are started with an environment of their own. `slow_link.c` delays their links likewise.
"""

import os
import shlex
import shutil
import subprocess
import tempfile
from contextlib import contextmanager
from pathlib import Path

SOURCE = Path(__file__).with_name("slow_sync.c")


@contextmanager
def slow_disk(sync_us, round_trip_us=0):
    """Words to put before a command, so that each sync of it and its children takes so many microseconds at least."""
    if sync_us == 0 and round_trip_us == 0:
        yield []
        return
    if os.getuid() != 0:
        raise SystemExit("--sync-us needs root: it gives the region a view of /etc of its own")
    folder = Path(tempfile.mkdtemp(prefix="quorate-bench-", dir="/tmp"))
    try:
        # Engines run as another account.
        folder.chmod(0o755)
        view = folder / "etc"
        subprocess.run(["cp", "-a", "/etc", view], check=True)
        # Confined engines see /etc, but not this folder.
        library = view / "slow_sync.so"
        compiler = ["cc", "-O2", "-shared", "-fPIC", f"-DSYNC_US={sync_us}", "-o", library, SOURCE]
        if round_trip_us:
            compiler += [f"-DROUND_TRIP_US={round_trip_us}", SOURCE.with_name("slow_link.c")]
        subprocess.run(compiler, check=True)
        (view / "ld.so.preload").write_text(f"/etc/{library.name}\n")
        script = f'mount --bind {shlex.quote(str(view))} /etc && exec "$@"'
        yield ["unshare", "--mount", "sh", "-c", script, "sh"]
    finally:
        shutil.rmtree(folder)
