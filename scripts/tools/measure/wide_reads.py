"""Lists the reads of a site for `scripts/bench wide`.

Routes come from the OpenAPI document, commands from the help, and screens from the console's table, so a new one is
included. The vendors' routes are those that the check of released data requests.
"""

import re
from collections.abc import Iterator
from typing import Any, NamedTuple
from urllib.parse import unquote

from released import questions, surface
from testkit import ROOT
from testkit.client import Client

from measure.vendors import SLAVE

SCREENS = ROOT / "crates/console/src/screens/mod.rs"
# The tables cannot tell which values of a free parameter are costly.
MORE_PATHS = (
    "/api/v1/renewals?within=730",
    "/api/v1/statement?period=last-365-days",
    "/api/v1/journal?search=nowhere",
    "/services/licenser/slaves?count=0",
)
MORE_COMMANDS = (
    "slave list -o csv",
    "status --all",
    "usage history --top --by slave",
    "journal tail --actor user-1",
    "journal tail --object user-1",
    "journal tail --object p1",
)
# These have no dry run, and write a file.
SAVING_COMMANDS = ("backup save {file}", "report make --period this-month --out {file}")


class Read(NamedTuple):
    path: str = ""
    command: str = ""

    def __str__(self) -> str:
        return self.path or f"quartermaster {self.command}"


def examples(client: Client) -> dict[str, str]:
    """Returns the name of one object of each kind, by the word for that kind in routes, commands and screens."""
    names = {"pool": "p1", "slave": SLAVE, "stack": "enterprise", "group": "Enterprise", "user": "user-1", "role": "viewer"}
    names |= {"user-group": "team", "seat": "sim", "seat-type": "sim", "source": "eda", "journal": "100", "record": "100"}
    for kind, field in {"license": "id", "key": "id", "message": "id", "session": "seat"}.items():
        names[kind] = unquote(next(iter(questions.names(client, f"{kind}s?limit=1", field)), "none"))
    return names


def routes(client: Client, names: dict[str, str]) -> Iterator[str]:
    """Yields every GET route, and again with each value of `by` and `sort`, and with all items."""
    document: dict[str, Any] = client.call(200, "GET", "/api/v1/openapi.json")
    for template, operations in document["paths"].items():
        if "get" not in operations:
            continue
        kind = template.split("/")[3].removesuffix("s")
        path = re.sub(r"\{\w+}", names.get(kind, "unknown"), template)
        yield path

        for parameter in operations["get"].get("parameters", []):
            if parameter.get("name") in ("by", "sort"):
                yield from (f"{path}?{parameter['name']}={value}" for value in parameter["schema"]["enum"])
            elif parameter.get("name") == "all":
                yield f"{path}?all=true"


def vendor_routes(client: Client) -> Iterator[str]:
    for entry in [*questions.splunk(client), *questions.elastic(), *questions.redis(), *questions.immuta(client)]:
        # Splunk's JSON form, and the routes that describe an endpoint, cost no more than the others.
        if not re.search(r"output_mode|/_new|/_reload|/acl", entry["path"]):
            yield entry["path"].replace("/pools/web", "/pools/p1")
    yield "/svc/licenses"


def screens(names: dict[str, str]) -> Iterator[str]:
    queries = {"slaves": "name=p1", "feature": "source=eda&name=sim"}
    for screen in re.findall(r'^ +"([\w-]*)" => \w+::\w+\(visit\)\.boxed\(\)', SCREENS.read_text(encoding="utf-8"), re.MULTILINE):
        query = queries.get(screen) or (f"name={names[screen]}" if screen in names and screen != "journal" else "")
        yield f"/ui/{screen}?{query}".removesuffix("?")


def commands(client: Client, names: dict[str, str]) -> Iterator[str]:
    """Yields every command that has no subcommands, as a dry run. That changes nothing, whatever the command is."""
    found = surface.commands(client.node.binary)
    for name, help_text in found.items():
        words = name.split()[1:]
        if not words or any(other.startswith(f"{name} ") for other in found):
            continue
        if any(
            argument.startswith("<") and f"[{argument[1:-1]}]" not in help_text["Arguments"]
            for argument in help_text.get("Arguments", {})
        ):
            words.append(names.get(words[0], "unknown"))
        yield " ".join([*words, "--dry-run"])


def all_reads(client: Client) -> dict[str, Read]:
    """Returns the reads by a name that is the same at every site."""
    names = examples(client)
    paths = [*routes(client, names), *vendor_routes(client), *screens(names), *MORE_PATHS, "/metrics"]
    lines = [*commands(client, names), *MORE_COMMANDS, *SAVING_COMMANDS]
    reads = [*(Read(path=path) for path in paths), *(Read(command=line) for line in lines)]

    ids = "|".join([r"[0-9a-fA-F]{16,}", r"(?<=/sessions/)\d+", r"(?<=/messages/).*", r"(?<=/slaves/)[^/]+", r"(?<=/peers/).*"])
    return {re.sub(ids, "ID", str(read)): read for read in reads}
