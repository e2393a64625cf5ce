"""Six license days of requests, which create every kind of object and every refusal that a client can cause."""

import json
from collections.abc import Callable

from testkit.client import PASSWORD, Client
from testkit.node import Node

DAY = 24 * 3_600_000
SLAVES = [f"6A4D2A0C-0000-4000-8000-{number:012}" for number in range(1, 21)]
SERIES_PREFIX = "5f0c2f3e-8d0e-4a55-9d70-0d8b3c1f6a"


def first_day(client: Client) -> None:
    """Creates the keys, licenses, pools and users."""
    keys(client)
    licenses(client)
    pools(client)
    people(client)
    credentials(client)
    usage(client, 1)
    exceed_quotas(client, 1)
    membership(client)


def keys(client: Client) -> None:
    for name, algorithm in (("first", "ed25519"), ("second", "rsa"), ("third", "ed25519"), ("stranger", "ed25519")):
        public = client.new_issuer(name, algorithm)
        if name != "stranger":
            client.call(201, "POST", "/api/v1/keys", {"public_key": public, "label": f"{name} issuer"})
    public = (client.home / "issuer" / "first.pub").read_text(encoding="utf-8")
    client.call(409, "POST", "/api/v1/keys", {"public_key": public, "label": "again"})
    client.call(400, "POST", "/api/v1/keys", {"public_key": "no key"})
    client.call(404, "DELETE", "/api/v1/keys/ed25519:0000000000000000")


def licenses(client: Client) -> None:
    client.install(
        201, "enterprise", {"id": f"{SERIES_PREFIX}01", "label": "One gigabyte", "owner": "Harbour Freight", "quota": "1GB"}
    )
    client.call(409, "POST", "/api/v1/licenses", (client.home / "licenses" / "enterprise.license").read_text(encoding="utf-8"))
    client.install(201, "ends-soon", {"label": "Ends on the third day", "quota": "10MB", "expires": "2026-03-28T12:00:00Z"})
    client.install(201, "begins-soon", {"label": "Begins on the fourth day", "quota": "20MB", "starts": "2026-03-29T12:00:00Z"})
    client.install(201, "future", {"label": "Next year's", "quota": "5GB", "starts": "2027-01-01T00:00:00Z"})
    client.install(
        400, "expired", {"label": "Too old", "quota": "1GB", "issued": "2025-01-01T00:00:00Z", "expires": "2026-01-01T00:00:00Z"}
    )

    small = {"label": "Small", "stack": "small", "quota": 2048, "max_violations": 2, "window_period": 30}
    client.install(201, "small", small)
    client.install(201, "syslog", {"label": "Syslog only", "stack": "syslog", "quota": "10MB", "sourcetypes": ["syslog"]})
    client.install(400, "bad-stack", {"label": "Elsewhere", "stack": "enterprise", "group": "Free", "quota": "1GB"})

    client.install(400, "unsigned", {"label": "A stranger's", "quota": "1GB"}, key="stranger")
    client.install(201, "distrusted", {"label": "Its key goes", "stack": "small", "quota": 1024}, key="third")
    third = next(key["id"] for key in client.call(200, "GET", "/api/v1/keys")["items"] if key["label"] == "third issuer")
    client.call(204, "DELETE", f"/api/v1/keys/{third}")
    client.install(400, "after-distrust", {"label": "Too late", "quota": "1GB"}, key="third")

    seats = [{"type": "review", "count": 3, "workers": 6, "description": "Review"}, {"type": "studio", "count": 1}]
    client.install(201, "seats", {"label": "Seats", "seats": seats})
    client.install(
        201, "spring", {"label": "Spring", "seats": [{"type": "spring", "count": 1}], "expires": "2026-03-27T09:00:00Z"}
    )

    removed = client.install(201, "removed", {"label": "Removed", "quota": "1MB"})
    client.call(204, "DELETE", f"/api/v1/licenses/{removed}")
    client.call(404, "DELETE", f"/api/v1/licenses/{removed}")
    revoked = client.install(201, "revoked", {"id": f"{SERIES_PREFIX}02", "label": "Revoked", "quota": "1MB"})
    client.call(204, "POST", f"/api/v1/licenses/{revoked}/revoke?series=true")
    client.install(409, "revoked-series", {"id": f"{SERIES_PREFIX}02", "label": "Revoked, next issue", "quota": "2MB"})
    client.call(404, "POST", f"/api/v1/licenses/{removed}/revoke?series=true")
    client.call(400, "POST", "/api/v1/licenses", {"format": "nothing"})

    xml = client.sign("splunk", {"label": "Example Corp production", "quota": "10GB"}, "splunk")
    client.post_form(201, "licenser/licenses", name="production.lic", payload=xml)
    client.post_form(409, "licenser/licenses", name="production.lic", payload=xml)

    client.command(0, "license", "grant", "splunk_free")
    client.call(409, "POST", "/api/v1/grants", {"grant": "splunk_free"})
    client.call(201, "POST", "/api/v1/grants", {"grant": "splunk_forwarder"})
    client.call(201, "POST", "/api/v1/grants", {"grant": "splunk_trial"})
    client.call(409, "POST", "/api/v1/grants", {"grant": "splunk_trial"})
    client.call(400, "POST", "/api/v1/grants", {"grant": "everything"})

    client.call(200, "POST", "/api/v1/groups/Free/activate")
    client.call(409, "DELETE", f"/api/v1/licenses/{active_license(client, 'free')}")
    client.post_form(200, "licenser/groups/Enterprise", is_active="1")
    client.call(404, "POST", "/api/v1/groups/Nowhere/activate")
    client.call(409, "POST", "/api/v1/groups/Lite/activate")


