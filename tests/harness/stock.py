"""A MySQL or MariaDB server as an administrator runs it, without Quorate."""

import getpass
import shutil
import subprocess
import tempfile
from contextlib import contextmanager
from pathlib import Path

import pymysql

from . import ports, roots
from .aws import PASSWORD
from .mysql import MysqlDatabase
from .poll import until
from .region import TMP, _die_with_the_tests

USER = "outside"
START_S = 90


def program(engine, name):
    """The words that run a program of the engine: MariaDB's is the host's, MySQL's lies in a root."""
    if engine == "mariadb":
        return [shutil.which(name, path="/usr/bin:/usr/sbin"), "--no-defaults"]
    root = roots.made("sid")
    (loader,) = root.glob("usr/lib/*-linux-gnu/ld-linux*")
    found = shutil.which(name, path=f"{root}/usr/bin:{root}/usr/sbin")
    return [loader, "--library-path", f"{loader.parent}:{root}/usr/lib/mysql/private", found, "--no-defaults"]


def login(database):
    """Options and environment with which the engines' clients reach a database."""
    given = database.parameters
    return [f"--{name}={given[name]}" for name in ("host", "port", "user")], {"MYSQL_PWD": given["password"]}


class StockServer(MysqlDatabase):
    """Started on entry with the database `shop`; killed and removed on exit."""

    def __init__(self, engine, *options):
        self.engine, self.identifier = engine, f"stock {engine}"
        self.folder = Path(tempfile.mkdtemp(prefix="quorate-stock-", dir=TMP))
        self.host, self.port = "127.0.0.1", ports.free_port()
        self.parameters = {"host": self.host, "port": self.port, "user": USER, "password": PASSWORD, "database": "shop"}
        self.place = [f"--datadir={self.folder}/data", f"--user={getpass.getuser()}"]
        if engine == "mysql":
            self.place += [f"--basedir={roots.made('sid')}/usr", "--secure-file-priv=", "--performance-schema=OFF"]
            self.parameters["ssl"] = {"check_hostname": False}
        self.options = [f"--port={self.port}", f"--server-id={self.port}", f"--bind-address={self.host}", *options]
        self.options += [f"--socket={self.folder}/socket", "--log-bin=binlog", "--sync-binlog=1", "--loose-mysqlx=OFF"]
        self.process = None

    def __enter__(self):
        if self.engine == "mysql":
            install = [*program("mysql", "mysqld"), "--initialize-insecure"]
        else:
            install = [*program("mariadb", "mariadb-install-db"), "--skip-test-db"]
        subprocess.run([*install, *self.place], check=True, capture_output=True)
        (self.folder / "first.sql").write_text(
            f"set sql_log_bin = 0;\ncreate user if not exists {USER} identified by '{PASSWORD}';\n"
            f"grant all on *.* to {USER} with grant option;\ncreate database if not exists shop charset utf8mb4;\n"
        )
        self.start()
        return self

    def __exit__(self, *_):
        self.kill()
        shutil.rmtree(self.folder)

    def start(self):
        command = [*program(self.engine, "mysqld"), *self.place, *self.options, f"--init-file={self.folder}/first.sql"]
        with (self.folder / "log").open("ab") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log, preexec_fn=_die_with_the_tests)  # noqa: PLW1509
        until(lambda: self.ask("select 1"), START_S, f"the server in {self.folder} answers", quiet=(pymysql.Error,))

    def kill(self):
        self.process.kill()
        self.process.wait()

    def log_end(self):
        """File and position."""
        return self.ask("show binary log status" if self.engine == "mysql" else "show master status")[0][:2]


@contextmanager
def semi_synchronous_pair(engine, pool_bytes):
    """A primary whose every commit waits for its replica, and that replica."""
    source, follower = ("source", "replica") if engine == "mysql" else ("master", "slave")
    waits = f"rpl_semi_sync_{source}"
    options = [f"--{waits}_wait_point=AFTER_SYNC", f"--{waits}_timeout=3600000", f"--rpl_semi_sync_{follower}_enabled"]
    options += [f"--innodb-buffer-pool-size={pool_bytes}", "--binlog-format=ROW", f"--log-{follower}-updates"]
    if engine == "mysql":
        options += ["--plugin-load-add=semisync_source.so;semisync_replica.so"]
        options += ["--gtid-mode=ON", "--enforce-gtid-consistency"]
        change = "change replication source to source_auto_position = 1, source_ssl = 1"
    else:
        change = "change master to master_use_gtid = slave_pos"
    with StockServer(engine, *options) as primary, StockServer(engine, *options) as replica:
        account = (f"{source}_{name} = {primary.parameters[name]!r}" for name in ("host", "port", "user", "password"))
        primary.ask(f"set global {waits}_enabled = ON")
        replica.ask(", ".join([change, *account]))
        replica.ask("start replica")

        def status(name):
            return primary.ask(f"show global status like '{waits}_{name}'")[0][1]

        until(lambda: status("clients") == "1", START_S, "the replica follows")
        yield primary, replica
        assert status("no_tx") == "0", "the primary did not always wait"
