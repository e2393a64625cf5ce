"""Tests the console in Chromium, against three real nodes."""

import argparse
from pathlib import Path

from testkit.tool import run_main


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/soak browser", description=__doc__)
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--screenshots", type=Path, metavar="DIR", help="save the scenario's pages at both widths, in both themes")
    mode.add_argument("--gallery", type=Path, metavar="DIR", help="only check and save every screen, empty and with sample data")
    options = parser.parse_args()
    if folder := options.screenshots or options.gallery:
        folder.mkdir(parents=True, exist_ok=True)

    # Imported late, so that --help works without Selenium.
    from console.console_check import check
    from console.gallery import create

    if options.gallery:
        create(options.gallery)
    else:
        check(options.screenshots)


if __name__ == "__main__":
    run_main(main)