def active_license(client: Client, stack: str) -> str:
    return str(client.call(200, "GET", f"/api/v1/stacks/{stack}")["licenses"][0])


def pools(client: Client) -> None:
    web = {"name": "web", "stack": "enterprise", "quota": "50MB", "slaves": SLAVES[:4], "description": "web servers"}
    client.call(201, "POST", "/api/v1/pools", web, idempotency_key="web once")
    client.call(201, "POST", "/api/v1/pools", web, idempotency_key="web once")
    client.call(422, "POST", "/api/v1/pools", {**web, "name": "other"}, idempotency_key="web once")
    client.call(409, "POST", "/api/v1/pools", web)

    client.post_form(201, "licenser/pools", name="databases", quota="100MB", stack_id="enterprise", slaves=",".join(SLAVES[4:8]))
    client.command(0, "pool", "create", "batch", "--quota", "1MB", "--description", "at night", "--slave", SLAVES[8])
    client.command(0, "pool", "edit", "batch", "--quota", "2MB")
    client.call(200, "PATCH", "/api/v1/pools/web", {"slaves": [SLAVES[9]], "append_slaves": True})
    client.post_form(200, "licenser/pools/databases", description="everything with tables")

    client.call(409, "PATCH", "/api/v1/pools/batch", {"slaves": [SLAVES[0]]})
    client.call(409, "PATCH", "/api/v1/pools/batch", {"slaves": ["*"]})
    client.call(409, "PATCH", "/api/v1/pools/batch", {"quota": "MAX"})
    client.call(409, "PATCH", "/api/v1/pools/batch", {"quota": "2TB"})
    client.call(409, "PATCH", "/api/v1/pools/batch", {"slaves": [f"many-{number}" for number in range(10_001)]})
    client.call(404, "PATCH", "/api/v1/pools/nothing", {"quota": 1})
    client.call(404, "POST", "/api/v1/pools", {"name": "lost", "stack": "nothing", "quota": 1})
    client.call(400, "POST", "/api/v1/pools", {"name": "free", "stack": "free", "quota": 1})
    client.call(400, "POST", "/api/v1/pools", {"name": "a/b", "stack": "enterprise", "quota": 1})

    fixed = client.call(200, "GET", "/api/v1/stacks/free")["pools"][0]
    client.call(409, "DELETE", f"/api/v1/pools/{fixed}")
    client.call(201, "POST", "/api/v1/pools", {"name": "gone", "stack": "enterprise", "quota": 1})
    client.call(204, "DELETE", "/api/v1/pools/gone")


