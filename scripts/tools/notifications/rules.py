"""Lets promtool evaluate the alert rules on the series of a case."""

import json
import re
from pathlib import Path
from typing import NamedTuple

import yaml
from packages.promql import Labels, promtool
from testkit.checks import expect

from notifications.cases import Case, value_at

Key = frozenset[tuple[str, str]]
"""The labels of an alert, which identify it."""


class Alert(NamedTuple):
    annotations: Labels
    since_seconds: int


Timeline = dict[int, dict[Key, Alert]]
"""The alerts that are firing at each evaluation, by its time in seconds."""


def evaluate(case: Case, rule_file: Path) -> Timeline:
    groups = yaml.safe_load(rule_file.read_text(encoding="utf-8"))["groups"]
    names = [rule["alert"] for group in groups for rule in group["rules"] if "alert" in rule]
    inputs = []
    for series, changes in case.metrics.items():
        values = [value_at(changes, minute) for minute in case.scrapes()]
        inputs.append({"series": series, "values": " ".join("stale" if value is None else str(value) for value in values)})

    # promtool only prints an alert's annotations when a test fails, so this test expects that nothing ever fires.
    test = {
        "interval": f"{case.step}m",
        "input_series": inputs,
        "external_labels": {"manual": "https://quartermaster.example/ui/manual"},
        "alert_rule_test": [{"alertname": name, "eval_time": f"{minute}m"} for minute in case.scrapes() for name in names],
    }
    file = {
        "rule_files": [str(rule_file)],
        "evaluation_interval": f"{case.step}m",
        "group_eval_order": [group["name"] for group in groups],
        "tests": [test],
    }
    return parse_failures(case, "".join(promtool(file)))


def parse_failures(case: Case, output: str) -> Timeline:
    timeline: Timeline = {60 * minute: {} for minute in case.scrapes()}
    for failure in re.split(r"alertname: \w+, time: ", output)[1:]:
        now = seconds(failure.partition(",")[0])
        previous = timeline.get(now - 60 * case.step, {})
        for labels, annotations in re.findall(r"Labels:(.*)\s+Annotations:(.*)", failure):
            key = frozenset(parse_labels(labels).items())
            timeline[now][key] = Alert(parse_labels(annotations), previous[key].since_seconds if key in previous else now)

    expect(any(timeline.values()), f"the case {case.name} raises an alert; promtool printed: {output[:2000]}")
    return timeline


def parse_labels(text: str) -> Labels:
    return {name: json.loads(value) for name, value in re.findall(r'(\w+)=("[^"\\]*(?:\\.[^"\\]*)*")', text)}


def seconds(duration: str) -> int:
    """Parses a duration such as `1h30m`."""
    units = {"s": 1, "m": 60, "h": 3_600, "d": 86_400}
    return sum(int(number) * units[unit] for number, unit in re.findall(r"(\d+)([a-z]+)", duration))
