"""What git says has changed in the checkout."""

import subprocess

DAY_S = 24 * 60 * 60


def git(*arguments: str) -> str | None:
    """None if git refuses, as in an unpacked archive or for a commit that the clone lacks."""
    done = subprocess.run(["git", *arguments], capture_output=True, text=True, check=False)
    return done.stdout.strip() if done.returncode == 0 else None


def commit() -> str:
    return git("rev-parse", "HEAD") or ""


def paths_since(base: str | None) -> list[str] | None:
    fork = git("merge-base", base, "HEAD") if base else None
    names = git("diff", "--name-only", fork, "--") if fork else None
    return None if names is None else names.splitlines()


def paths(base: str | None) -> list[str]:
    """The paths that differ from `base`, or else from the remote's main, or else from a day before the last commit.

    The last is for CI without a cache: git does not record which commits landed together.
    """
    if (found := paths_since(base)) is not None:
        return found
    if base:
        print(f"git cannot compare with {base}, so the latest changes count")
    day_before = int(git("log", "-1", "--format=%ct") or DAY_S) - DAY_S
    return paths_since("origin/main") or paths_since(git("rev-list", "-1", f"--min-age={day_before}", "HEAD")) or []