def people(client: Client) -> None:
    client.call(200, "PUT", "/api/v1/roles/night-shift", {"rights": ["view", "read_journal"]})
    client.call(200, "PUT", "/api/v1/roles/keeper", {"rights": ["view", "manage_users"]})
    client.call(200, "PUT", "/api/v1/roles/gone", {"rights": ["view"]})
    client.call(204, "DELETE", "/api/v1/roles/gone")
    client.call(404, "DELETE", "/api/v1/roles/gone")
    client.call(409, "DELETE", "/api/v1/roles/admin")
    client.call(400, "PUT", "/api/v1/roles/strange", {"rights": ["fly"]})
    client.call(409, "PATCH", "/api/v1/users/admin", {"disabled": True})

    roles = {"ann": ["seat_holder", "viewer"], "bob": ["operator"], "cid": ["night-shift"], "eve": [], "kim": ["keeper"]}
    roles |= {"lou": ["viewer"], "max": ["seat_holder"], "ned": ["seat_holder"]}
    for name, held in roles.items():
        client.call(201, "POST", "/api/v1/users", {"name": name, "password": f"{name}'s own password", "roles": held})
        client.add_password(name, f"{name}'s own password")
    client.call(201, "POST", "/api/v1/users", {"name": "idx1", "password": PASSWORD, "roles": ["reporter"], "slave": SLAVES[0]})
    client.add_password("idx1", PASSWORD)
    client.add_password("stranger", "no password of anybody")

    client.call(409, "POST", "/api/v1/users", {"name": "ann", "password": PASSWORD})
    client.call(404, "POST", "/api/v1/users", {"name": "new", "password": PASSWORD, "roles": ["nothing"]})
    client.call(409, "DELETE", "/api/v1/roles/night-shift")
    client.call(403, "PUT", "/api/v1/roles/more", {"rights": ["manage_trust"]}, "kim")
    client.call(403, "POST", "/api/v1/pools", {"name": "x", "stack": "enterprise", "quota": 1}, "cid")

    client.call(200, "PUT", "/api/v1/user-groups/lab", {"roles": ["viewer"], "members": ["ann", "bob"]})
    client.call(200, "PATCH", "/api/v1/user-groups/lab", {"add": ["cid"], "remove": ["bob"]})
    client.call(200, "PUT", "/api/v1/roles/of-group", {"rights": ["view"]})
    client.call(200, "PUT", "/api/v1/user-groups/others", {"roles": ["of-group"], "members": ["max"]})
    client.call(409, "DELETE", "/api/v1/roles/of-group")
    client.call(200, "PUT", "/api/v1/user-groups/gone", {"members": ["ned"]})
    client.call(204, "DELETE", "/api/v1/user-groups/gone")
    client.call(404, "PATCH", "/api/v1/user-groups/gone", {"add": ["ann"]})

    client.call(200, "PATCH", "/api/v1/users/cid", {"disabled": True})
    client.call(401, "GET", "/api/v1/whoami", who="cid")
    client.call(204, "PUT", "/api/v1/users/bob/password", {"password": "bob's second password"}, "bob")
    client.add_password("bob", "bob's second password")
    client.call(204, "DELETE", "/api/v1/users/eve")
    client.call(404, "PATCH", "/api/v1/users/eve", {"disabled": False})


