"""The cluster state that version 0.4 added. `live` and `finish` run the release, and `check` a later build."""

import json

from testkit.client import PASSWORD, Client

from released import budgets, history, identities, prelude
from released.history import DAY
from released.questions import Question, question
from released.user_files import Expect

MAX_AUDITED_REPEATS = 100
PERIOD = "from=2026-03-14&to=2026-03-30"
"""Only closed days, because the seat time of the open day depends on the moment of the request."""


def live(client: Client, day: int) -> None:
    """Adds to one day of the history."""
    if day == 0:
        create_teams(client)
        identities.make(client)
        bind_seats(client)

    client.report("web@first", day + 1, 100 * (day + 1))
    client.report("shop@first", day + 1, 10)
    read_server(client, outside=day)

    if day in (0, len(history.DAYS) - 1):
        audited = sum(is_refusal_audited(client) for _ in range(MAX_AUDITED_REPEATS + 3))
        if audited != MAX_AUDITED_REPEATS:
            client.failures.append(f"{audited} repeated refusals are audit records")


def create_teams(client: Client) -> None:
    """Creates pools with patterns and an owner, a user bound to a pattern, and a token that will expire."""
    client.call(200, "PUT", "/api/v1/user-groups/web-team", {})
    client.command(0, "pool", "create", "team-web", "--quota", "10KB", "--slave", "web@*", "--owner", "web-team")
    client.command(0, "pool", "create", "team-shop", "--quota", "10KB", "--slave", "shop@*", "--slave", "web@shop-*")
    client.call(
        201, "POST", "/api/v1/users", {"name": "web-agent", "password": PASSWORD, "roles": ["reporter"], "slave": "web@*"}
    )
    client.add_password("web-agent", PASSWORD)

    token = client.call(201, "POST", "/api/v1/tokens", {"label": "expires", "ttl_ms": 2 * DAY, "restricted": True})
    client.add_token("expired", token["token"])
    client.call(200, "GET", "/api/v1/whoami", who="expired")


def bind_seats(client: Client) -> None:
    """Leaves two seats held of a bound type, and two of a type that is no longer bound."""
    client.call(201, "POST", "/api/v1/users", {"name": "eda-agent", "password": PASSWORD, "roles": ["reporter"], "source": "eda"})
    client.add_password("eda-agent", PASSWORD)
    for name in ("sim", "cad"):
        client.call(200, "PUT", f"/api/v1/seats/{name}/binding", {"source": "eda", "feature": name, "spare": 1})
        client.call(200, "PATCH", f"/api/v1/seats/{name}", {"lease_ms": 30 * DAY})
        read_server(client, outside=0)
        client.call(201, "POST", "/api/v1/sessions", {"type": name, "workers": 2, "client": "ci-1"}, "ann")
    client.call(204, "DELETE", "/api/v1/seats/cad/binding")


def read_server(client: Client, outside: int) -> None:
    """Reports ten seats of each feature, of which the queue's job uses two."""
    meters = [{"name": name, "unit": "seats", "daily": False, "limit": 10, "used": 2 + outside} for name in ("sim", "cad")]
    reading = {
        "kind": "flexnet",
        "licenses": [],
        "meters": meters,
        "holders": {"interval_ms": 180_000, "hosts": {}},
        "survey": {"age_ms": 30_000, "holders": {"sim": [{"state": "checked_out", "name": "ci-1", "seats": 2}]}},
        "verdict": {"messages": [{"severity": "WARN", "text": "1 of 3 servers is down", "needs_attention": True}]},
    }
    client.call(204, "POST", "/api/v1/sources/eda/readings", reading, "eda-agent")


def is_refusal_audited(client: Client) -> bool:
    """Repeats a refused request. Returns false if it is stored as a bulk record (format 5)."""
    last = client.call(200, "GET", "/api/v1/cluster")["applied_seq"]
    client.call(409, "POST", "/api/v1/sessions", {"type": "sim", "workers": 11}, "max")
    return bool(client.call(200, "GET", f"/api/v1/journal?after={last}&actor=max&audit=true")["records"])


def finish(client: Client) -> list[Question]:
    """Adds what must still be fresh when the fixture is opened, and returns the requests to record."""
    read_server(client, outside=4)
    client.add_token("job", identities.sign_in_job(client, 200, "42"))
    budgets.make(client)
    # A token's use is recorded in the background once an hour, which must not happen while responses are compared.
    for who in ("monitoring", "person"):
        client.call(200, "GET", "/api/v1/whoami", who=who)
    # The daily checkpoints have neither the job's login nor the counts of the open day.
    prelude.write_checkpoint(client)

    paths = [f"statement?{PERIOD}{more}" for more in ("", "&cost=1000.01", "&stack=renewed", "&type=sim&cost=70", "&format=csv")]
    paths += [f"renewals?{PERIOD}&within=365", f"renewals?{PERIOD}&format=csv", f"usage/totals?{PERIOD}&by=slave"]
    paths += ["attention", "oidc", "sources/eda", "sources/eda/days?from=2026-03-26&to=2026-03-31"]
    requests = [question(f"/api/v1/{path}") for path in paths]
    requests += [question("/api/v1/whoami", who) for who in ("person", "job", "expired", "web-agent", "eda-agent")]
    requests += [question(f"/api/v1/{path}", "person") for path in ("pools", "pools/team-shop", "slaves")]

    body = json.dumps({"slaves": ["web@first", "shop@first"]})
    headroom = question("/api/v1/headroom", "web-agent", method="POST", body=body, headers={"content-type": "application/json"})
    return [*requests, headroom]


def check_patterns(expect: Expect, client: Client) -> None:
    for slave, pool in (("web@new", "team-web"), ("web@shop-1", "team-shop"), ("shop@new", None)):
        report = {"slave": slave, "sequence": 1, "rows": [{"bytes": 7}]}
        client.call(200, "POST", "/api/v1/usage", {"reports": [report]}, "web-agent")
        if pool is None:
            client.call(404, "GET", f"/api/v1/slaves/{slave}")
            continue
        used = client.call(200, "GET", f"/api/v1/pools/{pool}")["slaves_used_bytes"]
        expect(f"the bytes of {slave} in {pool}", 7, used.get(slave))


def check_bindings(client: Client) -> None:
    # By the release's last reading, three of ten seats are free: two are held, four are outside, and one is spare.
    client.call(409, "POST", "/api/v1/sessions", {"type": "sim", "workers": 4}, "job")
    client.call(201, "POST", "/api/v1/sessions", {"type": "sim", "workers": 3}, "job")

    read_server(client, outside=3)
    client.call(201, "POST", "/api/v1/sessions", {"type": "sim"}, "job")
    client.call(409, "POST", "/api/v1/sessions", {"type": "sim"}, "job")
    client.call(403, "POST", "/api/v1/sources/daily/readings", {"kind": "splunk", "problem": "unauthorized"}, "eda-agent")


def check(expect: Expect, client: Client) -> None:
    """Checks that the release's state still determines the outcome of new requests."""
    expect("a refusal beyond the release's daily count is audited", False, is_refusal_audited(client))
    check_patterns(expect, client)
    check_bindings(client)
    identities.check(expect, client)
    budgets.check(expect, client)
    expect("requests that depend on the state of rules 8", [], client.failures)
