"""Copies of the licenses of all five vendors, and the keys that signed them (since 0.9).

`check` runs a later build, and `make` runs the release.
"""

import json

from testkit.checks import expect_equal
from testkit.client import Client

from released import user_files
from released.history import SERIES_PREFIX
from released.user_files import Expect

FOLDER = f"{user_files.FOLDER}/vendors"
START = 1_772_323_200
"""1 March 2026, in seconds."""
END = 1_861_920_000
"""1 January 2029, in seconds. A copy only replaces a license of Elasticsearch or Redis Enterprise that ends no later."""

SPLUNK = {"license_hash": "A1" * 32, "label": "Copied", "quota": 7 << 20, "creation_time": START, "expiration_time": END}
ELASTIC = {
    "uid": "copied",
    "type": "platinum",
    "issued_to": "Harbour Freight",
    "issuer": "API",
    "max_nodes": 60,
    "issue_date_in_millis": START * 1000,
    "expiry_date_in_millis": END * 1000,
}
REDIS = {
    "owner": "Corp Example Ltd",
    "shards_limit": 70,
    "ram_shards_limit": 50,
    "flash_shards_limit": 20,
    "features": ["bigstore"],
    "activation_date": "2026-03-01T00:00:00Z",
    "expiration_date": "2029-01-01T00:00:00Z",
}
IMMUTA = {
    "id": 1,
    "uuid": f"{SERIES_PREFIX}30",
    "seats": 25,
    "createdAt": "2026-03-01T00:00:00.000Z",
    "expires": "2029-01-01T00:00:00.000Z",
}
NUIX = {"shortname": "copied", "description": "Copied", "configuredCount": 12, "configuredWorkers": 24, "expiry": END * 1000}
RESPONSES = {
    "splunk.json": {"entry": [{"content": SPLUNK}]},
    "elastic.json": {"license": ELASTIC},
    "redis.json": REDIS,
    "immuta.json": [IMMUTA],
    "nuix.json": [NUIX],
}


def save(client: Client, name: str, response: object) -> None:
    (client.home / FOLDER / name).write_text(json.dumps(response) + "\n", encoding="utf-8")


def copy_all(client: Client) -> list[str]:
    """Copies the licenses in the saved responses, and returns the actions in the order of `RESPONSES`."""
    arguments = ["license", "issue", "--from", *RESPONSES, "--limit-accounts", "-o", "json", *client.login_flags()]
    result = json.loads(user_files.command(client, *arguments, folder=client.home / FOLDER))
    actions = {item["file"]: item["action"] for item in result["items"]}
    return [actions[name] for name in RESPONSES]


def make(client: Client) -> None:
    (client.home / FOLDER).mkdir(parents=True)
    for name, response in RESPONSES.items():
        save(client, name, response)
    expect_equal(copy_all(client), ["created", "replaced", "replaced", "created", "created"], "the actions for new copies")


def check(expect: Expect, client: Client) -> None:
    keys = client.call(200, "GET", "/api/v1/keys")["total"]
    expect("the actions for the release's copies", ["unchanged"] * len(RESPONSES), copy_all(client))

    save(client, "elastic.json", {"license": {**ELASTIC, "max_nodes": 61}})
    save(client, "nuix.json", [{**NUIX, "configuredCount": 13}])
    expect("the actions after two purchases", ["unchanged", "replaced", "unchanged", "unchanged", "replaced"], copy_all(client))
    expect("the number of keys after signing with those of the release", keys, client.call(200, "GET", "/api/v1/keys")["total"])
