"""RDS Proxy beside PgBouncer in transaction mode, with thousands of clients, and in a planned failover."""

import argparse
import contextlib
import os
import re
import resource
import shutil
import statistics
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from psycopg.conninfo import make_conninfo

from harness import faults, ports
from harness.aurora import programs
from harness.aws import MASTER, PASSWORD, Rds
from harness.database import Database
from harness.ledger import Ledger
from harness.proxies import Proxy, pool_of
from harness.region import Region

CONNECTIONS = 16
CLIENTS = (8, 64)
CROWD_CONNECTIONS = 50
LOGINS_PER_S = 16
SELECT = ["--select-only"]
PREPARED = [*SELECT, "--protocol=prepared"]


def output_of(*command: str | Path) -> str:
    done = subprocess.run(command, capture_output=True, text=True, timeout=600, check=False)
    if done.returncode:
        raise SystemExit(f"{command[0]} failed:\n{done.stdout}{done.stderr}")
    return done.stdout


def pgbench(database: Any, *options: str) -> str:
    return output_of(programs() / "pgbench", *options, make_conninfo(**database.parameters))


def rate(database: Any, options: list[str], clients: int, seconds: int) -> float:
    # pgbench counts the logins towards its time, but not towards its rate.
    seconds += clients // LOGINS_PER_S
    printed = pgbench(database, *options, "--no-vacuum", f"--client={clients}", f"--time={seconds}")
    return float(re.findall(r"tps = ([\d.]+)", printed)[0])


@contextlib.contextmanager
def pgbouncer(program: str, proxy: Any, prepares: bool) -> Iterator[Any]:
    """Like the proxy, it has TLS on both sides and reaches the server without a relay."""
    direct, port = proxy.direct, ports.free_port()
    folder = direct.region.folder / "pgbouncer"
    folder.mkdir()
    key, certificate = folder / "key.pem", folder / "certificate.pem"
    request = [
        "req",
        "-x509",
        "-nodes",
        "-newkey",
        "ec",
        "-pkeyopt",
        "ec_paramgen_curve:P-256",
        "-subj",
        "/CN=127.0.0.1",
    ]
    output_of("openssl", *request, "-keyout", key, "-out", certificate)
    (folder / "users").write_text(f'"{MASTER}" "{PASSWORD}"\n')
    settings = {
        "listen_addr": "127.0.0.1",
        "listen_port": port,
        "unix_socket_dir": "",
        "auth_type": "scram-sha-256",
        "auth_file": folder / "users",
        "pool_mode": "transaction",
        "default_pool_size": CONNECTIONS,
        "client_tls_sslmode": "require",
        "client_tls_key_file": key,
        "client_tls_cert_file": certificate,
        "server_tls_sslmode": "verify-ca",
        "server_tls_ca_file": shutil.copy(direct.region.ca_file(), folder),
    }
    if prepares:
        settings["max_prepared_statements"] = 500
    if os.geteuid() == 0:
        settings["user"] = "nobody"
        shutil.chown(key, "nobody")
    server = f"host={direct.one('show listen_addresses')} port={direct.one('show port')}"
    lines = "".join(f"{name} = {value}\n" for name, value in settings.items())
    (folder / "ini").write_text(f"[databases]\nshop = {server}\n[pgbouncer]\n{lines}")
    with subprocess.Popen([program, "--quiet", folder / "ini"], start_new_session=True) as process:
        try:
            database = proxy.at(f"127.0.0.1:{port}")
            database.parameters["sslrootcert"] = str(certificate)
            database.serves()
            yield database
        finally:
            process.kill()


def compare(name: str, options: list[str], poolers: list[Any], asked: argparse.Namespace) -> None:
    for clients in CLIENTS:
        rates: dict[Any, list[float]] = {pooler: [] for pooler in poolers}
        for run in range(asked.runs):
            for pooler in reversed(poolers) if run % 2 else poolers:
                rates[pooler].append(rate(pooler, options, clients, asked.seconds))
        own, *other = map(statistics.median, rates.values())
        beside = f"{other[0]:.0f} | {own / other[0]:.2f}" if other else "needs 1.21 |"
        print(f"| {name} | {clients} | {own:.0f} | {beside} |", flush=True)


