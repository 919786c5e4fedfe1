# Labels of the console by which the releases' tests find their way, with today's words for them.
s/"Picture"/"Topology"/
s/"Administer"/"Administration"/
s/Restorable moments/Restore window/
s|Moment, in Asia/Seoul|Restore time (Asia/Seoul)|
s/Days to keep backups/Backup retention period in days/

# Words of messages that the releases' tests match, with today's.
s/"cannot judge/"cannot evaluate/
s/disk has no room"/disk has no space"/
s/"Mode for tests"/"Test mode"/
s/"are not sealed"/"are not encrypted"/
s/"Make room"/"Free up space"/

# The plugin that knows this mark is off, and so nothing is run twice anyway.
s/pytest\.mark\.flaky(reruns=0),//

# A process can end between its listing and the reading of its link, which then raises an error.
s|os.path.realpath(f"/proc/{pid}/exe") == str(region.binary)|processes._read(pid, "comm").startswith(b"quorate")|

# Nodes that are to die together are stopped first. Otherwise the last ones may notice the first deaths, and promote the reader.
/^def kill_all_nodes(region)/,/pids = /s/^    pids = .*/&\n    for pid in pids:\n        processes.send(pid, signal.SIGSTOP)/

# An insert that is still running when the storage is full is cancelled, as it was in those releases.
s/until_refused and database.is_refusal(error)/until_refused and (database.is_refusal(error) or "QueryCanceled" in repr(error))/

# The number of archived log files depends on how long the earlier tests took.
/cluster-backup.*log.*meta/s/)) > 10$/)) > 0/

# Beside two other files' regions, packing the debug program and the trial of an added engine take minutes.
s/^def run(\*command, within=120,/def run(*command, within=300,/
s/\(\.run("engine", "add", "--root", roots\.trixie()\))/\1, within=200)/

# The package for the upgrade is made before the load starts, as in today's test.
/^def test_an_upgrade_restarts_the_service/,/install(machine/ {
    s|^    with Ledger|    package = packages.make_deb(machine.root / "srv", 2)\n&|
    s|install(machine, revision=2)|machine.run(f"apt-get install --yes /srv/{package.name}", within=400)|
}
