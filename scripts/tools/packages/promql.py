"""Helpers for the checks of the alert rules and the dashboards."""

import json
import re
import tempfile
from typing import Any

from testkit.process import run

IDENTITY = ("job", "cluster", "namespace", "service")
"""The labels that identify a cluster. A static configuration sets the first two, and the Operator all but `cluster`."""
KEYWORDS = {"and", "or", "unless", "bool", "offset", "group_left", "group_right"}

Labels = dict[str, str]


def series(name: str, labels: Labels) -> str:
    return name + "{" + ",".join(f'{label}="{value}"' for label, value in labels.items()) + "}"


def parse_series(text: str) -> tuple[str, Labels]:
    name, _, labels = text.partition("{")
    return name, dict(re.findall(r'(\w+)="((?:[^"\\]|\\.)*)"', labels))


def selectors(query: str) -> list[tuple[str, str]]:
    """Returns the name and the label matchers of each metric that a query reads."""
    query = re.sub(r"\b(by|on|without|ignoring|group_left|group_right) ?\([\w, ]*\)", "", query)
    tokens = re.findall(r'"[^"]*"|\[[^]]*\]|\d[\w.]*|([A-Za-z_][\w:]*)(\s*\(|{(?:"[^"]*"|[^}])*})?', query)
    return [(name, rest) for name, rest in tokens if name and name not in KEYWORDS and not rest.endswith("(")]


def promtool(tests: dict[str, Any]) -> list[str]:
    """Runs the content of a test file, and returns promtool's output if a test fails."""
    with tempfile.NamedTemporaryFile("w", encoding="utf-8") as file:
        json.dump(tests, file)
        file.flush()
        result = run("promtool", "test", "rules", file.name, check=False, timeout=None)
    return [result.stdout + result.stderr] if result.returncode else []
