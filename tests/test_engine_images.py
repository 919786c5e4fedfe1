"""Engines from container images: from a file and from a registry, and what is refused."""

import io
import itertools
import os
import re
import shutil
import subprocess
import tarfile
from pathlib import Path

import pytest
from harness import disks, images, roots
from harness.aws import error_of
from harness.database import Database
from harness.poll import until

pytestmark = pytest.mark.rotates("adds engines to a region")

HOME = "/usr/lib/postgresql/17"
TOOLS = ["postgres", "initdb", "pg_basebackup", "pg_controldata", "pg_ctl", "pg_rewind"]
MACHINE_AT = 18
ARM = (183).to_bytes(2, "little")


@pytest.fixture(scope="module")
def layers():
    """Those of a small image with PostgreSQL: what its programs load, and the programs."""
    root = roots.trixie()
    programs = [f"{HOME}/bin/{tool}" for tool in TOOLS]
    shell = ["/bin/sh", "/usr/bin/env"]
    libraries = images.libraries(root, [*programs, *shell])
    below = images.layer_of(root, [*shell, "/sbin", "/lib64", *libraries, "/usr/share/zoneinfo"])
    return [below, images.layer_of(root, [f"{HOME}/bin", f"{HOME}/lib", "/usr/share/postgresql/17"])]


@pytest.fixture(scope="module")
def version():
    return re.search(r"\d+\.\d+", roots.version(f"{HOME}/bin/postgres")).group()


def layer(**files):
    """A layer with small files; `__` stands for a slash, and a value that begins with `->` makes a link."""
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as tar:
        for name, content in files.items():
            entry = tarfile.TarInfo(name.replace("__", "/"))
            if isinstance(content, str):
                entry.type, entry.linkname = tarfile.SYMTYPE, content.removeprefix("->")
                tar.addfile(entry)
            else:
                entry.size, entry.mode = len(content), 0o755
                tar.addfile(entry, io.BytesIO(content))
    return packed.getvalue()


def added(region):
    return [row for row in region.json("engine", "list") if row["added"]]


def test_an_instance_runs_an_image_of_a_registry_that_is_removed_after_it(region, rds, layers, version):
    image = images.Image(layers)
    code, _, message = error_of(rds.ask_create, identifier="early", EngineVersion=version)
    assert code == "InvalidParameterCombination" and f"quorate engine add postgres:{version}" in message
    with images.Registry({f"library/postgres:{version}": image}) as registry:
        said = region.run("engine", "add", f"postgres:{version}", "--registry", f"{registry.address}/library")
    assert f"added postgres:{version}" in said.stdout and "fetched layer 2 of 2" in said.stderr
    assert "limit: Parameter groups cannot preload " in said.stdout and "pg_cron" in said.stdout
    (row,) = added(region)
    assert row["image"].startswith(f"{registry.address}/library/postgres:{version}@sha256:")
    versions = lambda: [v["EngineVersion"] for v in rds.api.describe_db_engine_versions(Engine="postgres")["DBEngineVersions"]]
    until(lambda: version in versions(), 20, "the running region offers the version")
    database = Database(region, rds.create("shop", EngineVersion=version))
    assert database.one("show server_version").split()[0] == version
    refused = region.run("engine", "remove", f"postgres:{version}", check=False)
    assert refused.returncode != 0 and "in use by shop" in refused.stderr
    rds.delete("shop")
    region.run("engine", "remove", f"postgres:{version}")
    assert added(region) == [] and not list((region.data / "engines/images").iterdir())
    until(lambda: version not in versions(), 20, "the running region offers it no more")


@pytest.mark.parametrize(
    ("damage", "step", "says"),
    [
        ({"usr__share__postgresql__17__.wh.postgres.bki": b""}, "start", "postgres.bki"),
        ({f"{HOME[1:]}/bin/pg_basebackup": b"#!/bin/sh\necho broken >&2; exit 1\n"}, "be backed up", "broken"),
        ({f"{HOME[1:]}/lib/.wh.libpqwalreceiver.so": b""}, "replicate", "libpqwalreceiver"),
    ],
    ids=["start", "backup", "follower"],
)
def test_an_engine_that_fails_its_trial_is_not_added(region, layers, version, tmp_path, damage, step, says):
    file = images.Image([*layers, layer(**damage)]).save(tmp_path / "postgres.tar")
    refused = region.run("engine", "add", "--archive", file, check=False)
    assert refused.returncode != 0 and f"postgres:{version} failed its trial" in refused.stderr
    assert f"it cannot {step}: " in refused.stderr and says in refused.stderr
    assert added(region) == [] and not list((region.data / "engines").glob("images/*"))
    assert not (region.data / "engine-trial").exists()


