"""A gateway and three nodes under callgrind, which counts the instructions of user space."""

import json
import re
import secrets
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

import boto3

from harness.poll import until
from harness.ports import free_port
from harness.region import BINARY

ROUNDS = 3


class Instructions(NamedTuple):
    gateway: float
    nodes: float


def quorate(*words: object) -> str:
    return subprocess.check_output([BINARY, *map(str, words)], text=True)


def program_for_valgrind(stack: ExitStack) -> Path:
    """A node starts helpers as /proc/self/exe, which would be Valgrind. This copy has its own path in that place."""
    path = Path(f"/tmp/q{secrets.token_hex(4)}")
    with path.open("xb") as file:
        stack.callback(path.unlink)
        file.write(Path(BINARY).read_bytes().replace(b"/proc/self/exe", bytes(path)))
    path.chmod(0o755)
    return path


def start(stack: ExitStack, top: Path, api: str) -> list[int]:
    """Returns the ids of the processes."""
    nodes = [f"us-east-1{zone}-1" for zone in "abc"]
    places = [f"--node={node}=127.0.0.1:{free_port()}" for node in nodes]
    quorate("region", "create", "--data", top / "region", "--region", "us-east-1", *places)
    config = top / "config.toml"
    config.write_text(f'api = "{api}"\nlease_ms = 20000\nmargin_ms = 1000\narchive.folder = "{top}/archive"\n')
    counting = ["valgrind", "-q", "--tool=callgrind", "--fair-sched=yes", f"--callgrind-out-file={top}/%p"]
    counting.append("--instr-atstart=no")
    program = program_for_valgrind(stack)
    pids = []
    for role, name in [*(("node", node) for node in nodes), ("gateway", "gateway")]:
        token = top / f"{name}.token"
        quorate("region", "token", "--data", top / "region", f"--{role}", name, "--out", token)
        command = [*counting, program, role, "--data", top / name, "--config", config, "--join", token]
        process = stack.enter_context(subprocess.Popen(list(map(str, command))))
        stack.callback(process.kill)
        pids.append(process.pid)
    return pids


def count(top: Path, pids: list[int]) -> int:
    """The instructions of all processes since the last count."""
    total = 0
    for pid in pids:
        subprocess.run(["vgdb", f"--pid={pid}", "dump"], check=True, capture_output=True)
        newest = max(top.glob(f"{pid}.*"), key=lambda path: int(path.suffix[1:]))
        total += int(re.findall(r"^totals: (\d+)", newest.read_text(), re.MULTILINE)[0])
    return total


@dataclass
class CountedRegion:
    top: Path
    api: str
    pids: list[int]
    key: dict[str, str]

    def client(self, service: Any, key: tuple[str, str] | None = None) -> Any:
        """The administrator's, unless `key` has another id and secret."""
        key = key or (self.key["access_key_id"], self.key["secret_access_key"])
        return boto3.Session(*key, region_name="us-east-1").client(service, endpoint_url=f"http://{self.api}")

    def measure(self, cases: Mapping[str, Callable[[], object]], calls: int) -> dict[str, Instructions]:
        """What one call of each case takes, as the median of the rounds. An equally long idle time is taken off."""
        for pid in self.pids:
            subprocess.run(["vgdb", f"--pid={pid}", "instrumentation", "on"], check=True, capture_output=True)
        rounds: dict[str, list[list[float]]] = {name: [] for name in cases}
        for _ in range(ROUNDS):
            for name, call in cases.items():
                call()
                self.count()
                began = time.monotonic()
                for _ in range(calls):
                    call()
                took, busy = time.monotonic() - began, self.count()
                time.sleep(took)
                rounds[name].append([(own - idle) / calls for own, idle in zip(busy, self.count(), strict=True)])
        return {name: Instructions(*map(statistics.median, zip(*own, strict=True))) for name, own in rounds.items()}

    def count(self) -> Instructions:
        return Instructions(count(self.top, self.pids[3:]), count(self.top, self.pids[:3]))


@contextmanager
def counted_region() -> Iterator[CountedRegion]:
    with ExitStack() as stack:
        top, api = Path(stack.enter_context(tempfile.TemporaryDirectory())), f"127.0.0.1:{free_port()}"
        top.chmod(0o711)
        pids = start(stack, top, api)
        create = ("keys", "create", "--json", "--data", top / "gateway")
        key = until(lambda: quorate(*create), 300, "a key", pause=2, quiet=(subprocess.CalledProcessError,))
        region = CountedRegion(top, api, pids, json.loads(key))
        until(region.client("dynamodb").list_tables, 120, "the gateway knows the key", quiet=(Exception,))
        yield region
