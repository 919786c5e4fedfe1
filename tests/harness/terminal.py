"""A reader's terminal: one bash that runs blocks of the manual against a region, and keeps its variables.

Every command must succeed. A comment `# prints: TEXT` gives its last line of output.
With `# fails: TEXT` it must fail instead, and say that text.
"""

import json
import os
import re
import signal
import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path

from .poll import until

CLAIM = re.compile(r" +# (prints|fails): (.*)\n")
STEP_S = 400
# Without the trap, a failure inside `$(…)` would leave a variable empty, and the next client would use its default.
STRICT = "set -Eeuo pipefail; trap 'echo \"failed: $BASH_COMMAND\" >&2; kill $$' ERR\n"


def write_quick_waiters(folder):
    """`aws … wait` asks every 15 to 30 seconds. With these models it asks every second."""
    models = Path(find_spec("awscli").origin).parent / "botocore/data"
    for service in ("rds", "dynamodb", "elasticache"):
        source = max(models.glob(f"{service}/*/waiters-2.json"))
        model = json.loads(source.read_text())
        for waiter in model["waiters"].values():
            waiter.update(delay=1, maxAttempts=STEP_S)
        place = folder / service / source.parent.name
        place.mkdir(parents=True)
        (place / source.name).write_text(json.dumps(model))


class Terminal:
    def __init__(self, region, home):
        self.home = home
        (home / "bin").mkdir()
        (home / "bin/quorate").symlink_to(region.binary)
        write_quick_waiters(home / "models")
        env = {
            "PATH": f"{home}/bin:{Path(sys.executable).parent}:{os.environ['PATH']}",
            "HOME": str(home),
            "LANG": "C.UTF-8",
            "TMPDIR": str(region.folder),
            "QUORATE_DATA": str(region.data),
            "AWS_DATA_PATH": str(home / "models"),
            "AWS_EC2_METADATA_DISABLED": "true",
        }
        self.bash = subprocess.Popen(
            ["bash"], stdin=subprocess.PIPE, cwd=home, env=env, text=True, bufsize=1, start_new_session=True
        )
        self.bash.stdin.write(STRICT)

    def close(self):
        if self.bash.poll() is None:
            os.killpg(self.bash.pid, signal.SIGKILL)
        self.bash.communicate()

    def run(self, *blocks):
        """Checks the blocks' claims, and returns their output."""
        *claimed, rest = CLAIM.split("".join(blocks))
        printed = ""
        for script, kind, text in zip(claimed[::3], claimed[1::3], claimed[2::3], strict=True):
            if kind == "prints":
                output = self._step(script)
                assert output.splitlines()[-1:] == [text], f"{script}\n{output}"
            else:
                output = self._step(f"{script} 2>&1 && exit 1")
                assert text in output, f"{script}\n{output}"
            printed += output
        return printed + self._step(rest)

    def _step(self, script):
        done, output = self.home / "step.done", self.home / "step.out"
        done.unlink(missing_ok=True)
        (self.home / "step.sh").write_text(f"{script}\ntrue\n")
        self.bash.stdin.write(". ~/step.sh </dev/null >~/step.out; : >~/step.done\n")
        until(lambda: done.exists() or self.bash.poll() is not None, STEP_S, f"this has ended:\n{script}")
        assert done.exists(), f"a command did not end as the page says:\n{script}\n{output.read_text()}"
        return output.read_text()
