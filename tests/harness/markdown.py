"""The Markdown files of the tree: their links, anchors and shell blocks."""

import os
import re
import textwrap
from collections import Counter
from pathlib import Path

from .region import ROOT

FENCE = re.compile(r"^ *```(\w*)\n(.*?)^ *```$", re.DOTALL | re.MULTILINE)
BUILT = ("target", "node_modules")


def pages():
    found = list(ROOT.glob("*.md"))
    for top in ("bench", "crates", "docs", "examples", "packaging", "scripts", "tests", "xtask"):
        for folder, folders, files in os.walk(ROOT / top):
            folders[:] = [name for name in folders if name not in BUILT and not name.startswith(".")]
            found += [Path(folder, name) for name in files if name.endswith(".md")]
    return sorted(found)


def links(text):
    """The targets of links and images, without those that leave the tree."""
    prose = re.sub(r"`[^`\n]*`", "", FENCE.sub("", text))
    return [target for target in re.findall(r"\]\(([^)\s]+)\)", prose) if not re.match(r"[a-z]+:", target)]


def anchors(text):
    """A heading's anchor has no capitals or punctuation. Repeated headings are numbered."""
    headings = re.findall(r"^#+ (.*)", FENCE.sub("", text), re.MULTILINE)
    counts = Counter(re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings)
    return {f"{name}-{number}" if number else name for name, count in counts.items() for number in range(count)}


def broken_links(page):
    broken = []
    for link in links(page.read_text()):
        path, _, anchor = link.partition("#")
        target = page.parent / path if path else page
        if not target.exists() or (anchor and anchor not in anchors(target.read_text())):
            broken.append(link)
    return broken


def sections(page):
    """The text below each second-level heading. The text before the first has the key ''."""
    parts = ["", *re.split(r"^## (.*)\n", (ROOT / page).read_text(), flags=re.MULTILINE)]
    return dict(zip(parts[::2], parts[1::2], strict=True))


def shell_blocks(text):
    return [textwrap.dedent(body) for language, body in FENCE.findall(text) if language == "sh"]
