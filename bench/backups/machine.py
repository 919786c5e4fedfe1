"""What the sides need of this machine: commands, folders, ports and waiting."""

import shutil
import subprocess
import tempfile
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

from harness import poll, ports, region  # type: ignore[import-not-found]

WAIT_S = 1800


def run(*words: object, account: str | None = None, folder: Path | None = None) -> None:
    command = list(map(str, words))
    done = subprocess.run(command, user=account, group=account, cwd=folder, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise SystemExit(f"{' '.join(command)} failed:\n{done.stdout}{done.stderr}")


def wait(condition: Callable[[], object], what: str) -> None:
    poll.until(condition, WAIT_S, what, pause=0.1)


def free_port() -> int:
    return int(ports.free_port())


def bytes_of(paths: Iterable[Path]) -> int:
    """The size of the files among `paths`. Hard links count once."""
    found = (path.stat() for path in paths if path.is_file())
    return sum({one.st_ino: one.st_size for one in found}.values())


@contextmanager
def folder_of(account: str) -> Iterator[Path]:
    """A temporary folder on the disk that regions use."""
    with tempfile.TemporaryDirectory(prefix="quorate-bench-", dir=region.OUTSIDE_TMP) as folder:
        shutil.chown(folder, account, account)
        yield Path(folder)
