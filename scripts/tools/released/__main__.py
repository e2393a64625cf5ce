"""Records a release's data and interfaces as a fixture, or checks a later build against the fixtures.

scripts/tool released make --binary LATEST --out tests/released/VERSION
scripts/tool released record --binary LATEST [--fixtures tests/released/VERSION …]
scripts/tool released check --binary NEW [--fixtures tests/released/VERSION …]
"""

import argparse
from pathlib import Path

from testkit.tool import clean_own_environment, run_main

from released import check, fixture, record
from released.versions import FIXTURES


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="scripts/tool released", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    commands = parser.add_subparsers(dest="action", required=True)
    make = commands.add_parser("make", help="make the fixture of a released build")
    make.add_argument("--binary", type=Path, required=True, help="the released build")
    make.add_argument("--out", type=Path, required=True, help="the directory for the fixture")
    record = commands.add_parser("record", help="record the responses to older fixtures again, under a release's newest rules")
    record.add_argument("--binary", type=Path, required=True, help="the released build")
    check = commands.add_parser("check", help="open the fixtures with another build and compare")
    check.add_argument("--binary", type=Path, required=True, help="the build to check")
    for action in (record, check):
        action.add_argument("--fixtures", type=Path, nargs="+", default=FIXTURES, help="the fixtures (default: all releases)")
    check.add_argument(
        "--fewer-repetitions", action="store_true", help="use the additions since 0.4 only with its data and the latest release's"
    )
    return parser.parse_args()


def main() -> None:
    options = arguments()
    clean_own_environment()
    binary = options.binary.resolve()
    if options.action == "make":
        record.record_responses(binary, options.out, fixture.make(binary, options.out))
        record.record_surface(binary, options.out)
    elif options.action == "record":
        for directory in options.fixtures:
            record.record_responses(binary, directory, record.recorded_requests(directory))
    else:
        check.main(binary, options.fixtures, options.fewer_repetitions)


if __name__ == "__main__":
    run_main(main)