def test_an_image_comes_from_a_file_and_its_later_layers_win(region, layers, version, tmp_path):
    later = layer(**{"usr__share__zoneinfo__.wh.UTC": b"", "etc__later": b"1"})
    file = images.Image([*layers, later]).save(tmp_path / "postgres.tar")
    region.run("engine", "add", "--no-trial", "--archive", file)
    (row,) = added(region)
    root = region.data / "engines/images" / row["image"].removeprefix("sha256:")[:16]
    assert str(root) == row["place"] and (root / "etc/later").read_text() == "1"
    assert not (root / "usr/share/zoneinfo/UTC").exists()
    region.run("engine", "remove", f"postgres:{version}")


def files_of(root):
    return {path.relative_to(root): path.read_bytes() for path in root.rglob("*") if is_plain(path)}


def is_plain(path):
    return path.is_file() and not path.is_symlink()


@pytest.mark.skipif(not disks.has_loop_devices(), reason="a disk that loses power needs root and a loop device")
def test_an_added_image_survives_a_power_cut(make_region, layers, tmp_path):
    region = make_region()
    region.data.mkdir()
    disk = disks.Disk(tmp_path / "disk", region.data, 1 << 30)
    try:
        region.run("engine", "add", "--archive", images.Image(layers).save(tmp_path / "postgres.tar"))
        (row,) = added(region)
        before = files_of(Path(row["place"]))
        disk.fail()
        disk.unmount()
        disk.mount()
        after = files_of(Path(row["place"]))
        assert len(before) > 100 and [path for path in before if after.get(path) != before[path]] == []
        assert added(region) == [row]
    finally:
        disk.unmount()


def test_adding_an_image_again_repairs_its_root(region, layers, version, tmp_path):
    file = images.Image(layers).save(tmp_path / "postgres.tar")
    region.run("engine", "add", "--no-trial", "--archive", file)
    (row,) = added(region)
    root = Path(row["place"])
    whole, programs = files_of(root), root / HOME[1:] / "bin"
    intact = (programs / "pg_ctl").stat().st_ino
    (programs / "postgres").write_bytes(b"")
    (programs / "initdb").write_bytes(bytes((programs / "initdb").stat().st_size))
    shutil.rmtree(root / "usr/share/postgresql")
    region.run("engine", "add", "--no-trial", "--archive", file)
    after = files_of(root)
    assert [path for path in whole if after.get(path) != whole[path]] == []
    assert (programs / "pg_ctl").stat().st_ino == intact
    region.run("engine", "remove", f"postgres:{version}")


