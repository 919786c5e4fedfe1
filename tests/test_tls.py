"""TLS on the API's port: the region's certificate, the operator's, renewals, and plain HTTP beside it."""

import contextlib
import http.client
import json
import shlex
import socket
import ssl
import subprocess
import sys
from pathlib import Path

import boto3
import pytest

from harness import faults
from harness.namespaces import Hosts
from harness.poll import until

pytestmark = pytest.mark.rotates("details of security, beyond the main path")


@pytest.fixture(scope="module")
def region(make_region):
    region = make_region(tls_renew_every_ms=1_000, tls_names=["localhost", "*.db.example"])
    region.start()
    return region


def connect(region, roots, name="localhost", version=ssl.TLSVersion.TLSv1_3):
    context = ssl.create_default_context(cafile=roots)
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    context.maximum_version = version
    connection = http.client.HTTPConnection("127.0.0.1", region.api_port, timeout=20)
    connection.connect()
    connection.sock = context.wrap_socket(connection.sock, server_hostname=name)
    return contextlib.closing(connection)


def get(connection, path="/health"):
    connection.request("GET", path)
    answer = connection.getresponse()
    return answer.status, answer.read().decode()


def serial(region, roots, **more):
    with connect(region, roots, **more) as connection:
        return connection.sock.getpeercert()["serialNumber"]


def self_signed(folder, name, days=90):
    certificate, key = folder / f"{name}.crt", folder / f"{name}.key"
    words = (
        f"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN={name} -addext subjectAltName=DNS:localhost -days {days}"
    )
    subprocess.run([*words.split(), "-out", certificate, "-keyout", key], check=True, capture_output=True)
    return certificate, key


def in_shell(region, command, **env):
    script = f'eval "$("$0" env --tls --data "$1")"; {command}'
    env |= {"PATH": f"{Path(sys.executable).parent}:/usr/bin:/bin", "HOME": str(region.folder)}
    return subprocess.check_output(["sh", "-ec", script, region.binary, region.data], env=env, text=True, timeout=90)


def finding(report, check):
    return next(found for found in json.loads(report) if found["check"] == check)


@pytest.mark.always("docs/design/security.md names it")
def test_api_and_console_speak_tls_with_the_regions_authority(region):
    url, tables = in_shell(region, 'echo "$AWS_ENDPOINT_URL"; aws dynamodb list-tables').split("\n", 1)
    assert url == f"https://localhost:{region.api_port}" and json.loads(tables) == {"TableNames": []}
    assert region.run("console", "--tls", "--no-open").stdout.startswith(f"{url}/#ticket=")
    for name, version in (("127.0.0.1", ssl.TLSVersion.TLSv1_2), ("api.db.example", ssl.TLSVersion.TLSv1_3)):
        with connect(region, region.ca_file(), name, version) as connection:
            assert "<title>" in get(connection, "/")[1]
    with pytest.raises(ssl.SSLCertVerificationError):
        serial(region, region.ca_file(), name="other.example")
    assert region.env()["AWS_ENDPOINT_URL"].startswith("http://") and "plain HTTP" not in region.log.read_text()


@pytest.mark.parametrize("variable", ["AWS_CA_BUNDLE", "SSL_CERT_FILE"])
def test_the_bundle_keeps_the_roots_that_a_client_had(region, tmp_path, variable):
    own, _ = self_signed(tmp_path, "company")
    bundle = in_shell(region, 'cat "$AWS_CA_BUNDLE"', **{variable: str(own)})
    assert own.read_text() in bundle and region.ca_file().read_text() in bundle


def test_the_regions_certificate_is_renewed_under_open_connections(region):
    with connect(region, region.ca_file()) as kept:
        first = kept.sock.getpeercert()["serialNumber"]
        until(lambda: serial(region, region.ca_file()) != first, 20, "another certificate")
        assert get(kept)[0] == 200


def test_a_handshake_that_stalls_is_closed_and_keeps_nobody_out(region):
    with socket.create_connection(("127.0.0.1", region.api_port), timeout=30) as stalled:
        stalled.sendall(b"\x16\x03")
        assert serial(region, region.ca_file())
        assert stalled.recv(1) == b""


def test_the_operators_certificate_is_renewed_without_a_restart(make_region, tmp_path):
    (old, old_key), (new, new_key) = self_signed(tmp_path, "old", days=3), self_signed(tmp_path, "new")
    both = tmp_path / "both.pem"
    region = make_region(tls_certificate=str(both), tls_key=str(both), tls_names=["localhost"])
    both.write_text(old.read_text())
    refused = subprocess.run(region.up_command(), capture_output=True, text=True, timeout=60, check=False)
    assert refused.returncode == 1 and "private key" in refused.stderr and str(both) in refused.stderr
    both.write_text("\ufeff" + old.read_text() + old_key.read_text(), newline="\r\n")
    region.start()
    bundle = Path(region.env()["AWS_CA_BUNDLE"])
    first = serial(region, bundle)
    assert first == serial(region, old) and "PRIVATE" not in bundle.read_text()
    assert "expires at" in finding(region.run("doctor", "--json", check=False).stdout, "certificate")["found"]
    both.write_text(new.read_text() + old_key.read_text())
    until(lambda: "does not belong" in region.log.read_text(), 20, "half a renewal is noticed")
    assert serial(region, old) == first
    both.write_text(new.read_text() + new_key.read_text())
    assert until(lambda: serial(region, new), 20, "it is in use", quiet=(ssl.SSLCertVerificationError,)) != first


@pytest.mark.skipif(not faults.is_root(), reason="needs root, for network namespaces")
@pytest.mark.parametrize("is_required", [False, True])
def test_beyond_loopback_plain_http_earns_a_warning_or_is_refused(is_required):
    server, visitor = "10.0.0.1", "10.0.0.2"
    with contextlib.closing(Hosts([server, visitor])) as hosts, hosts.inside(visitor):
        (hosts.srv(server) / "q.toml").write_text(f'api = "{server}:4566"\ntls_required = {json.dumps(is_required)}')
        hosts.start(server, "quorate up --data quorate --config q.toml --publish no")
        log = hosts.folder / f"{server}.log"
        until(lambda: "Next steps" in log.read_text(), 60, "it runs")
        assert ("plain HTTP beyond loopback" in log.read_text()) != is_required
        report = hosts.run(server, "quorate doctor --json --data quorate")
        assert finding(report, "TLS")["level"] == ("ok" if is_required else "warning")
        with contextlib.closing(http.client.HTTPConnection(server, 4566, timeout=20)) as plain:
            assert get(plain)[0] == (403 if is_required else 200)
        words = shlex.split(hosts.run(server, "quorate env --data quorate"))
        env = dict(word.split("=", 1) for word in words if "=" in word)
        session = boto3.Session(env["AWS_ACCESS_KEY_ID"], env["AWS_SECRET_ACCESS_KEY"], region_name="us-east-1")
        bundle = env["AWS_CA_BUNDLE"].replace("/srv", str(hosts.srv(server)))
        assert session.client("kms", endpoint_url=env["AWS_ENDPOINT_URL"], verify=bundle).list_keys()["Keys"] == []
        assert hosts.run(server, "quorate console --no-open --data quorate").startswith(env["AWS_ENDPOINT_URL"])
