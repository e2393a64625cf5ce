"""Records a release's data and interfaces as a fixture, or checks a later build against the fixtures.

scripts/tool released make --binary OLD --out tests/released/VERSION
scripts/tool released check --binary NEW [--fixtures tests/released/VERSION …]
"""

import argparse
from pathlib import Path

from testkit import ROOT
from testkit.tool import clean_own_environment, run_main

from released import check, fixture, record


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="scripts/tool released", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    commands = parser.add_subparsers(dest="action", required=True)
    make = commands.add_parser("make", help="make the fixture of a released build")
    make.add_argument("--binary", type=Path, required=True, help="the released build")
    make.add_argument("--out", type=Path, required=True, help="the directory for the fixture")
    check = commands.add_parser("check", help="open the fixture with another build and compare")
    check.add_argument("--binary", type=Path, required=True, help="the build to check")
    fixtures = list((ROOT / "tests" / "released").iterdir())
    check.add_argument("--fixtures", type=Path, nargs="+", default=fixtures, help="the fixtures (default: all releases)")
    check.add_argument(
        "--fewer-repetitions", action="store_true", help="use the additions since 0.4 only with its data and the latest release's"
    )
    return parser.parse_args()


def main() -> None:
    options = arguments()
    clean_own_environment()
    if options.action == "make":
        requests = fixture.make(options.binary.resolve(), options.out)
        record.record(options.binary.resolve(), options.out, requests)
    else:
        check.main(options.binary.resolve(), options.fixtures, options.fewer_repetitions)


if __name__ == "__main__":
    run_main(main)