def credentials(client: Client) -> None:
    client.call(200, "POST", "/api/v1/login", {"username": "ann", "password": "ann's own password", "label": "laptop"}, "nobody")
    created = client.call(201, "POST", "/api/v1/tokens", {"label": "monitoring", "ttl_ms": 100 * DAY})
    client.add_token("monitoring", created["token"])
    gone = client.call(201, "POST", "/api/v1/tokens", {"user": "bob", "label": "lost"})
    client.call(204, "DELETE", f"/api/v1/tokens/{gone['id']}")
    client.call(404, "DELETE", f"/api/v1/tokens/{gone['id']}")
    client.call(400, "POST", "/api/v1/tokens", {"label": "too short", "ttl_ms": 1})
    client.post_form(200, "auth/login", "nobody", username="bob", password="bob's second password")
    for attempt in range(6):
        client.call(401 if attempt < 5 else 429, "POST", "/api/v1/login", {"username": "lou", "password": "guess"}, "nobody")


def membership(client: Client) -> None:
    """Creates and revokes a ticket, and then adds and removes a second node."""
    body = {"secret_hash": "2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824"}
    created = client.call(201, "POST", "/api/v1/cluster/tickets", body)
    client.call(204, "DELETE", f"/api/v1/cluster/tickets/{created['node']}")
    client.call(404, "DELETE", f"/api/v1/cluster/tickets/{created['node']}")
    client.call(409, "POST", "/api/v1/cluster/members/7/promote")

    second = Node(client.node.binary, client.home / "second", client.home / "second.log", client.clock, ["--plain-peers"])
    ticket = client.home / "second.ticket"
    client.command(0, "cluster", "ticket", "--operator-dir", client.home / "operator", "--out", ticket, "--host", "127.0.0.1")
    names = ["--node-name", "n2", "--peer", second.peer, "--api", second.api, "--plain-peers"]
    client.offline(0, "cluster", "join", "--ticket", ticket, "--data-dir", second.data, *names)
    try:
        second.start()
        node = client.call(200, "GET", "/api/v1/cluster")["members"][-1]["id"]
        client.command(0, "cluster", "promote", node)
        client.command(0, "cluster", "remove", node, "--yes")
    finally:
        second.stop()


def usage(client: Client, day: int) -> None:
    """Sends a day's ordinary usage, as single reports and as a batch."""
    for number, slave in enumerate(SLAVES[:12]):
        client.report(slave, day, 1000 * day + number, sourcetype=["syslog", "nginx", "app"][number % 3])
    rows = [{"bytes": day * 10 + row, "source": f"/var/log/{row}.log", "sourcetype": "log"} for row in range(5)]
    client.call(
        200, "POST", "/api/v1/usage", {"reports": [{"slave": slave, "sequence": day, "rows": rows} for slave in SLAVES[12:]]}
    )


def second_day(client: Client) -> None:
    """Sends every kind of invalid report, changes the settings, and takes seats."""
    usage(client, 2)
    exceed_quotas(client, 2)
    reports(client)
    settings(client)
    client.call(409, "POST", "/api/v1/sessions", {"type": "spring"}, "ann")
    seats(client)