def throughput(direct: Any, asked: argparse.Namespace) -> None:
    version = output_of(asked.pgbouncer, "--version").split()[1]
    prepares = [int(part) for part in version.split(".")[:2]] >= [1, 21]
    pgbench(direct, "--initialize", f"--scale={asked.scale}")
    proxy = Proxy("rates", direct, pool=pool_of(direct, CONNECTIONS))
    print(f"| tps on {CONNECTIONS} connections | clients | proxy | PgBouncer {version} | ratio |")
    with pgbouncer(asked.pgbouncer, proxy, prepares) as other:
        both = [proxy.database, other]
        for pooler in both:
            rate(pooler, SELECT, max(CLIENTS), 1)
        compare("select", SELECT, both, asked)
        compare("select, prepared", PREPARED, both if prepares else both[:1], asked)
        compare("TPC-B", [], both, asked)
    proxy.delete()


def crowd(direct: Any, asked: argparse.Namespace) -> None:
    def gateway_kb() -> float:
        status = Path(f"/proc/{direct.region.process.pid}/status").read_text()
        return int(re.findall(r"RssAnon:\s*(\d+)", status)[0]) * 1.024

    def backend(client: Any) -> int:
        return int(client.execute("select pg_backend_pid(), pg_sleep(0.1)", prepare=True).fetchone()[0])

    proxy = Proxy("crowd", direct, pool=pool_of(direct, CROWD_CONNECTIONS))
    proxy.database.serves()
    before = gateway_kb()
    with ThreadPoolExecutor(2 * CROWD_CONNECTIONS) as threads:
        clients = list(threads.map(lambda _: proxy.database.connect(connect_timeout=60), range(asked.clients)))
        backends = set(threads.map(backend, clients))
    each = (gateway_kb() - before) / len(clients)
    print(f"| {len(clients)} clients with TLS on {len(backends)} connections | {each:.1f} kB each |")
    for client in clients:
        client.close()
    proxy.delete()


def failover(direct: Any, asked: argparse.Namespace) -> None:
    proxy, pauses, errors = Proxy("failover", direct), [], 0
    for _ in range(asked.runs):
        _, standby = faults.wait_in_sync(direct.region, "shop")
        Rds(direct.region).wait_available("shop")
        with Ledger(proxy.database) as ledger:
            proxy.api.reboot_db_instance(DBInstanceIdentifier="shop", ForceFailover=True)
            faults.wait_primary(direct.region, "shop", standby)
            faults.wait_in_sync(direct.region, "shop")
            ledger.wait_for_more()
            pauses.append(ledger.check().longest_silence_s)
            errors += ledger.errors().total()
    print(
        f"| a planned failover | median {statistics.median(pauses):.2f} s, worst {max(pauses):.2f} s, {errors} errors |"
    )
    proxy.delete()


def create(region: Any) -> Any:
    """An instance of which 1 % is two connections."""
    rds, group = Rds(region), {"DBParameterGroupName": "bench"}
    family = f"postgres{programs().parent.name}"
    rds.api.create_db_parameter_group(**group, DBParameterGroupFamily=family, Description="bench")
    limit = {"ParameterName": "max_connections", "ParameterValue": "200", "ApplyMethod": "pending-reboot"}
    rds.api.modify_db_parameter_group(**group, Parameters=[limit])
    return Database(region, rds.create("shop", MultiAZ=True, DBInstanceClass="db.m5.large", **group))


# The crowd is first, so that it cannot reuse memory that other clients have freed.
PARTS = {"crowd": crowd, "failover": failover, "throughput": throughput}

if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", nargs="+", choices=PARTS, default=list(PARTS))
    parser.add_argument("--pgbouncer", default=os.environ.get("PGBOUNCER", "/usr/sbin/pgbouncer"))
    parser.add_argument("--seconds", type=int, default=2)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--scale", type=int, default=10)
    parser.add_argument("--clients", type=int, default=5_000, help="of the crowd")
    arguments = parser.parse_args()
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    with contextlib.closing(Region()) as own_region:
        own_region.start()
        shop = create(own_region)
        for part in arguments.only:
            PARTS[part](shop, arguments)
