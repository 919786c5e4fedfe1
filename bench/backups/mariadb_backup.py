"""A plain MariaDB server with mariadb-backup, streamed through zstd, and mariadb-binlog for the log."""

import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from datetime import datetime
from pathlib import Path

from .machine import WAIT_S, bytes_of, folder_of, free_port, run, wait
from .servers import Mysql, Server

_ACCOUNT = "mysql"
# As an instance has them.
_SETTINGS = """[mariadbd]
bind_address = 127.0.0.1
character_set_server = utf8mb4
server_id = 1
log_bin = binlog
binlog_format = ROW
sync_binlog = 1
innodb_flush_log_at_trx_commit = 1
"""
_UNSYNCED = ("--skip-log-bin", "--innodb-flush-log-at-trx-commit=0")
_LOADING = (*_UNSYNCED, "--skip-innodb-doublewrite")


@contextmanager
def mariadb_backup(settings: str) -> Iterator["MariadbBackup"]:
    with folder_of(_ACCOUNT) as folder:
        side = MariadbBackup(folder)
        try:
            side.create(settings)
            yield side
        finally:
            side.kill("restored")
            side.kill("data")


class MariadbBackup:
    name = "mariadb-backup"

    def __init__(self, folder: Path) -> None:
        self.server = _on_free_port()
        self._folder = folder
        self._conf = f"--defaults-file={folder}/conf"
        self._running: dict[str, subprocess.Popen[bytes]] = {}

    def create(self, settings: str) -> None:
        (self._folder / "conf").write_text(_SETTINGS + settings)
        self._shell(
            f"mariadb-install-db {self._conf} --datadir={self._folder}/data"
            " --skip-test-db --auth-root-authentication-method=normal"
        )
        self._start("data", self.server, *_LOADING)
        replace(self.server, database="mysql").ask(f"create database {self.server.database}")

    def end_loading(self) -> None:
        self._running["data"].terminate()
        self._running["data"].wait(WAIT_S)
        self._start("data", self.server)

    def back_up(self) -> None:
        self._stream("first", "--extra-lsndir=first")

    def back_up_again(self) -> None:
        self._stream("second", "--incremental-basedir=first")

    def stored_bytes(self) -> int:
        return bytes_of(self._folder.glob("*.zst"))

    def wait_archived(self, moment: datetime) -> None:
        # The replay reads the server's own files.
        self.server.ask("flush binary logs")

    def restore(self, moment: datetime | None) -> Server:
        self._shell("mkdir restored && zstd -dc first.zst | mbstream -x -C restored")
        self._shell(f"mariadb-backup --no-defaults --prepare --target-dir={self._folder}/restored")
        restored = _on_free_port()
        # Quorate does not sync each replayed transaction either.
        self._start("restored", restored, *(_UNSYNCED if moment else ()))
        if moment:
            self._replay(moment)
        return restored

    def discard_restored(self) -> None:
        self.kill("restored")
        shutil.rmtree(self._folder / "restored")

    def kill(self, name: str) -> None:
        if process := self._running.pop(name, None):
            process.kill()
            process.wait()

    def _stream(self, name: str, option: str) -> None:
        tool = f"mariadb-backup {self._conf} --backup --stream=xbstream --user=root --socket={self._folder}/data.sock"
        # The other sides sync what they store, too.
        self._shell(f"{tool} --datadir={self._folder}/data {option} | zstd -1 > {name}.zst && sync {name}.zst")

    def _replay(self, moment: datetime) -> None:
        (noted,) = (self._folder / "restored").glob("*_binlog_info")
        first, position = noted.read_text().split()[:2]
        logs = " ".join(sorted(f"data/{log.name}" for log in self._folder.glob("data/binlog.0*") if log.name >= first))
        bounds = f"--start-position={position} --stop-datetime='{moment:%F %T}'"
        client = f"mariadb --no-defaults --binary-mode --user=root --socket={self._folder}/restored.sock"
        self._shell(f"TZ=UTC mariadb-binlog --no-defaults {bounds} {logs} | {client}")

    def _start(self, name: str, server: Server, *options: str) -> None:
        data, log = self._folder / name, self._folder / f"{name}.log"
        own = [f"--datadir={data}", f"--socket={data}.sock", f"--port={server.port}", f"--user={_ACCOUNT}"]
        with log.open("w") as output:
            process = subprocess.Popen(["/usr/sbin/mariadbd", self._conf, *own, *options], stdout=output, stderr=output)
        self._running[name] = process

        def is_ready() -> bool:
            if process.poll() is not None:
                raise SystemExit(f"MariaDB ended:\n{log.read_text()}")
            return "ready for connections" in log.read_text()

        wait(is_ready, "MariaDB is ready")

    def _shell(self, line: str) -> None:
        run("bash", "-o", "pipefail", "-c", line, account=_ACCOUNT, folder=self._folder)


def _on_free_port() -> Server:
    return Mysql("127.0.0.1", free_port(), "root", "", "shop")