def reports(client: Client) -> None:
    slave, yesterday = SLAVES[0], {"time": "2026-03-26T11:00:00Z"}
    statuses = [
        client.report(slave, 2, 0),
        client.report(slave, 9, 5),
        client.report(slave, 5, 5),
        client.report(slave, 10, 7, **yesterday),
    ]
    statuses += [client.report(slave, 11, 7, time="2026-01-01T00:00:00Z"), client.report(slave, 1, 3, epoch="second disk")]
    statuses += [client.report(slave, 12, 1, pool="databases"), client.report("forget-me", 1, 4)]
    expected = ["duplicate", "accepted", "accepted", "late", "refused", "accepted", "accepted", "accepted"]
    if statuses != expected:
        client.failures.append(f"reports are {statuses}, not {expected}")

    for epoch in "abcd":
        client.report(SLAVES[1], 1, 1, epoch=epoch)
    client.report(SLAVES[1], 50, 1, epoch="")
    for sequence in range(100, 170, 2):
        client.report(SLAVES[2], sequence, 1)
    client.report(SLAVES[2], 101, 1)

    named = {"slave": SLAVES[3], "report_id": "r-1", "time": "2026-03-27T10:00:00Z", "rows": [{"bytes": 8}]}
    odd = [named, named, {**named, "report_id": "r-2", "time": None}, {"slave": SLAVES[3], "rows": [{"bytes": 1}]}]
    odd += [{"slave": SLAVES[3], "sequence": 80, "rows": [{"bytes": 2**60}]}, {"slave": "", "sequence": 1, "rows": []}]
    odd += [{"slave": SLAVES[3], "sequence": 81, "rows": [], "levels": {"ram_shards": 3, "flash_shards": 1, "nodes": 4}}]
    client.call(200, "POST", "/api/v1/usage", {"reports": odd})
    foreign = {"slave": SLAVES[1], "sequence": 90, "rows": [{"bytes": 1}]}
    client.call(200, "POST", "/api/v1/usage", {"reports": [foreign]}, "idx1")

    lines = "\n".join([json.dumps({"slave": SLAVES[5], "sequence": 20 + line, "rows": [{"bytes": line}]}) for line in range(4)])
    client.call(200, "POST", "/api/v1/usage", f"{lines}\nno report\n", content_type="application/x-ndjson")
    client.call(200, "PATCH", "/api/v1/settings", {"squash_threshold": 20})
    rows = [{"bytes": row + 1, "source": f"/srv/{row}", "sourcetype": "app"} for row in range(60)]
    client.call(200, "POST", "/api/v1/usage", {"slave": SLAVES[6], "sequence": 30, "rows": rows})
    client.command(0, "usage", "report", "--slave", SLAVES[7], "--sequence", 40, "--bytes", "1MB", "--sourcetype", "csv")

    client.call(200, "PATCH", f"/api/v1/slaves/{SLAVES[0]}", {"label": "the first indexer"})
    client.call(404, "PATCH", "/api/v1/slaves/nobody", {"label": "x"})
    client.call(409, "DELETE", "/api/v1/slaves/forget-me")


def settings(client: Client) -> None:
    client.call(
        200, "PATCH", "/api/v1/settings", {"report_interval_ms": 30_000, "silent_after_ms": 3_600_000, "retention_days": 90}
    )
    client.call(400, "PATCH", "/api/v1/settings", {"report_interval_ms": 1})
    client.call(200, "PATCH", "/api/v1/settings", {"zone": "America/New_York"})
    client.call(200, "PATCH", "/api/v1/settings", {"zone": "Europe/Berlin"})
    client.call(400, "PATCH", "/api/v1/settings", {"zone": "Atlantis/Center"})
    client.call(200, "PUT", "/api/v1/settings/policies/elastic_signed_basic", {"choice": "refuse"})
    client.call(200, "PUT", "/api/v1/settings/policies/nuix_workers_beyond_free", {"choice": "refuse"})
    client.call(400, "PUT", "/api/v1/settings/policies/nuix_workers_beyond_free", {"choice": "accept"})


