"""The README's three steps, run as they are written against an installed program."""

import contextlib
from types import SimpleNamespace

from . import markdown
from .terminal import Terminal


def follow(home, program, data=None):
    """`program` is the reader's `quorate`, and its region runs already. Every row must survive the failover."""
    region = SimpleNamespace(binary=program, folder=home, data=data or "")
    steps = markdown.shell_blocks(markdown.sections("README.md")["Three steps"])
    with contextlib.closing(Terminal(region, home)) as terminal:
        assert "KEPT" in terminal.run(*steps)


def follow_through(home, command):
    """For a program in a machine or a container, which this shell command runs."""
    program = home / "installed-quorate"
    program.write_text(f'#!/bin/sh\nexec {command} "$@"\n')
    program.chmod(0o755)
    follow(home, program)
