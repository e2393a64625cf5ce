"""Plays incidents through the alert rules and Alertmanager, and compares the messages with prometheus/messages.test.txt."""

import argparse
import difflib
import itertools
import re
import textwrap
from collections.abc import Iterator
from pathlib import Path

import yaml
from testkit import ROOT
from testkit.checks import Problem, expect_equal
from testkit.tool import run_main, temp_dir

from notifications import receivers
from notifications.alertmanager import Alertmanager
from notifications.cases import Case, all_cases
from notifications.receivers import Message
from notifications.rules import Timeline, evaluate
from notifications.schedule import Flush, flushes

EXPECTED = ROOT / "prometheus/messages.test.txt"
HEADER = """\
The messages that the sample configurations send, checked by `scripts/test messages`. Times count from the first scrape.
Slack's text is only shown if it differs from the mail's in more than the form of the last link.
"""
SAMPLES = {"mail": receivers.mail, "slack": receivers.slack}


def deliver(sample: str, folder: Path, played: list[tuple[Case, Timeline]]) -> list[Message]:
    """Returns what a sample sends in all cases. Groups are independent, so each round has one flush of every group."""
    config = yaml.safe_load((folder / f"alertmanager.{sample}.yml").read_text(encoding="utf-8"))
    config["templates"] = [str(folder / name) for name in config["templates"]]

    with temp_dir() as work, SAMPLES[sample](config) as messages:
        manager = Alertmanager(config, work / sample)
        groups = manager.groups({key for _, timeline in played for alerts in timeline.values() for key in alerts})
        groups.sort(key=lambda group: min(sorted(key) for key in group.members))

        rounds: dict[int, dict[str, Flush]] = {}
        for (case, timeline), (number, group) in itertools.product(played, enumerate(groups)):
            for index, flush in enumerate(flushes(group, timeline, 60 * case.minutes)):
                rounds.setdefault(index, {})[f"{case.name}/{flush.at_seconds:05}/{number:03}"] = flush
        for due in rounds.values():
            manager.flush(due)
        return sorted(messages)


def describe(case: Case, mails: list[Message], posts: list[Message]) -> Iterator[str]:
    yield f"\n==== {case.story}\n"
    for mail, post in zip(mails, posts, strict=True):
        name, at_seconds, _ = mail.tag.split("/")
        if name != case.name:
            continue
        yield f"---- Minute {int(at_seconds) / 60:g}\n{mail.heading}\n{post.heading}\n\n{textwrap.indent(mail.text, '    ')}\n"
        if re.sub(r"<(\S+)\|What to do>$", r"What to do: \1", post.text) != mail.text:
            yield f"In Slack:\n\n{textwrap.indent(post.text, '    ')}\n"


def transcript(folder: Path, cases: list[Case]) -> str:
    played = [(case, evaluate(case, folder / "alerts.rules.yml")) for case in cases]
    mails, posts = (deliver(sample, folder, played) for sample in SAMPLES)
    expect_equal([post.tag for post in posts], [mail.tag for mail in mails], "Slack gets a message for each mail")
    return "\n".join([HEADER, *(part for case in cases for part in describe(case, mails, posts))])


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/tool notifications", description=__doc__)
    parser.add_argument("--files", type=Path, default=ROOT / "prometheus", help="the directory of the rules and samples")
    parser.add_argument("--actual", type=Path, required=True, help="where to write the messages if they differ")
    arguments = parser.parse_args()

    actual, expected = transcript(arguments.files.resolve(), all_cases()), EXPECTED.read_text(encoding="utf-8")
    if actual != expected:
        arguments.actual.parent.mkdir(parents=True, exist_ok=True)
        arguments.actual.write_text(actual, encoding="utf-8")
        print("\n".join(difflib.unified_diff(expected.splitlines(), actual.splitlines(), "expected", "actual", lineterm="")))
        raise Problem(f"the messages have changed. If that is intended, run: cp {arguments.actual} {EXPECTED.relative_to(ROOT)}")


if __name__ == "__main__":
    run_main(main)
