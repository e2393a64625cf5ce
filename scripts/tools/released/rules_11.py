"""The state that version 0.7 added. `check` runs a later build, and the other functions run the release."""

import json
import re

from testkit.client import Client
from testkit.web import Response, mock_server

from released import archive_agent, exits, former_id, notices, shared_queue, user_files
from released.questions import Question, question
from released.user_files import Expect


def live(client: Client, day: int) -> None:
    """Adds to one day of the history."""
    notices.live(client, day)
    if day == 0:
        shared_queue.make(client)
    if day == 4:
        archive_agent.make(client)


def finish(client: Client) -> list[Question]:
    """Adds what must still be fresh when the fixture is opened, and returns the requests to record."""
    notices.finish(client)
    archive_agent.finish(client)
    shared_queue.finish(client)

    paths = ["journal?after=0&limit=5&kind=report_notices", f"slaves/{notices.SLAVE}/identity?host=destination-1"]
    paths += ["pools?state=over", "renewals?period=observed"]
    return [question(f"/api/v1/{path}") for path in paths]


def check_saved_members(expect: Expect, client: Client) -> None:
    """Checks that a saved login turns to the members that the release has discovered when its own address fails."""
    folder = client.home / user_files.FOLDER
    file = folder / "config" / "quartermaster" / "contexts.toml"
    released_api = f'"http://127.0.0.1:{json.loads((folder / "ports.json").read_text(encoding="utf-8"))[-1]}"'

    with mock_server(lambda _: Response(503, "application/json", json.dumps(exits.NO_QUORUM))) as server:
        text = re.sub(r"(?m)^addr = \[[^]]*]", f'addr = ["{server.url}"]', file.read_text(encoding="utf-8"))
        file.write_text(text.replace(released_api, f'"{client.node.api}"'), encoding="utf-8")
        pool = json.loads(user_files.command(client, "pool", "show", notices.POOL, "-o", "json"))
    expect("a pool that is read through a saved member", notices.POOL, pool["name"])


def check(expect: Expect, client: Client, release: tuple[int, ...]) -> None:
    """Checks that the release's state still determines the outcome of new requests."""
    shared_queue.check(expect, client)
    notices.check(expect, client)
    archive_agent.check(expect, client)
    former_id.check(expect, client, release)
    check_saved_members(expect, client)
    expect("requests that depend on the state of rules 11", [], client.failures)