def cut(image, path):
    whole = image.save(path).read_bytes()
    path.write_bytes(whole[: len(whole) // 2])


def changed(image, path):
    blob = bytearray(image.blobs[image.layers[-1]])
    blob[-9] ^= 1
    image.blobs[image.layers[-1]] = bytes(blob)
    image.save(path)


@pytest.mark.parametrize(
    ("make", "says"),
    [
        (lambda _, path: path.write_text("nothing"), "holds no image"),
        (lambda layers, path: cut(images.Image(layers), path), "holds no image"),
        (lambda layers, path: changed(images.Image(layers), path), "cut short or changed"),
        (lambda layers, path: images.Image(layers, processor="mips").save(path), "is for mips"),
        (lambda _, path: images.Image([layer(etc__motd=b"")]).save(path), "no engine in this image"),
        (lambda _, path: images.Image([layer(a="->b", b="->a", a__new=b"")]).save(path), "is not a folder"),
        (lambda _, path: images.Image([layer(**{"..__..__new": b""})]).save(path), "leads out of the image"),
    ],
    ids=["no archive", "cut short", "changed", "another processor", "no engine", "links in a circle", "path out"],
)
def test_a_bad_image_is_refused_and_nothing_of_it_stays(region, layers, tmp_path, make, says):
    file = tmp_path / "image.tar"
    make(layers, file)
    refused = region.run("engine", "add", "--archive", file, check=False)
    assert refused.returncode != 0 and says in refused.stderr, refused.stderr
    assert added(region) == []
    engines = region.data / "engines"
    left = [path for path in [*engines.glob("growing"), *engines.glob("images/*")]]
    assert left == []


@pytest.mark.parametrize("has_ranges", [True, False], ids=["with ranges", "without ranges"])
def test_a_download_that_is_cut_goes_on(region, layers, version, has_ranges):
    image = images.Image(layers)
    # More cuts than there are tries in a row, where each try gets further.
    cuts = [100_000] * 6 if has_ranges else [200_000, 100_000]
    with images.Registry({"db/postgres:17": image}, cuts, has_ranges) as registry:
        said = region.run("engine", "add", "--no-trial", f"{registry.address}/db/postgres:17")
    assert f"added postgres:{version}" in said.stdout
    repeated = registry.layer_bytes_sent - sum(len(image.blobs[digest]) for digest in image.layers)
    assert repeated == (0 if has_ranges else sum(cuts))
    region.run("engine", "remove", f"postgres:{version}")


def test_a_download_that_gets_no_further_ends(region):
    image = images.Image([layer(etc__motd=b"")])
    with images.Registry({"db/postgres:17": image}, itertools.repeat(0)) as registry:
        refused = region.run("engine", "add", f"{registry.address}/db/postgres:17", check=False)
    assert refused.returncode != 0 and "cannot be fetched: " in refused.stderr
    assert sum(path.endswith(image.layers[0]) for path in registry.asked) == 5


def saying(folder, text):
    """A program that needs no library and only prints a version."""
    source = f'#include <stdio.h>\nint main(void) {{ puts("{text}"); }}'
    subprocess.run(["cc", "-static", "-x", "c", "-o", folder / "program", "-"], input=source, text=True, check=True)
    return (folder / "program").read_bytes()


def test_valkey_7_is_found_and_an_old_redis_is_named(region, tmp_path):
    def add(**files):
        image = images.Image([layer(**files)]).save(tmp_path / "image.tar")
        return region.run("engine", "add", "--archive", image, check=False)

    valkey = {"usr__local__bin__valkey-server": saying(tmp_path, "Server v=7.2.7 sha=00000000:0 bits=64")}
    redis = {"usr__local__bin__redis-server": saying(tmp_path, "Redis server v=6.2.14 sha=00000000:0 bits=64")}
    too_old = "redis-server has version 6.2.14, but the oldest supported version is 7"
    refused = add(**redis)
    assert refused.returncode != 0 and too_old in refused.stderr.splitlines()[-1]
    said = add(**valkey, **redis).stdout
    assert "added valkey:7.2.7" in said and too_old in said
    region.run("engine", "remove", "valkey:7.2.7")
    refused = add(usr__sbin__mariadbd=valkey["usr__local__bin__valkey-server"])
    assert refused.returncode != 0 and "cannot be used without mariadb-install-db" in refused.stderr


@pytest.mark.parametrize(
    ("program", "says", "name"),
    [("valkey-server", "Valkey server v=8.1.1", "valkey:8.1.1"), ("memcached", "memcached 1.6.38", "memcached:1.6.38")],
)
def test_a_cache_that_fails_its_trial_is_added_with_a_warning(region, tmp_path, program, says, name):
    image = images.Image([layer(**{f"usr__bin__{program}": saying(tmp_path, says)})]).save(tmp_path / "cache.tar")
    said = region.run("engine", "add", "--archive", image)
    assert f"added {name}" in said.stdout
    assert f"warning: {name} failed its trial" in said.stderr and "it cannot start: " in said.stderr
    region.run("engine", "remove", name)


def test_caches_that_work_pass_their_trials(make_region):
    said = make_region().run("engine", "add", "--root", roots.trixie(), within=200)
    assert all(f"added {engine}:" in said.stdout for engine in ("redis", "valkey", "memcached"))
    assert "failed its trial" not in said.stderr


def test_a_registry_without_the_image_is_named(region):
    with images.Registry({}) as registry:
        refused = region.run("engine", "add", f"{registry.address}/library/postgres:9", check=False)
    assert refused.returncode != 0 and "library/postgres:9 cannot be fetched: " in refused.stderr


def test_a_root_is_refused_without_an_engine_or_with_one_for_another_processor(region, tmp_path):
    def refusal(root):
        refused = region.run("engine", "add", "--root", root, check=False)
        assert refused.returncode != 0 and added(region) == []
        return refused.stderr

    assert "there is no engine in" in refusal(tmp_path)
    assert "holds Quorate's own data" in refusal(region.folder)
    assert "cannot use" in refusal(tmp_path / "none")
    program = tmp_path / HOME[1:] / "bin/postgres"
    program.parent.mkdir(parents=True)
    foreign = bytearray((roots.trixie() / HOME[1:] / "bin/postgres").read_bytes()[:64])
    foreign[MACHINE_AT : MACHINE_AT + 2] = ARM
    program.write_bytes(foreign)
    assert "is for arm64, and this host has" in refusal(tmp_path)


def test_of_a_root_with_several_engines_one_is_removed(region):
    region.run("engine", "add", "--no-trial", "--root", roots.trixie())
    removed = next(row for row in added(region) if row["engine"] == "redis")
    region.run("engine", "remove", f"redis:{removed['version']}")
    left = [row["engine"] for row in added(region)]
    assert left == ["postgres", "mariadb", "valkey", "memcached"]
    for row in added(region):
        region.run("engine", "remove", f"{row['engine']}:{row['version']}")
    assert roots.trixie().is_dir() and added(region) == []


@pytest.mark.skipif(os.geteuid() != 0, reason="an ordinary user has no right to give up")
def test_a_host_that_forbids_mounts_says_so(region):
    """As a container does that was started without more rights."""
    without = ["setpriv", "--bounding-set", "-sys_admin"]
    command = [*without, region.binary, "engine", "add", "--root", roots.trixie(), "--data", region.data]
    refused = subprocess.run(command, capture_output=True, text=True, check=False)
    assert refused.returncode != 0 and "needs the capability SYS_ADMIN" in refused.stderr
