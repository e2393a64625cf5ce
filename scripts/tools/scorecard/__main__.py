"""Runs three sites for three months, healthy and with faults, and compares the result with tests/scorecard.txt.

With UPDATE=1, it rewrites the rows of the sites that it has run. docs/contributing/testing.md explains the columns.
"""

import argparse
import difflib
import os
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from testkit import ROOT
from testkit.checks import Problem, expect
from testkit.tool import run_main

from scorecard.model import size_text
from scorecard.score import Score, score
from scorecard.sites import SITES

FILE = ROOT / "tests" / "scorecard.txt"
ROW = "{:<10} {:<8} {:>12}  {:>12}  {:>16}  {:>5}  {:>9}  {:>13}  {:>8}"
HEADER = ROW.format("site", "run", "wrong", "unbilled", "commands", "noise", "unnoticed", "first warning", "verdicts")
RUNS = ("healthy", "faults")
# A run spends part of its time waiting for its node's clock.
PARALLEL_RUNS = 3


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="scripts/tool scorecard", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    binary = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "debug" / "quartermaster"
    parser.add_argument("--binary", type=Path, default=binary, help="the build to score (default: the debug build)")
    parser.add_argument("--site", choices=SITES, action="append", help="run only this site; can be repeated")
    parser.add_argument("--run", choices=RUNS, help="run the sites only healthy, or only with faults")
    parser.add_argument("-v", "--verbose", action="store_true", help="explain each cell, and list the operator's commands")
    return parser.parse_args()


def main() -> None:
    options = arguments()
    binary = options.binary.resolve()
    expect(binary.is_file(), f"{binary} exists; build it, or choose another with --binary")

    keys = [(site, run) for site in SITES for run in RUNS]
    selected = [(site, run) for site, run in keys if site in (options.site or SITES) and options.run in (None, run)]
    scores = score_all(binary, selected)

    rows = {key: row(*key, scores[key]) for key in selected}
    if options.verbose:
        for key in selected:
            print("\n  ".join([", ".join(key), *explanations(scores[key])]), end="\n\n")
    print("\n".join([HEADER, *rows.values()]))

    # The rows that were not run stay as they are.
    old = FILE.read_text(encoding="utf-8").splitlines() if FILE.exists() else []
    rows = {(line.split()[0], line.split()[1]): line for line in old} | rows
    new = [HEADER, *(rows[key] for key in keys if key in rows)]
    if os.environ.get("UPDATE") == "1":
        FILE.write_text("\n".join(new) + "\n", encoding="utf-8")
    elif new != old:
        difference = difflib.unified_diff(old, new, "committed", "actual", lineterm="")
        advice = "Run `scripts/tool scorecard --verbose` for the causes, and with UPDATE=1 if the change is intended."
        raise Problem("\n".join(["the scorecard has changed:", *difference, advice]))


def score_all(binary: Path, selected: list[tuple[str, str]]) -> dict[tuple[str, str], Score]:
    executor = ThreadPoolExecutor(PARALLEL_RUNS)
    try:
        futures = {(site, run): executor.submit(score, binary, SITES[site](run == "faults")) for site, run in selected}
        return {key: future.result() for key, future in futures.items()}
    finally:
        # After a failure, the runs that have begun must still stop their nodes.
        executor.shutdown(cancel_futures=True)


def row(site: str, run: str, score: Score) -> str:
    wrong, unbilled = (sum(size for size, _ in sizes) for sizes in (score.wrong, score.unbilled))
    commands = ", ".join("open" if month in score.open_months else str(count) for month, count in score.commands.items())
    delay = max((days for days, _ in score.delays), default=None)
    counts = (len(score.noise), len(score.unnoticed), "-" if delay is None else delay, len(score.verdicts))
    return ROW.format(site, run, *(size_text(size) if size else 0 for size in (wrong, unbilled)), commands, *counts)


def explanations(score: Score) -> list[str]:
    sections = {
        "wrong": [text for _, text in score.wrong],
        "unbilled": [text for _, text in score.unbilled],
        "warning": [text for _, text in score.delays],
        "open": [f"{month} never becomes final" for month in score.open_months],
        "noise": score.noise,
        "unnoticed": score.unnoticed,
        "verdict": score.verdicts,
        "typed": score.transcript,
    }
    return [f"{title:<9}  {line}" for title, lines in sections.items() for line in lines]


if __name__ == "__main__":
    run_main(main)
