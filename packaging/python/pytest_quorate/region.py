"""Starts, drives and stops the program that the wheel has installed."""

import ctypes
import os
import re
import shlex
import signal
import subprocess
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from importlib import metadata
from pathlib import Path

START_TIMEOUT_S = 300
# Engines get 150 seconds for their last checkpoints.
STOP_TIMEOUT_S = 160
PR_SET_PDEATHSIG = 1


class QuorateError(RuntimeError):
    """A command of Quorate failed. The message has its output."""


class Region:
    """A running region. `environment` has the variables that point AWS's clients to `endpoint_url`."""

    def __init__(self, program: Path, variables: dict[str, str]) -> None:
        self._program = program
        self._variables = variables
        exports = re.findall(r"^export (\w+)=(.+)$", self.run("env"), re.MULTILINE)
        self.environment: dict[str, str] = {name: shlex.split(value)[0] for name, value in exports}
        self.endpoint_url = self.environment["AWS_ENDPOINT_URL"]

    def run(self, *arguments: str) -> str:
        """Runs a command on this region, as in `run("zone", "kill", "us-east-1a")`, and returns its output."""
        command = [str(self._program), *arguments]
        done = subprocess.run(command, env=self._variables, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise QuorateError(f"quorate {shlex.join(arguments)} failed:\n{done.stdout}{done.stderr}")
        return done.stdout

    def reset(self) -> None:
        """Removes all resources, and revives all zones."""
        self.run("reset")


@contextmanager
def running(options: Sequence[str], directory: Path) -> Iterator[Region]:
    """Runs `quorate up --test`. Paths in `options` are relative to `directory`."""
    program = installed_program()
    # pytest's own temporary folders are closed to the engines' accounts.
    with tempfile.TemporaryDirectory(prefix="quorate-") as folder:
        os.chmod(folder, 0o711)
        variables = {name: value for name, value in os.environ.items() if name != "QUORATE_DATA"}
        # Commands find a temporary region in TMPDIR. `--with moto` and scripts need the virtual environment's programs.
        variables |= {
            "TMPDIR": folder,
            "QUORATE_TEST": "1",
            "PATH": ":".join([str(program.parent), *os.get_exec_path()]),
        }
        log = Path(folder, "up.log")
        prctl = ctypes.CDLL(None).prctl
        with log.open("w") as output:
            process = subprocess.Popen(
                [str(program), "up", "--api", "127.0.0.1:0", *options],
                cwd=directory,
                env=variables,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                # Ctrl-C must not stop the region before the fixtures' teardown, and a killed pytest must stop it.
                start_new_session=True,
                preexec_fn=lambda: prctl(PR_SET_PDEATHSIG, int(signal.SIGTERM)),  # noqa: PLW1509 (it takes no lock)
            )
        try:
            wait_until_ready(process, log)
            yield Region(program, variables)
        finally:
            process.terminate()
            try:
                process.wait(STOP_TIMEOUT_S)
            finally:
                process.kill()


def installed_program() -> Path:
    # PATH may have another version first, or lack a virtual environment that was not activated.
    for file in metadata.files("quorate") or ():
        if file.name == "quorate":
            return Path(file.locate()).resolve()
    raise QuorateError("The package quorate lacks its program. Install it again.")


def wait_until_ready(process: "subprocess.Popen[bytes]", log: Path) -> None:
    deadline = time.monotonic() + START_TIMEOUT_S
    while b"\nQuorate runs " not in log.read_bytes():
        if process.poll() is not None or time.monotonic() > deadline:
            raise QuorateError(f"quorate up did not become ready:\n{log.read_text(errors='replace')}")
        time.sleep(0.02)