def seats(client: Client) -> None:
    """Takes, queues for, reserves and borrows seats. The long leases last until the end of the history."""
    client.call(
        200, "PATCH", "/api/v1/seats/review", {"lease_ms": 30 * DAY, "place_ms": 30 * DAY, "borrow_seats": 1, "per_user": 2}
    )
    first = client.call(
        201, "POST", "/api/v1/sessions", {"type": "review", "workers": 2, "token": True, "client": "job 4"}, "ann"
    )
    client.add_token("ann's seat", first["token"])
    checkout = {"type": "review", "workers": 1}
    second = client.call(201, "POST", "/api/v1/sessions", checkout, "ann", idempotency_key="second seat")
    client.call(201, "POST", "/api/v1/sessions", checkout, "ann", idempotency_key="second seat")
    client.call(409, "POST", "/api/v1/sessions", checkout, "ann")
    client.call(404, "POST", "/api/v1/sessions", {"type": "nothing"}, "ann")
    client.call(409, "POST", "/api/v1/sessions", {"type": "review", "workers": 6, "over": "refuse"}, "max")
    third = client.call(201, "POST", "/api/v1/sessions", checkout, "max")
    client.call(409, "POST", "/api/v1/sessions", checkout, "ned")

    place = client.call(202, "POST", "/api/v1/sessions", {**checkout, "queue": True, "client": "patient"}, "ned")
    client.call(409, "POST", f"/api/v1/sessions/{place['seat']}/borrow", {"for_ms": DAY}, "ned")
    client.call(200, "POST", f"/api/v1/sessions/{place['seat']}/beat", {}, "ned")
    client.call(200, "POST", f"/api/v1/sessions/{first['seat']}/beat", {}, "ann")
    client.call(204, "DELETE", f"/api/v1/sessions/{second['seat']}", who="ann")
    client.call(404, "DELETE", f"/api/v1/sessions/{second['seat']}", who="ann")
    client.call(404, "POST", "/api/v1/sessions/999/beat", {}, "ann")
    claimed = client.call(201, "POST", f"/api/v1/sessions/{place['seat']}/claim", {}, "ned")
    client.add_token("ned's seat", claimed["token"])
    client.call(403, "POST", f"/api/v1/sessions/{third['seat']}/beat", {}, "ann")

    client.call(200, "POST", f"/api/v1/sessions/{third['seat']}/borrow", {"for_ms": 6 * DAY}, "max")
    client.call(409, "POST", f"/api/v1/sessions/{first['seat']}/borrow", {"for_ms": DAY}, "ann")
    client.call(409, "POST", f"/api/v1/sessions/{third['seat']}/release", {})
    client.call(202, "POST", "/api/v1/sessions", {**checkout, "queue": True, "client": "still waiting"}, "admin")

    client.call(200, "PATCH", "/api/v1/seats/studio", {"deny": ["user:max"], "priorities": {"group:lab": 9}, "per_address": 1})
    client.call(403, "POST", "/api/v1/sessions", {"type": "studio"}, "max")
    taken = client.call(201, "POST", "/api/v1/sessions", {"type": "studio"}, "ann")
    client.call(409, "POST", "/api/v1/sessions", {"type": "studio"}, "ned")
    client.call(204, "POST", f"/api/v1/sessions/{taken['seat']}/release", {})
    client.call(200, "PUT", "/api/v1/seats/studio/reservations/group:lab", {"seats": 1})
    client.call(409, "PUT", "/api/v1/seats/studio/reservations/user:ned", {"seats": 1})
    client.call(200, "PATCH", "/api/v1/seats/studio", {"lease_ms": 3_600_000})
    client.call(201, "POST", "/api/v1/sessions", {"type": "studio", "client": "its lease ends"}, "ann")


def third_day(client: Client) -> None:
    """Installs licenses of the vendors that allow only one license at a time."""
    usage(client, 3)
    client.call(204, "DELETE", "/api/v1/slaves/forget-me")
    exceed_quotas(client, 3)
    elastic(client)
    redis(client)


def exceed_quotas(client: Client, day: int) -> None:
    client.report(SLAVES[8], 200 + day, 3 << 20)
    client.report(SLAVES[0], 200 + day, 60 << 20)


def elastic(client: Client) -> None:
    issued, ends = 1_767_225_600_000, 1_830_297_599_999
    claims = {"uid": "u-1", "type": "platinum", "issued_to": "Harbour Freight", "issuer": "operator", "max_nodes": 50}
    claims |= {"issue_date_in_millis": issued, "expiry_date_in_millis": ends}

    def put(name: str, query: str = "", status: int = 200, **more: object) -> None:
        document = json.loads(client.sign(name, {**claims, "uid": name, **more}, "elastic", "second"))
        body = document if "license" in document else {"license": document}
        client.call(status, "PUT", f"/_license{query}", body)

    client.call(200, "GET", "/_license")
    client.call(403, "POST", "/_license/start_basic?acknowledge=true")
    client.call(200, "POST", "/_license/start_trial")
    client.call(200, "POST", "/_license/start_trial?acknowledge=true&type=gold")
    client.call(403, "POST", "/_license/start_trial?acknowledge=true")
    put("elastic-platinum")
    put("elastic-gold", type="gold")
    put("elastic-gold", "?acknowledge=true", type="gold")
    put("elastic-basic", "?acknowledge=true", 400, type="basic")
    put("elastic-older", issue_date_in_millis=issued - 1000)
    put("elastic-ended", expiry_date_in_millis=issued + 1)
    client.call(200, "DELETE", "/_license")
    put("elastic-last", "?acknowledge=true")


