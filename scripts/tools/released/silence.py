"""Corrects the responses of version 0.7, which took a slave's silence for lost data, and left out silent agents."""

import json
import re
from typing import Any

from released.questions import Question

AGENTS = ("away", "silent")
"""The hosts of the fixture's silent agents. They are in the same stack as the slave `brief`."""
SILENT = ("noticed-moved", *AGENTS, "6A4D2A0C-0000-4000-8000-0000000000AA", "brief", "deleted")
"""The fixture's silent slaves and agents, the newest first."""
LOSSES = ("rotating-1", "noticed-1")
"""The fixture's slaves with notices, the newest first."""
SENTENCE = re.compile(r"Data of slaves? ([^.]+) (is missing, so [^.]+\.)")


def correct(recorded: Question) -> None:
    if recorded["status"] != 200:
        return

    view = recorded["answer"] = reworded(recorded["answer"])
    if recorded["path"] == "/api/v1/attention":
        correct_attention(view["items"])
    elif recorded["path"].startswith("/api/v1/statement?") and isinstance(view, list):
        # One agent has a pool of its own, and the other shares the default pool with `brief`.
        view[:] = [re.sub(r'(,"pool","enterprise",,"away",.*,),$', r'\1"away (silent)",', row) for row in view]
        view[:] = [row.replace('"brief (silent)"', '"brief (silent), silent (silent)"') for row in view]
    elif isinstance(view, dict) and "missing_data" in view:
        if any(entry["slave"] == "brief" for entry in view["missing_data"]):
            view["missing_data"] += [{"slave": host, "reason": "silent", "from": "2026-03-26"} for host in AGENTS]
        view["missing_data"].sort(key=lambda entry: SILENT.index(entry["slave"]) if entry["reason"] == "silent" else -1)
        view["notes"] = [part for note in view["notes"] for part in re.split(r" (?=Data of slave)", note)]


def reworded(response: Any) -> Any:
    """Corrects the sentences and the CSV cells that name slaves."""
    text = SENTENCE.sub(divided, json.dumps(response))
    return json.loads(re.sub(r'(brief \(silent\), [^"\\]*)', r"away (silent), \1, silent (silent)", text))


def divided(sentence: re.Match[str]) -> str:
    """Moves the silent slaves into a sentence of their own."""
    slaves = sentence[1].split(", ")
    if "brief" in slaves:
        slaves = sorted([*slaves, *AGENTS])

    sentences = []
    for group, ending in ((LOSSES, sentence[2]), (SILENT, "may be missing, because reports have stopped.")):
        if names := [name for name in slaves if name in group]:
            sentences.append(f"Data of {'slaves' if len(names) > 1 else 'slave'} {', '.join(names)} {ending}")
    return " ".join(sentences)


def correct_attention(items: list[dict[str, Any]]) -> None:
    """Names the losses, which the silent slaves had displaced, and turns the silence into notes."""
    first = next(number for number, item in enumerate(items) if item["kind"] == "missing_data")
    _, _, newest, rest = items[first : first + 4]
    items[first : first + 4] = [{"kind": "missing_data", "severity": "WARN", "name": name} for name in LOSSES]
    items.append(newest | {"severity": "INFO", "text": newest["text"].replace("lacks", "may lack")})
    items.append(rest | {"severity": "INFO", "text": "more slaves that may lack data: 4", "summarizes": 4})

    # The two problems of a failing agent now come before the silent agent.
    first = next(number for number, item in enumerate(items) if item["kind"] == "agent_problem")
    items.insert(first + 2, items.pop(first))
