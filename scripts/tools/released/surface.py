"""Extracts and compares a build's *surface*: the commands, settings, metrics and OpenAPI document that programs use."""

import re
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from testkit.checks import Problem
from testkit.process import run

from released.compare import ABSENT, Difference, is_same

ENTRY = re.compile(r" {2,6}(-|<|\[)")
CLIENT = "Client options"
SEE_CLIENT = "`quartermaster --help` for client options"
"""The line by which a command refers to the options that all commands accept."""
HIDDEN = {"": ["bench", "message"], "cluster": ["rollout"]}
"""The commands that the help does not list, by their parent."""
OPEN_LABELS = {"license", "stack", "pool", "owner", "product", "node", "cluster", "cluster_id"}
"""The labels whose values are names of objects. All other labels have a fixed set of values."""
PROSE = {"description", "summary", "title", "example", "examples", "version"}
"""The keys of the OpenAPI document whose values are only meant for people, and may change."""


def sections(text: str) -> dict[str, list[list[str]]]:
    """Returns the entries under each heading of a help text. An entry is a flag or argument, followed by its description."""
    found: dict[str, list[list[str]]] = {}
    part: list[list[str]] = []
    for line in text.splitlines():
        if line and not line.startswith(" "):
            part = found.setdefault(line.removesuffix(":"), []) if line.endswith(":") else []
        elif ENTRY.match(line):
            part.append(re.split(r" {2,}", line.strip(), maxsplit=1))
        elif part and line.strip():
            part[-1].append(line.strip())
    return found


def parse_entry(lines: list[str]) -> tuple[str, dict[str, Any]]:
    """Returns the name of a flag or argument, and its properties, such as the possible values and the default."""
    rest = " ".join(lines[1:])
    values = re.findall(r"- ([\w-]+)(?=:| - |$)", rest.partition("Possible values:")[2])
    if listed := re.search(r"\[possible values: ([^]]+)]", rest):
        values = listed[1].split(", ")
    properties: dict[str, Any] = {"values": values} if values else {}
    for key in ("env", "default", "aliases"):
        annotation = re.search(rf"\[{key}: ([^]\s]+)]", rest)
        if annotation:
            properties[key] = annotation[1].removesuffix("=")

    name = re.search(r"--[\w-]+", lines[0])
    if not name:
        return lines[0], properties
    if short := re.match(r"-\w", lines[0]):
        properties["short"] = short[0]
    return name[0], {**properties, "takes_a_value": "<" in lines[0]}


def help_of(binary: Path, words: tuple[str, ...]) -> str:
    result = run(binary, *words, "--help", check=False)
    if result.returncode != 0:
        raise Problem(f"quartermaster {' '.join(words)} --help ended with {result.returncode}: {result.stderr}")
    return result.stdout


def commands(binary: Path) -> dict[str, Any]:
    """Returns every command with its flags and arguments. The client options are only listed for `quartermaster` itself."""
    found: dict[str, Any] = {}
    with ThreadPoolExecutor(4) as threads:
        level: list[tuple[str, ...]] = [()]
        while level:
            texts = list(threads.map(lambda words: help_of(binary, words), level))
            following = []
            for words, text in zip(level, texts, strict=True):
                properties = found[" ".join(("quartermaster", *words))] = parse_command(text)
                if words and (SEE_CLIENT in text or properties.get(CLIENT) == found["quartermaster"][CLIENT]):
                    properties[CLIENT] = "as at quartermaster"

                listed = "".join(re.findall(r"^(?:\w+ c|C)ommands:\n((?:  .*\n)+)", text, re.MULTILINE))
                names = re.findall(r"^  (\w[\w-]*)", listed, re.MULTILINE)
                hidden = [name for name in HIDDEN.get(" ".join(words), []) if name not in names]
                # A command that has been removed must show up as a difference, and not end the check.
                names += [name for name in hidden if run(binary, *words, name, "--help", check=False).returncode == 0]
                following += [(*words, name) for name in names if name != "help"]
            level = following
    return found


def parse_command(text: str) -> dict[str, Any]:
    parts = {heading: dict(map(parse_entry, entries)) for heading, entries in sections(text).items() if entries}
    arguments = parts.get("Arguments", {})
    # A repeatable argument may still be given once, and an optional one may still be given.
    arguments.update({name.removesuffix("..."): properties for name, properties in arguments.items()})
    arguments.update({f"<{name[1:-1]}>": properties for name, properties in arguments.items() if name.startswith("[")})
    return parts