def redis(client: Client) -> None:
    claims = {"owner": "Corp Example Ltd", "ram_shards_limit": 48, "flash_shards_limit": 16, "features": ["bigstore"]}
    claims |= {"activation_date": "2026-02-01T00:00:00Z", "expiration_date": "2027-02-01T00:00:00Z"}

    def put(status: int, name: str, **more: object) -> None:
        text = client.sign(name, {**claims, **more}, "redis")
        client.call(status, "PUT", "/v1/license", {"license": text})

    used = {"slave": SLAVES[3], "sequence": 300, "rows": [], "levels": {"ram_shards": 3, "feature:bigstore": 1}}
    client.call(200, "POST", "/api/v1/usage", used)
    put(200, "redis-second", id="redis", issue=2)
    put(406, "redis-too-small", id="small", ram_shards_limit=1)
    put(406, "redis-no-feature", id="plain", features=[])
    put(406, "redis-elsewhere", id="elsewhere", cluster_name="another.example")
    put(406, "redis-early", id="early", activation_date="2026-12-01T00:00:00Z")
    put(406, "redis-superseded", id="redis", issue=1)


def fourth_day(client: Client) -> None:
    """Exceeds the quotas again, and installs licenses that limit the number of accounts."""
    usage(client, 4)
    exceed_quotas(client, 4)
    immuta(client)


def immuta(client: Client) -> None:
    def add(status: int, name: str, **claims: object) -> int:
        response = client.call(status, "POST", "/admin/license", {"licenseKey": client.sign(name, claims, "immuta").strip()})
        return int(response.get("id") or 0) if isinstance(response, dict) else 0

    few = add(200, "immuta-few", uuid="4ceaf808-5d3c-4a51-8f0e-1d4a753fc5a0", seats=1, hardDelete=True, notice="Licensed to few")
    client.call(409, "POST", "/api/v1/users", {"name": "one-more", "password": PASSWORD, "roles": ["viewer"]})
    add(200, "immuta-many", uuid="4ceaf808-5d3c-4a51-8f0e-1d4a753fc5a1", seats=50, softSeats=5, features=["FPE"])
    client.call(200, "DELETE", f"/admin/license/{few}")
    text = (client.home / "licenses" / "immuta-few.license").read_text(encoding="utf-8").strip()
    client.call(409, "POST", "/admin/license", {"licenseKey": text})
    client.call(201, "POST", "/api/v1/users", {"name": "one-more", "password": PASSWORD, "roles": ["viewer"]})


def fifth_day(client: Client) -> None:
    """Resets a stack's warnings, and deletes a pool that has usage."""
    usage(client, 5)
    exceed_quotas(client, 5)
    client.install(201, "reset", {"label": "Reset", "stack": "syslog", "quota": "1MB", "features": ["Auth", "ResetWarnings"]})
    client.call(204, "DELETE", "/api/v1/pools/batch")


def last_day(client: Client) -> None:
    """Fills the day that stays open with usage, sessions and running functions, and creates the agent's user."""
    client.call(200, "PATCH", "/api/v1/settings", {"report_interval_ms": 1_000})
    client.call(201, "POST", "/api/v1/users", {"name": "agent", "password": PASSWORD, "roles": ["reporter"], "slave": "AGENT-1"})
    usage(client, 6)
    exceed_quotas(client, 6)
    nuix(client)
    client.call(201, "POST", "/api/v1/cluster/tickets", {"secret_hash": "00" * 32, "ttl_ms": 6 * DAY})


