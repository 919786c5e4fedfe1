"""The instructions that a policy adds to GetItem. Needs Valgrind, and a program that was built with `--profile dist`.

QUORATE_BIN=target/dist/quorate PYTHONPATH=tests:bench python bench/instructions.py

A gateway and three nodes run under callgrind, which counts user space only.
Each case takes the same time, so that idle work cancels.
"""

import json
import re
import secrets
import statistics
import subprocess
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import boto3
from security import LEADING_KEYS, ONE_TABLE

from harness.dynamodb import make_table
from harness.poll import until
from harness.ports import free_port
from harness.region import BINARY

REQUESTS = 500
ROUNDS = 3
ROUND_S = 6
KEY = {"pk": {"S": "one"}}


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


def clients(top: Path, api: str) -> dict[str, Any]:
    def client(service: Any, key: str, secret: str) -> Any:
        return boto3.Session(key, secret, region_name="us-east-1").client(service, endpoint_url=f"http://{api}")

    create = ("keys", "create", "--json", "--data", top / "gateway")
    made = json.loads(until(lambda: quorate(*create), 300, "a key", pause=2, quiet=(subprocess.CalledProcessError,)))
    iam, admin = (client(name, made["access_key_id"], made["secret_access_key"]) for name in ("iam", "dynamodb"))
    until(admin.list_tables, 120, "the gateway knows the key", quiet=(Exception,))
    make_table(admin, "bench")
    admin.put_item(TableName="bench", Item=KEY | {"payload": {"S": "x" * 200}})
    cases = {"administrator": admin}
    for name, statement in (("one-table", ONE_TABLE), ("leading-keys", LEADING_KEYS)):
        iam.create_user(UserName=name)
        iam.put_user_policy(UserName=name, PolicyName=name, PolicyDocument=json.dumps({"Statement": statement}))
        key = iam.create_access_key(UserName=name)["AccessKey"]
        cases[name] = client("dynamodb", key["AccessKeyId"], key["SecretAccessKey"])
    return cases


def main() -> None:
    with ExitStack() as stack:
        top, api = Path(stack.enter_context(tempfile.TemporaryDirectory())), f"127.0.0.1:{free_port()}"
        top.chmod(0o711)
        pids = start(stack, top, api)
        cases: dict[str, Any] = {"idle": None, **clients(top, api)}
        counts: dict[str, list[tuple[int, int]]] = {name: [] for name in cases}
        for _ in range(ROUNDS):
            for name, client in cases.items():
                end = time.monotonic() + ROUND_S
                for _ in range(REQUESTS if client else 0):
                    client.get_item(TableName="bench", Key=KEY, ConsistentRead=True)
                time.sleep(max(0, end - time.monotonic()))
                counts[name].append((count(top, pids[3:]), count(top, pids[:3])))
        medians = {name: [statistics.median(part) for part in zip(*own, strict=True)] for name, own in counts.items()}
        idle = medians.pop("idle")
        for name, (gateway, nodes) in medians.items():
            print(f"{name}: gateway {(gateway - idle[0]) / REQUESTS:.0f}, nodes {(nodes - idle[1]) / REQUESTS:.0f}")


if __name__ == "__main__":
    main()
