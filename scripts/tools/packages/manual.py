"""Adapts a copy of the manual to a package, which has neither the source code nor a server that could redirect."""

import argparse
import os
import re
from collections import defaultdict
from pathlib import Path

from testkit import ROOT
from testkit.checks import expect
from testkit.tool import run_main


def unlink_sources(doc: Path) -> None:
    """Replaces each link to source code with its text and the file's path."""
    for page in doc.rglob("*.md"):
        text = re.sub(r"\[([^\]]+)\]\((?:\.\./)*(crates/[^)]+)\)", r"\1 (in `\2`)", page.read_text(encoding="utf-8"))
        page.write_text(text, encoding="utf-8")


def write_redirects(doc: Path) -> None:
    """Gives each old page and heading a link to its new place, because released alerts and messages name these files."""
    table = doc / "docs/redirects.txt"
    moves: dict[str, list[tuple[str, str]]] = defaultdict(list)
    for old, new in re.findall(r"^([^#\s]\S*) (\S+)$", table.read_text(encoding="utf-8"), re.MULTILINE):
        path, _, anchor = old.partition("#")
        moves[path].append((anchor, new))
    table.unlink()

    for path, rows in moves.items():
        page = doc / path
        if page.exists():
            text = page.read_text(encoding="utf-8") + "\n## Sections that have moved\n"
        else:
            text = "# This page has moved\n"
            # A page that moved as a whole has one row, and kept its anchors.
            target = rows[0][1]
            if len(rows) == 1 and "#" not in target:
                rows += [(anchor, f"{target}#{anchor}") for anchor in anchors(doc / target)]

        for anchor, new in rows:
            if anchor:
                text += f"\n### {anchor.replace('-', ' ').capitalize()}\n"
            text += f"\nSee [{new}]({os.path.relpath(doc / new, page.parent)}).\n"
        page.parent.mkdir(exist_ok=True)
        page.write_text(text, encoding="utf-8")


def prose(page: Path) -> str:
    return re.sub(r"^ *```.*?^ *```|<!--.*?-->", "", page.read_text(encoding="utf-8"), flags=re.MULTILINE | re.DOTALL)


def anchors(page: Path) -> list[str]:
    headings = re.findall(r"^#+ (.*)", prose(page), re.MULTILINE)
    return [re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings]


def check_links(doc: Path) -> None:
    """Checks that the links of all pages, and the addresses of the latest release, lead to an installed file and heading."""
    links = {(page, link) for page in doc.rglob("*.md") for link in re.findall(r"\]\(([^):]+)\)", prose(page))}
    for released in ROOT.glob("tests/released/*/links.txt"):
        links |= {(doc / "README.md", link) for link in released.read_text(encoding="utf-8").split()}

    dead = []
    for page, link in sorted(links):
        path, _, anchor = link.partition("#")
        target = page.parent / path if path else page
        if not target.exists() or (anchor and anchor not in anchors(target)):
            dead.append(f"{link} from {page.relative_to(doc)}")
    expect(not dead, f"the installed manual has no dead links: {dead}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("doc", type=Path, metavar="DIR", help="the package's share/doc/quartermaster")
    doc = parser.parse_args().doc
    unlink_sources(doc)
    write_redirects(doc)


if __name__ == "__main__":
    run_main(main)
