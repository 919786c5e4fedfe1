"""The engines that the judge can try, and how a region gets each."""

import re
import subprocess
from dataclasses import dataclass
from pathlib import Path

from harness import roots
from harness.aws import Rds
from harness.host_upgrade import MARIADB_SAYS, POSTGRES_SAYS, beside
from harness.poll import until

# The judge is about data and not about time: a stall of a busy machine must not pass for a fault.
SETTINGS = {
    "lease_ms": 8_000,
    "margin_ms": 400,
    "standby_loss_ms": 8_000,
    "aurora_backup_every_ms": 1_000,
    "backup_trial_every_ms": 0,
}

_MARIADB = "/usr/sbin/mariadbd"
_POSTGRES_17 = "/usr/lib/postgresql/17/bin/postgres"
_POSTGRES_18 = "/usr/lib/postgresql/18/bin/postgres"


@dataclass(frozen=True)
class Engine:
    name: str
    # `postgres`, `mariadb` or `mysql`: the SQL that it speaks, and RDS's name for it.
    dialect: str
    # The server's program: in a root of `make roots`, in a prefix of `make prefixes`, or on the host.
    program: str
    root: str | None = None
    prefix: str | None = None
    is_aurora: bool = False

    def version(self):
        """The version of the server's program."""
        if self.root:
            said = roots.version(self.program, roots.made(self.root))
        else:
            program = roots.ROOTS / self.prefix / self.program if self.prefix else self.program
            said = subprocess.run([program, "--version"], capture_output=True, text=True, check=True).stdout
        # MySQL begins with its path, which may have a version in it.
        return re.search(r" (\d+(\.\d+)+)", said)[1]


_POSTGRES = str(max(Path("/usr/lib/postgresql").glob("*/bin/postgres"), default="postgres"))

ENGINES = {
    engine.name: engine
    for engine in (
        Engine("postgres", "postgres", _POSTGRES),
        Engine("postgres-17", "postgres", _POSTGRES_17, "trixie"),
        Engine("postgres-18", "postgres", _POSTGRES_18, "sid-postgres"),
        Engine("mariadb", "mariadb", _MARIADB),
        Engine("mariadb-11", "mariadb", _MARIADB, "trixie"),
        Engine("mysql-8.0", "mysql", "bin/mysqld", prefix="mysql-8.0"),
        Engine("mysql-8.4", "mysql", "bin/mysqld", prefix="mysql-8.4"),
        Engine("mysql", "mysql", "/usr/sbin/mysqld", "sid"),
        Engine("aurora-postgres", "postgres", _POSTGRES, is_aurora=True),
        Engine("aurora-mariadb", "mariadb", _MARIADB, is_aurora=True),
        Engine("aurora-mysql", "mysql", "/usr/sbin/mysqld", "sid", is_aurora=True),
    )
}


def start(region):
    """Starts a region in which the host's PostgreSQL and MariaDB have a later minor version beside them."""
    lines = []
    for name, says in (("postgres", POSTGRES_SAYS), ("mariadb", MARIADB_SAYS)):
        engine, folder = ENGINES[name], region.folder / f"later-{name}"
        program = Path(engine.program)
        later = f"{engine.version().rpartition('.')[0]}.99"
        added = beside(folder / "own", program, says.format(later))
        lines.append(f'{name}_bin_dirs = ["{program.parent}", "{added}"]\n')
    region.config.write_text(region.config.read_text() + "".join(lines))
    region.start()


def provide(region, engine):
    """Gives a running region an engine, unless it has it."""
    api = Rds(region).api

    def is_offered():
        found = api.describe_db_engine_versions(Engine=engine.dialect)["DBEngineVersions"]
        return engine.version() in [one["EngineVersion"] for one in found]

    if engine.prefix and not (region.folder / engine.prefix).exists():
        roots.configure_mysql(region, engine.prefix)
        # Nodes read their configuration only when they start.
        region.stop()
        region.start()
    if engine.root and not is_offered():
        region.run("engine", "add", "--root", roots.made(engine.root), within=600)
    until(is_offered, 30, f"the region offers {engine.name}")
