"""GetItem at a `quorate host`, whose gateway and node are one process, beside dynoxide. Run it as root.

QUORATE_BIN=target/dist/quorate PYTHONPATH=tests:bench python bench/host_reads.py --load PATH --dynoxide PATH

Three hosts are network namespaces. The load and dynoxide run on the first.
"""

import argparse
import re
import shlex
from contextlib import closing
from pathlib import Path

from dynamodb import Target, dynoxide

from harness.installed import InstalledRegion
from harness.namespaces import Hosts
from harness.poll import until

ADDRESSES = ["10.0.1.1", "10.0.2.1", "10.0.3.1"]
FIRST = ADDRESSES[0]
DATA = "--data /srv/quorate"


def start_region(hosts: Hosts) -> Target:
    hosts.start(FIRST, f"quorate host {DATA} --new {shlex.join(ADDRESSES)}")
    log = hosts.folder / f"{FIRST}.log"
    until(lambda: "gateway runs" in log.read_text(), 60, "the first host runs")
    for address, line in re.findall(r"# on (\S+)\n(.*)", log.read_text()):
        hosts.start(address, f"sh -c {shlex.quote(line)}")
    until(lambda: "is ready" in log.read_text(), 90, "the region is ready")
    settings = InstalledRegion(lambda command: hosts.run(FIRST, f"quorate {command} {DATA}"), hosts.folder).env()
    key = settings["AWS_ACCESS_KEY_ID"], settings["AWS_SECRET_ACCESS_KEY"]
    return Target(settings["AWS_ENDPOINT_URL"].removeprefix("http://"), key)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--load", type=Path, required=True, help="the load generator, built for release")
    parser.add_argument("--dynoxide", type=Path, required=True, help="dynoxide's program")
    parser.add_argument("--seconds", type=int, default=5, help="of each case")
    args = parser.parse_args()
    with closing(Hosts(ADDRESSES)) as hosts, hosts.inside(FIRST), dynoxide(args, hosts.folder) as other:
        targets = [start_region(hosts), other]
        for target in targets:
            target.make_table()
            target.load(args, "put", 16, fill=True)
        for operation in ("get-eventual", "get-strong"):
            for connections in (1, 64):
                ours, theirs = (target.load(args, operation, connections)["per_second"] for target in targets)
                print(f"| {operation} | {connections} | {ours:.0f} | {theirs:.0f} | {ours / theirs:.2f} |", flush=True)


if __name__ == "__main__":
    main()