def nuix(client: Client) -> None:
    claims = {"id": f"{SERIES_PREFIX}10", "shortname": "workstation", "description": "Workstation", "count": 3, "workers": 4}
    claims |= {"audited": True, "auditThreshold": 100, "legalHoldHoldCountLimit": 1, "concurrentUserLimit": 1}
    client.install(201, "nuix", claims, "nuix")
    client.call(200, "PATCH", "/api/v1/seats/workstation", {"lease_ms": 30 * DAY})

    def login(status: int, name: str, **more: object) -> str:
        body = {"username": name, "password": f"{name}'s own password", "licenseShortName": "workstation", **more}
        return str(client.call(status, "PUT", "/svc/authenticatedUsers/login", body, "nobody").get("authToken", ""))

    def start(status: int, who: str, **body: object) -> str:
        return str(client.call(status, "POST", "/svc/functions", body, who).get("functionKey", ""))

    client.credentials["ned at work"] = {"nuix-auth-token": login(201, "ned", workers=2)}
    client.credentials["ned leaves"] = {"nuix-auth-token": login(201, "ned", workers=1)}
    login(409, "ned", workers=4)
    login(409, "max", workers=1)

    start(400, "ned at work", runMs=60_000)
    start(409, "ned at work", runMs=60_000, bytes=101)
    start(201, "ned at work", runMs=DAY, bytes=40, friendlyName="A long one")
    start(201, "ned at work", runMs=DAY, action="legalHold")
    start(409, "ned at work", runMs=DAY, action="legalHold")
    stopped = start(201, "ned at work", runMs=DAY, bytes=10)
    client.call(200, "DELETE", f"/svc/asyncFunctions/{stopped}", who="ned at work")
    client.call(404, "DELETE", "/svc/asyncFunctions/nothing", who="ned at work")

    short = start(201, "ned leaves", runMs=1_000, bytes=1, friendlyName="A short one")
    start(201, "ned leaves", runMs=DAY, bytes=1, friendlyName="Keeps its session")
    client.call(200, "DELETE", "/svc/authenticatedUsers/ned", who="ned leaves")
    start(401, "ned leaves", runMs=1_000, bytes=1)
    client.wait_for_field(f"/svc/asyncFunctions/{short}", "done", True, who="ned leaves")


def last_hour(client: Client) -> None:
    """Makes writes of several kinds, so that there are records after the last checkpoint."""
    for number, slave in enumerate(SLAVES[:6]):
        client.report(slave, 400, 5000 + number)
    client.call(200, "PATCH", "/api/v1/pools/databases", {"quota": "90MB"})
    client.call(200, "PUT", "/api/v1/roles/night-shift", {"rights": ["view", "read_journal", "read_metrics"]})
    client.install(201, "last", {"label": "Installed last", "quota": "3MB"})

    # Since rules 7, a jump of the clock counts as an outage, which extends the lease from the second day.
    for held in client.call(200, "GET", "/api/v1/sessions?type=studio")["items"]:
        client.call(204, "DELETE", f"/api/v1/sessions/{held['seat']}", who="ann")
    client.call(201, "POST", "/api/v1/sessions", {"type": "studio", "client": "took the last one"}, "ann")

    login = {"username": "ned", "password": "ned's own password", "licenseShortName": "workstation", "workers": 1}
    token = client.call(201, "PUT", "/svc/authenticatedUsers/login", login, "nobody").get("authToken", "")
    client.credentials["ned once more"] = {"nuix-auth-token": str(token)}
    body = {"runMs": 1_000, "bytes": 1, "friendlyName": "The last one"}
    short = client.call(201, "POST", "/svc/functions", body, "ned once more").get("functionKey")
    client.wait_for_field(f"/svc/asyncFunctions/{short}", "done", True, who="ned once more")


DAYS: list[Callable[[Client], None]] = [first_day, second_day, third_day, fourth_day, fifth_day, last_day]
