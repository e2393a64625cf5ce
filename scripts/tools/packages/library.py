"""Makes the wheel of the library in python/. Unlike pip, this needs no network, and always gives the same bytes."""

import argparse
from pathlib import Path

from testkit import ROOT
from testkit.checks import expect_equal
from testkit.compat import parse_toml
from testkit.tool import run_main

from packages.client import VERSION, pack_wheel, text_file

MODULE = ROOT / "python/quartermaster_seat"


def write_wheel(folder: Path) -> Path:
    project = parse_toml((MODULE.parent / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    expect_equal(project["version"], VERSION, "the version in python/pyproject.toml")

    extras = []
    for extra, requirements in project["optional-dependencies"].items():
        extras += [f"Provides-Extra: {extra}", *(f'Requires-Dist: {name} ; extra == "{extra}"' for name in requirements)]

    stem = f"{MODULE.name}-{VERSION}"
    info = f"{stem}.dist-info"
    sources = [*sorted(MODULE.glob("*.py")), MODULE / "py.typed"]
    files = {f"{MODULE.name}/{source.name}": (source.read_bytes(), 0o644) for source in sources}
    files[f"{info}/LICENSE"] = ((ROOT / "LICENSE").read_bytes(), 0o644)
    files[f"{info}/METADATA"] = text_file(
        "Metadata-Version: 2.1",
        f"Name: {project['name']}",
        f"Version: {VERSION}",
        f"Summary: {project['description']}",
        f"License: {project['license']}",
        f"Requires-Python: {project['requires-python']}",
        *extras,
    )
    files[f"{info}/WHEEL"] = text_file(
        "Wheel-Version: 1.0", "Generator: quartermaster", "Root-Is-Purelib: true", "Tag: py3-none-any"
    )

    wheel = folder / f"{stem}-py3-none-any.whl"
    wheel.write_bytes(pack_wheel(info, files))
    return wheel


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("out", type=Path, metavar="DIR", help="the directory for the wheel")
    write_wheel(parser.parse_args().out)


if __name__ == "__main__":
    run_main(main)
