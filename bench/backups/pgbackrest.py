"""A plain PostgreSQL server with pgBackRest, in one process."""

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime
from pathlib import Path

from .machine import WAIT_S, bytes_of, folder_of, free_port, run, wait
from .servers import Postgres, Server

_ACCOUNT = "postgres"
# With these, a table that is filled in the transaction that makes it needs no log.
_LOADING = "-c wal_level=minimal -c max_wal_senders=0 -c archive_mode=off"


@contextmanager
def pgbackrest(settings: str) -> Iterator["PgBackRest"]:
    with folder_of(_ACCOUNT) as folder:
        side = PgBackRest(folder)
        try:
            side.create(settings)
            yield side
        finally:
            side.stop("restored", "immediate")
            side.stop("data", "immediate")


class PgBackRest:
    name = "pgBackRest"

    def __init__(self, folder: Path) -> None:
        self.server = _on_free_port()
        self._folder = folder
        self._programs = max(Path("/usr/lib/postgresql").glob("*/bin"))
        self._tool = ["pgbackrest", f"--config={folder}/conf", "--stanza=bench"]

    def create(self, settings: str) -> None:
        folder = self._folder
        self._run(self._programs / "initdb", "--data-checksums", "--encoding=UTF8", "--locale=C", "-D", "data")
        with (folder / "data/postgresql.conf").open("a") as conf:
            conf.write(
                f"{settings}listen_addresses = '127.0.0.1'\nunix_socket_directories = '{folder}'\n"
                f"archive_mode = on\narchive_command = '{' '.join(self._tool)} archive-push %p'\n"
            )
        (folder / "conf").write_text(
            f"[global]\nrepo1-path={folder}/repo\nlock-path={folder}\nspool-path={folder}\nlog-level-file=off\n"
            "compress-type=zst\ncompress-level=1\nprocess-max=1\nstart-fast=y\n"
            f"[bench]\npg1-path={folder}/data\npg1-port={self.server.port}\npg1-socket-path={folder}\n"
        )
        self._start("data", self.server, _LOADING)

    def end_loading(self) -> None:
        self._run(*self._tool, "stanza-create")
        self.stop("data", "fast")
        self._start("data", self.server)

    def back_up(self) -> None:
        self._run(*self._tool, "--type=full", "backup")

    def back_up_again(self) -> None:
        self._run(*self._tool, "--type=incr", "backup")

    def stored_bytes(self) -> int:
        return bytes_of((self._folder / "repo/backup").rglob("*"))

    def wait_archived(self, moment: datetime) -> None:
        # This switches to the next file of the log, and waits until the last one is archived.
        self._run(*self._tool, "check")

    def restore(self, moment: datetime | None) -> Server:
        target = ["--type=time", f"--target={moment}"] if moment else ["--type=immediate"]
        aside = [f"--pg1-path={self._folder}/restored", "--archive-mode=off", "--target-action=promote"]
        self._run(*self._tool, *aside, *target, "restore")
        restored = _on_free_port()
        self._start("restored", restored)
        wait(lambda: not restored.number("select pg_is_in_recovery()"), "the server takes writes")
        return restored

    def discard_restored(self) -> None:
        self.stop("restored", "immediate")
        shutil.rmtree(self._folder / "restored")

    def stop(self, name: str, mode: str) -> None:
        if (self._folder / name / "postmaster.pid").exists():
            self._run(self._programs / "pg_ctl", "-D", name, "-t", WAIT_S, "-m", mode, "stop")

    def _start(self, name: str, server: Server, options: str = "") -> None:
        options = f"-p {server.port} {options}"
        self._run(self._programs / "pg_ctl", "-D", name, "-l", f"{name}.log", "-t", WAIT_S, "-o", options, "start")

    def _run(self, *words: object) -> None:
        run(*words, account=_ACCOUNT, folder=self._folder)


def _on_free_port() -> Server:
    return Postgres("127.0.0.1", free_port(), _ACCOUNT, "", "postgres")
