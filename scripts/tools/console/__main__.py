"""Tests the console in Chromium, against three real nodes."""

import argparse
from pathlib import Path

from testkit.tool import run_main


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/soak browser", description=__doc__)
    parser.add_argument("--screenshots", type=Path, metavar="DIR", help="save each page in the light, dark and phone layouts")
    options = parser.parse_args()
    if options.screenshots:
        options.screenshots.mkdir(parents=True, exist_ok=True)

    # Imported late, so that --help works without Selenium.
    from console.console_check import check

    check(options.screenshots)


if __name__ == "__main__":
    run_main(main)