def settings(found: dict[str, Any]) -> dict[str, Any]:
    """Returns the keys of the configuration files, which are named after the flags, and their environment variables."""
    places = {"serve": ("quartermaster serve", "Node settings"), "agent": ("quartermaster agent", "Agent settings")}
    places["client"] = ("quartermaster", CLIENT)

    def keys(flags: dict[str, Any]) -> dict[str, str | None]:
        return {flag.removeprefix("--").replace("-", "_"): properties.get("env") for flag, properties in flags.items()}

    return {name: keys(found[path][heading]) for name, (path, heading) in places.items()}


def metrics(text: str) -> dict[str, Any]:
    """Returns each metric's type and labels, with the values of the labels that have a fixed set."""
    kinds = dict(re.findall(r"^# TYPE (\S+) (\S+)$", text, re.MULTILINE))
    found: dict[str, Any] = {name: {"type": kind, "labels": {}} for name, kind in kinds.items()}
    for sample in re.finditer(r"^([a-zA-Z_:]\w*)(?:\{(.*)\})? \S+$", text, re.MULTILINE):
        name = sample[1] if sample[1] in found else re.sub(r"_(bucket|sum|count)$", "", sample[1])
        labels = found.setdefault(name, {"type": "untyped", "labels": {}})["labels"]
        for label, value in re.findall(r'(\w+)="((?:[^"\\]|\\.)*)"', sample[2] or ""):
            values = labels.setdefault(label, [])
            if label not in OPEN_LABELS and not name.endswith("_info") and label != "le" and value not in values:
                values.append(value)

    for metric in found.values():
        metric["labels"] = {label: sorted(values) for label, values in sorted(metric["labels"].items())}
    return dict(sorted(found.items()))


def lost(old: Any, new: Any, path: str = "") -> Iterator[Difference]:
    """Yields everything that the old surface has and the new one lacks. The order of lists is ignored."""
    if isinstance(old, dict) and isinstance(new, dict):
        for key, value in old.items():
            if key not in PROSE:
                yield from lost(value, new.get(key, ABSENT), f"{path}.{key}")
    elif isinstance(old, list) and isinstance(new, list):
        for number, value in enumerate(old):
            others = counterparts(value, new)
            if not any(next(lost(value, other), None) is None for other in others):
                closest = others[0] if len(others) == 1 else ABSENT
                yield from lost(value, closest, f"{path}[{number}]")
    elif not is_same(old, new):
        yield Difference(path, old, new)


def counterparts(value: Any, items: list[Any]) -> list[Any]:
    """Returns the items that may correspond to a value: those with the same name, or all if it has no name."""
    if isinstance(value, dict) and "name" in value:
        return [other for other in items if isinstance(other, dict) and other.get("name") == value["name"]]
    return items


def new_requirements(old: dict[str, Any], new: dict[str, Any]) -> Iterator[Difference]:
    """Yields the request fields and parameters that only the new API requires."""
    schemas = old["components"]["schemas"], new["components"]["schemas"]
    for name in sorted(request_schemas(old)):
        now = schemas[1].get(name, {})
        for field in sorted(set(now.get("required", [])) - set(schemas[0][name].get("required", []))):
            yield Difference(f"components.schemas.{name}.required", ABSENT, field)
    for path, methods in old["paths"].items():
        for method, route in methods.items():
            after = new["paths"].get(path, {}).get(method, {})
            known = {parameter["name"] for parameter in route.get("parameters", [])}
            for parameter in after.get("parameters", []):
                if parameter.get("required") and parameter["name"] not in known:
                    yield Difference(f"paths.{path}.{method}.parameters", ABSENT, parameter["name"])


def request_schemas(document: dict[str, Any]) -> set[str]:
    """Returns the names of the schemas that request bodies use, directly or indirectly."""
    bodies = [route.get("requestBody") for methods in document["paths"].values() for route in methods.values()]
    found: set[str] = set()
    todo = set(re.findall(r"#/components/schemas/(\w+)", repr(bodies)))
    while todo:
        name = todo.pop()
        found.add(name)
        todo |= set(re.findall(r"#/components/schemas/(\w+)", repr(document["components"]["schemas"].get(name)))) - found
    return found


def lost_schemas(old: dict[str, Any], new: dict[str, Any]) -> Iterator[Difference]:
    """Yields what the schemas have lost. A required field may become optional in a request, but not in a response."""
    requests = request_schemas(old)
    for name, schema in old["components"]["schemas"].items():
        kept = {key: value for key, value in schema.items() if key != "required" or name not in requests}
        yield from lost({name: kept}, new["components"]["schemas"])
