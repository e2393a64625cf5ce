"""Six license days of a cluster: every kind of object, and every kind of refusal that a client can bring about."""

import json
from collections.abc import Callable

from author import PASSWORD, Author
from nodes import Node

DAY = 24 * 3_600_000
SLAVES = [f"6A4D2A0C-0000-4000-8000-{number:012}" for number in range(1, 21)]
SQUASHED = "2026-03-27"
"""The day with a report of more rows than the threshold."""
FIRST = "5f0c2f3e-8d0e-4a55-9d70-0d8b3c1f6a"


def first_day(by: Author) -> None:
    """Keys, licenses of our own format, pools, people."""
    keys(by)
    licenses(by)
    pools(by)
    people(by)
    credentials(by)
    usage(by, 1)
    too_much(by, 1)
    membership(by)


def keys(by: Author) -> None:
    for name, algorithm in (("first", "ed25519"), ("second", "rsa"), ("third", "ed25519"), ("stranger", "ed25519")):
        public = by.issuer(name, algorithm)
        if name != "stranger":
            by.do(201, "POST", "/api/v1/keys", {"public_key": public, "label": f"{name} issuer"})
    public = (by.home / "issuer" / "first.pub").read_text(encoding="utf-8")
    by.do(409, "POST", "/api/v1/keys", {"public_key": public, "label": "again"})
    by.do(400, "POST", "/api/v1/keys", {"public_key": "no key"})
    by.do(404, "DELETE", "/api/v1/keys/ed25519:0000000000000000")


def licenses(by: Author) -> None:
    by.install(201, "enterprise", {"id": f"{FIRST}01", "label": "One gigabyte", "owner": "Harbour Freight", "quota": "1GB"})
    by.do(409, "POST", "/api/v1/licenses", (by.home / "licenses" / "enterprise.license").read_text(encoding="utf-8"))
    by.install(201, "ends-soon", {"label": "Ends on the third day", "quota": "10MB", "expires": "2026-03-28T12:00:00Z"})
    by.install(201, "begins-soon", {"label": "Begins on the fourth day", "quota": "20MB", "starts": "2026-03-29T12:00:00Z"})
    by.install(201, "future", {"label": "Next year's", "quota": "5GB", "starts": "2027-01-01T00:00:00Z"})
    by.install(
        400, "expired", {"label": "Too old", "quota": "1GB", "issued": "2025-01-01T00:00:00Z", "expires": "2026-01-01T00:00:00Z"}
    )
    small = {"label": "Small", "stack": "small", "quota": 2048, "max_violations": 2, "window_period": 30}
    by.install(201, "small", small)
    by.install(201, "syslog", {"label": "Syslog only", "stack": "syslog", "quota": "10MB", "sourcetypes": ["syslog"]})
    by.install(400, "bad-stack", {"label": "Elsewhere", "stack": "enterprise", "group": "Free", "quota": "1GB"})
    by.install(400, "unsigned", {"label": "A stranger's", "quota": "1GB"}, key="stranger")
    by.install(201, "distrusted", {"label": "Its key goes", "stack": "small", "quota": 1024}, key="third")
    third = next(key["id"] for key in by.do(200, "GET", "/api/v1/keys")["items"] if key["label"] == "third issuer")
    by.do(204, "DELETE", f"/api/v1/keys/{third}")
    by.install(400, "after-distrust", {"label": "Too late", "quota": "1GB"}, key="third")
    seats = [{"type": "review", "count": 3, "workers": 6, "description": "Review"}, {"type": "studio", "count": 1}]
    by.install(201, "seats", {"label": "Seats", "seats": seats})
    by.install(201, "spring", {"label": "Spring", "seats": [{"type": "spring", "count": 1}], "expires": "2026-03-27T09:00:00Z"})
    removed = by.install(201, "removed", {"label": "Removed", "quota": "1MB"})
    by.do(204, "DELETE", f"/api/v1/licenses/{removed}")
    by.do(404, "DELETE", f"/api/v1/licenses/{removed}")
    revoked = by.install(201, "revoked", {"id": f"{FIRST}02", "label": "Revoked", "quota": "1MB"})
    by.do(204, "POST", f"/api/v1/licenses/{revoked}/revoke?series=true")
    by.install(409, "revoked-series", {"id": f"{FIRST}02", "label": "Revoked, next issue", "quota": "2MB"})
    by.do(404, "POST", f"/api/v1/licenses/{removed}/revoke?series=true")
    by.do(400, "POST", "/api/v1/licenses", {"format": "nothing"})
    xml = by.sign("splunk", {"label": "Example Corp production", "quota": "10GB"}, "splunk")
    by.form(201, "licenser/licenses", name="production.lic", payload=xml)
    by.form(409, "licenser/licenses", name="production.lic", payload=xml)
    by.command(0, "license", "grant", "splunk_free")
    by.do(409, "POST", "/api/v1/grants", {"grant": "splunk_free"})
    by.do(201, "POST", "/api/v1/grants", {"grant": "splunk_forwarder"})
    by.do(201, "POST", "/api/v1/grants", {"grant": "splunk_trial"})
    by.do(409, "POST", "/api/v1/grants", {"grant": "splunk_trial"})
    by.do(400, "POST", "/api/v1/grants", {"grant": "everything"})
    by.do(200, "POST", "/api/v1/groups/Free/activate")
    by.do(409, "DELETE", f"/api/v1/licenses/{active_license(by, 'free')}")
    by.form(200, "licenser/groups/Enterprise", is_active="1")
    by.do(404, "POST", "/api/v1/groups/Nowhere/activate")
    by.do(409, "POST", "/api/v1/groups/Lite/activate")


def active_license(by: Author, stack: str) -> str:
    return str(by.do(200, "GET", f"/api/v1/stacks/{stack}")["licenses"][0])


def pools(by: Author) -> None:
    web = {"name": "web", "stack": "enterprise", "quota": "50MB", "slaves": SLAVES[:4], "description": "web servers"}
    by.do(201, "POST", "/api/v1/pools", web, idempotency_key="web once")
    by.do(201, "POST", "/api/v1/pools", web, idempotency_key="web once")
    by.do(422, "POST", "/api/v1/pools", {**web, "name": "other"}, idempotency_key="web once")
    by.do(409, "POST", "/api/v1/pools", web)
    by.form(201, "licenser/pools", name="databases", quota="100MB", stack_id="enterprise", slaves=",".join(SLAVES[4:8]))
    by.command(0, "pool", "create", "batch", "--quota", "1MB", "--description", "at night", "--slave", SLAVES[8])
    by.command(0, "pool", "edit", "batch", "--quota", "2MB")
    by.do(200, "PATCH", "/api/v1/pools/web", {"slaves": [SLAVES[9]], "append_slaves": True})
    by.form(200, "licenser/pools/databases", description="everything with tables")
    by.do(409, "PATCH", "/api/v1/pools/batch", {"slaves": [SLAVES[0]]})
    by.do(409, "PATCH", "/api/v1/pools/batch", {"slaves": ["*"]})
    by.do(409, "PATCH", "/api/v1/pools/batch", {"quota": "MAX"})
    by.do(409, "PATCH", "/api/v1/pools/batch", {"quota": "2TB"})
    by.do(409, "PATCH", "/api/v1/pools/batch", {"slaves": [f"many-{number}" for number in range(10_001)]})
    by.do(404, "PATCH", "/api/v1/pools/nothing", {"quota": 1})
    by.do(404, "POST", "/api/v1/pools", {"name": "lost", "stack": "nothing", "quota": 1})
    by.do(400, "POST", "/api/v1/pools", {"name": "free", "stack": "free", "quota": 1})
    by.do(400, "POST", "/api/v1/pools", {"name": "a/b", "stack": "enterprise", "quota": 1})
    fixed = by.do(200, "GET", "/api/v1/stacks/free")["pools"][0]
    by.do(409, "DELETE", f"/api/v1/pools/{fixed}")
    by.do(201, "POST", "/api/v1/pools", {"name": "gone", "stack": "enterprise", "quota": 1})
    by.do(204, "DELETE", "/api/v1/pools/gone")


def people(by: Author) -> None:
    by.do(200, "PUT", "/api/v1/roles/night-shift", {"rights": ["view", "read_journal"]})
    by.do(200, "PUT", "/api/v1/roles/keeper", {"rights": ["view", "manage_users"]})
    by.do(200, "PUT", "/api/v1/roles/gone", {"rights": ["view"]})
    by.do(204, "DELETE", "/api/v1/roles/gone")
    by.do(404, "DELETE", "/api/v1/roles/gone")
    by.do(409, "DELETE", "/api/v1/roles/admin")
    by.do(400, "PUT", "/api/v1/roles/strange", {"rights": ["fly"]})
    by.do(409, "PATCH", "/api/v1/users/admin", {"disabled": True})
    roles = {"ann": ["seat_holder", "viewer"], "bob": ["operator"], "cid": ["night-shift"], "eve": [], "kim": ["keeper"]}
    roles |= {"lou": ["viewer"], "max": ["seat_holder"], "ned": ["seat_holder"]}
    for name, held in roles.items():
        by.do(201, "POST", "/api/v1/users", {"name": name, "password": f"{name}'s own password", "roles": held})
        by.know(name, f"{name}'s own password")
    by.do(201, "POST", "/api/v1/users", {"name": "idx1", "password": PASSWORD, "roles": ["reporter"], "slave": SLAVES[0]})
    by.know("idx1", PASSWORD)
    by.know("stranger", "no password of anybody")
    by.do(409, "POST", "/api/v1/users", {"name": "ann", "password": PASSWORD})
    by.do(404, "POST", "/api/v1/users", {"name": "new", "password": PASSWORD, "roles": ["nothing"]})
    by.do(409, "DELETE", "/api/v1/roles/night-shift")
    by.do(403, "PUT", "/api/v1/roles/more", {"rights": ["manage_trust"]}, "kim")
    by.do(403, "POST", "/api/v1/pools", {"name": "x", "stack": "enterprise", "quota": 1}, "cid")
    by.do(200, "PUT", "/api/v1/user-groups/lab", {"roles": ["viewer"], "members": ["ann", "bob"]})
    by.do(200, "PATCH", "/api/v1/user-groups/lab", {"add": ["cid"], "remove": ["bob"]})
    by.do(200, "PUT", "/api/v1/roles/of-group", {"rights": ["view"]})
    by.do(200, "PUT", "/api/v1/user-groups/others", {"roles": ["of-group"], "members": ["max"]})
    by.do(409, "DELETE", "/api/v1/roles/of-group")
    by.do(200, "PUT", "/api/v1/user-groups/gone", {"members": ["ned"]})
    by.do(204, "DELETE", "/api/v1/user-groups/gone")
    by.do(404, "PATCH", "/api/v1/user-groups/gone", {"add": ["ann"]})
    by.do(200, "PATCH", "/api/v1/users/cid", {"disabled": True})
    by.do(401, "GET", "/api/v1/whoami", who="cid")
    by.do(204, "PUT", "/api/v1/users/bob/password", {"password": "bob's second password"}, "bob")
    by.know("bob", "bob's second password")
    by.do(204, "DELETE", "/api/v1/users/eve")
    by.do(404, "PATCH", "/api/v1/users/eve", {"disabled": False})


def credentials(by: Author) -> None:
    by.do(200, "POST", "/api/v1/login", {"username": "ann", "password": "ann's own password", "label": "laptop"}, "nobody")
    made = by.do(201, "POST", "/api/v1/tokens", {"label": "monitoring", "ttl_ms": 100 * DAY})
    by.token("monitoring", made["token"])
    gone = by.do(201, "POST", "/api/v1/tokens", {"user": "bob", "label": "lost"})
    by.do(204, "DELETE", f"/api/v1/tokens/{gone['id']}")
    by.do(404, "DELETE", f"/api/v1/tokens/{gone['id']}")
    by.do(400, "POST", "/api/v1/tokens", {"label": "too short", "ttl_ms": 1})
    by.form(200, "auth/login", "nobody", username="bob", password="bob's second password")
    for attempt in range(6):
        by.do(401 if attempt < 5 else 429, "POST", "/api/v1/login", {"username": "lou", "password": "guess"}, "nobody")


def membership(by: Author) -> None:
    """Tickets, and a second node that joins and is removed."""
    body = {"secret_hash": "2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824"}
    made = by.do(201, "POST", "/api/v1/cluster/tickets", body)
    by.do(204, "DELETE", f"/api/v1/cluster/tickets/{made['node']}")
    by.do(404, "DELETE", f"/api/v1/cluster/tickets/{made['node']}")
    by.do(409, "POST", "/api/v1/cluster/members/7/promote")
    second = Node(by.node.binary, by.home / "second", by.home / "second.log", by.clock, ["--plain-peers"])
    ticket = by.home / "second.ticket"
    by.command(0, "cluster", "ticket", "--operator-dir", by.home / "operator", "--out", ticket, "--host", "127.0.0.1")
    names = ["--node-name", "n2", "--peer", second.peer, "--api", second.api, "--plain-peers"]
    by.offline(0, "cluster", "join", "--ticket", ticket, "--data-dir", second.data, *names)
    try:
        second.start()
        node = by.do(200, "GET", "/api/v1/cluster")["members"][-1]["id"]
        by.command(0, "cluster", "promote", node)
        by.command(0, "cluster", "remove", node, "--yes")
    finally:
        second.stop()


def usage(by: Author, day: int) -> None:
    """Some usage of every day: single reports, a batch, one slave that has too much."""
    for number, slave in enumerate(SLAVES[:12]):
        by.report(slave, day, 1000 * day + number, sourcetype=["syslog", "nginx", "app"][number % 3])
    rows = [{"bytes": day * 10 + row, "source": f"/var/log/{row}.log", "sourcetype": "log"} for row in range(5)]
    by.do(200, "POST", "/api/v1/usage", {"reports": [{"slave": slave, "sequence": day, "rows": rows} for slave in SLAVES[12:]]})


def second_day(by: Author) -> None:
    """Everything that can be wrong with a report, settings, and seats."""
    usage(by, 2)
    too_much(by, 2)
    reports(by)
    settings(by)
    by.do(409, "POST", "/api/v1/sessions", {"type": "spring"}, "ann")
    seats(by)


def reports(by: Author) -> None:
    slave, at = SLAVES[0], {"time": "2026-03-26T11:00:00Z"}
    said = [by.report(slave, 2, 5), by.report(slave, 9, 5), by.report(slave, 5, 5), by.report(slave, 10, 7, **at)]
    said += [by.report(slave, 11, 7, time="2026-01-01T00:00:00Z"), by.report(slave, 1, 3, epoch="second disk")]
    said += [by.report(slave, 12, 1, pool="databases"), by.report("forget-me", 1, 4)]
    wanted = ["duplicate", "accepted", "accepted", "late", "refused", "accepted", "accepted", "accepted"]
    if said != wanted:
        by.surprises.append(f"reports are {said}, not {wanted}")
    for epoch in "abcd":
        by.report(SLAVES[1], 1, 1, epoch=epoch)
    by.report(SLAVES[1], 50, 1, epoch="")
    for sequence in range(100, 170, 2):
        by.report(SLAVES[2], sequence, 1)
    by.report(SLAVES[2], 101, 1)
    named = {"slave": SLAVES[3], "report_id": "r-1", "time": "2026-03-27T10:00:00Z", "rows": [{"bytes": 8}]}
    odd = [named, named, {**named, "report_id": "r-2", "time": None}, {"slave": SLAVES[3], "rows": [{"bytes": 1}]}]
    odd += [{"slave": SLAVES[3], "sequence": 80, "rows": [{"bytes": 2**60}]}, {"slave": "", "sequence": 1, "rows": []}]
    odd += [{"slave": SLAVES[3], "sequence": 81, "rows": [], "levels": {"ram_shards": 3, "flash_shards": 1, "nodes": 4}}]
    by.do(200, "POST", "/api/v1/usage", {"reports": odd})
    by.do(200, "POST", "/api/v1/usage", {"slave": SLAVES[1], "sequence": 90, "rows": [{"bytes": 1}]}, "idx1")
    lines = "\n".join([json.dumps({"slave": SLAVES[5], "sequence": 20 + line, "rows": [{"bytes": line}]}) for line in range(4)])
    by.do(200, "POST", "/api/v1/usage", f"{lines}\nno report\n", content_type="application/x-ndjson")
    by.do(200, "PATCH", "/api/v1/settings", {"squash_threshold": 20})
    rows = [{"bytes": row + 1, "source": f"/srv/{row}", "sourcetype": "app"} for row in range(60)]
    by.do(200, "POST", "/api/v1/usage", {"slave": SLAVES[6], "sequence": 30, "rows": rows})
    by.command(0, "usage", "report", "--slave", SLAVES[7], "--sequence", 40, "--bytes", "1MB", "--sourcetype", "csv")
    by.do(200, "PATCH", f"/api/v1/slaves/{SLAVES[0]}", {"label": "the first indexer"})
    by.do(404, "PATCH", "/api/v1/slaves/nobody", {"label": "x"})
    by.do(409, "DELETE", "/api/v1/slaves/forget-me")


def settings(by: Author) -> None:
    by.do(200, "PATCH", "/api/v1/settings", {"report_interval_ms": 30_000, "silent_after_ms": 3_600_000, "retention_days": 90})
    by.do(400, "PATCH", "/api/v1/settings", {"report_interval_ms": 1})
    by.do(200, "PATCH", "/api/v1/settings", {"zone": "America/New_York"})
    by.do(200, "PATCH", "/api/v1/settings", {"zone": "Europe/Berlin"})
    by.do(400, "PATCH", "/api/v1/settings", {"zone": "Atlantis/Center"})
    by.do(200, "PUT", "/api/v1/settings/policies/elastic_signed_basic", {"choice": "refuse"})
    by.do(200, "PUT", "/api/v1/settings/policies/nuix_workers_beyond_free", {"choice": "refuse"})
    by.do(400, "PUT", "/api/v1/settings/policies/nuix_workers_beyond_free", {"choice": "accept"})


def seats(by: Author) -> None:
    """Sessions, a line, reservations, borrowing; what is held stays to the end."""
    by.do(200, "PATCH", "/api/v1/seats/review", {"lease_ms": 30 * DAY, "place_ms": 30 * DAY, "borrow_seats": 1, "per_user": 2})
    first = by.do(201, "POST", "/api/v1/sessions", {"type": "review", "workers": 2, "token": True, "client": "job 4"}, "ann")
    by.token("ann's seat", first["token"])
    asked = {"type": "review", "workers": 1}
    second = by.do(201, "POST", "/api/v1/sessions", asked, "ann", idempotency_key="second seat")
    by.do(201, "POST", "/api/v1/sessions", asked, "ann", idempotency_key="second seat")
    by.do(409, "POST", "/api/v1/sessions", asked, "ann")
    by.do(404, "POST", "/api/v1/sessions", {"type": "nothing"}, "ann")
    by.do(409, "POST", "/api/v1/sessions", {"type": "review", "workers": 6, "over": "refuse"}, "max")
    third = by.do(201, "POST", "/api/v1/sessions", asked, "max")
    by.do(409, "POST", "/api/v1/sessions", asked, "ned")
    place = by.do(202, "POST", "/api/v1/sessions", {**asked, "queue": True, "client": "patient"}, "ned")
    by.do(409, "POST", f"/api/v1/sessions/{place['seat']}/borrow", {"for_ms": DAY}, "ned")
    by.do(200, "POST", f"/api/v1/sessions/{place['seat']}/beat", {}, "ned")
    by.do(200, "POST", f"/api/v1/sessions/{first['seat']}/beat", {}, "ann")
    by.do(204, "DELETE", f"/api/v1/sessions/{second['seat']}", who="ann")
    by.do(404, "DELETE", f"/api/v1/sessions/{second['seat']}", who="ann")
    by.do(404, "POST", "/api/v1/sessions/999/beat", {}, "ann")
    claimed = by.do(201, "POST", f"/api/v1/sessions/{place['seat']}/claim", {}, "ned")
    by.token("ned's seat", claimed["token"])
    by.do(403, "POST", f"/api/v1/sessions/{third['seat']}/beat", {}, "ann")
    by.do(200, "POST", f"/api/v1/sessions/{third['seat']}/borrow", {"for_ms": 6 * DAY}, "max")
    by.do(409, "POST", f"/api/v1/sessions/{first['seat']}/borrow", {"for_ms": DAY}, "ann")
    by.do(409, "POST", f"/api/v1/sessions/{third['seat']}/release", {})
    by.do(202, "POST", "/api/v1/sessions", {**asked, "queue": True, "client": "still waiting"}, "admin")
    by.do(200, "PATCH", "/api/v1/seats/studio", {"deny": ["user:max"], "priorities": {"group:lab": 9}, "per_address": 1})
    by.do(403, "POST", "/api/v1/sessions", {"type": "studio"}, "max")
    taken = by.do(201, "POST", "/api/v1/sessions", {"type": "studio"}, "ann")
    by.do(409, "POST", "/api/v1/sessions", {"type": "studio"}, "ned")
    by.do(204, "POST", f"/api/v1/sessions/{taken['seat']}/release", {})
    by.do(200, "PUT", "/api/v1/seats/studio/reservations/group:lab", {"seats": 1})
    by.do(409, "PUT", "/api/v1/seats/studio/reservations/user:ned", {"seats": 1})
    by.do(200, "PATCH", "/api/v1/seats/studio", {"lease_ms": 3_600_000})
    by.do(201, "POST", "/api/v1/sessions", {"type": "studio", "client": "its lease ends"}, "ann")


def third_day(by: Author) -> None:
    """The products whose cluster has one license at a time."""
    usage(by, 3)
    by.do(204, "DELETE", "/api/v1/slaves/forget-me")
    too_much(by, 3)
    elastic(by)
    redis(by)


def too_much(by: Author, day: int) -> None:
    by.report(SLAVES[8], 200 + day, 3 << 20)
    by.report(SLAVES[0], 200 + day, 60 << 20)


def elastic(by: Author) -> None:
    made, ends = 1_767_225_600_000, 1_830_297_599_999
    claims = {"uid": "u-1", "type": "platinum", "issued_to": "Harbour Freight", "issuer": "operator", "max_nodes": 50}
    claims |= {"issue_date_in_millis": made, "expiry_date_in_millis": ends}

    def put(name: str, query: str = "", want: int = 200, **more: object) -> None:
        document = json.loads(by.sign(name, {**claims, "uid": name, **more}, "elastic", "second"))
        body = document if "license" in document else {"license": document}
        by.do(want, "PUT", f"/_license{query}", body)

    by.do(200, "GET", "/_license")
    by.do(403, "POST", "/_license/start_basic?acknowledge=true")
    by.do(200, "POST", "/_license/start_trial")
    by.do(200, "POST", "/_license/start_trial?acknowledge=true&type=gold")
    by.do(403, "POST", "/_license/start_trial?acknowledge=true")
    put("elastic-platinum")
    put("elastic-gold", type="gold")
    put("elastic-gold", "?acknowledge=true", type="gold")
    put("elastic-basic", "?acknowledge=true", 400, type="basic")
    put("elastic-older", issue_date_in_millis=made - 1000)
    put("elastic-ended", expiry_date_in_millis=made + 1)
    by.do(200, "DELETE", "/_license")
    put("elastic-last", "?acknowledge=true")


def redis(by: Author) -> None:
    claims = {"owner": "Corp Example Ltd", "ram_shards_limit": 48, "flash_shards_limit": 16, "features": ["bigstore"]}
    claims |= {"activation_date": "2026-02-01T00:00:00Z", "expiration_date": "2027-02-01T00:00:00Z"}

    def put(want: int, name: str, **more: object) -> None:
        text = by.sign(name, {**claims, **more}, "redis")
        by.do(want, "PUT", "/v1/license", {"license": text})

    used = {"slave": SLAVES[3], "sequence": 300, "rows": [], "levels": {"ram_shards": 3, "feature:bigstore": 1}}
    by.do(200, "POST", "/api/v1/usage", used)
    put(200, "redis-second", id="redis", issue=2)
    put(406, "redis-too-small", id="small", ram_shards_limit=1)
    put(406, "redis-no-feature", id="plain", features=[])
    put(406, "redis-elsewhere", id="elsewhere", cluster_name="another.example")
    put(406, "redis-early", id="early", activation_date="2026-12-01T00:00:00Z")
    put(406, "redis-superseded", id="redis", issue=1)


def fourth_day(by: Author) -> None:
    """Over quota again, people with licenses of their own."""
    usage(by, 4)
    too_much(by, 4)
    immuta(by)


def immuta(by: Author) -> None:
    def add(want: int, name: str, **claims: object) -> int:
        said = by.do(want, "POST", "/admin/license", {"licenseKey": by.sign(name, claims, "immuta").strip()})
        return int(said.get("id") or 0) if isinstance(said, dict) else 0

    few = add(200, "immuta-few", uuid="4ceaf808-5d3c-4a51-8f0e-1d4a753fc5a0", seats=1, hardDelete=True, notice="Licensed to few")
    by.do(409, "POST", "/api/v1/users", {"name": "one-more", "password": PASSWORD, "roles": ["viewer"]})
    add(200, "immuta-many", uuid="4ceaf808-5d3c-4a51-8f0e-1d4a753fc5a1", seats=50, softSeats=5, features=["FPE"])
    by.do(200, "DELETE", f"/admin/license/{few}")
    text = (by.home / "licenses" / "immuta-few.license").read_text(encoding="utf-8").strip()
    by.do(409, "POST", "/admin/license", {"licenseKey": text})
    by.do(201, "POST", "/api/v1/users", {"name": "one-more", "password": PASSWORD, "roles": ["viewer"]})


def fifth_day(by: Author) -> None:
    """A reset of warnings, a pool that is deleted with its usage."""
    usage(by, 5)
    too_much(by, 5)
    by.install(201, "reset", {"label": "Reset", "stack": "syslog", "quota": "1MB", "features": ["Auth", "ResetWarnings"]})
    by.do(204, "DELETE", "/api/v1/pools/batch")


def last_day(by: Author) -> None:
    """The open day: usage, sessions that live on, work, and somebody for the agent."""
    by.do(200, "PATCH", "/api/v1/settings", {"report_interval_ms": 1_000})
    by.do(201, "POST", "/api/v1/users", {"name": "agent", "password": PASSWORD, "roles": ["reporter"], "slave": "AGENT-1"})
    usage(by, 6)
    too_much(by, 6)
    nuix(by)
    by.do(201, "POST", "/api/v1/cluster/tickets", {"secret_hash": "00" * 32, "ttl_ms": 6 * DAY})


def nuix(by: Author) -> None:
    claims = {"id": f"{FIRST}10", "shortname": "workstation", "description": "Workstation", "count": 3, "workers": 4}
    claims |= {"audited": True, "auditThreshold": 100, "legalHoldHoldCountLimit": 1, "concurrentUserLimit": 1}
    by.install(201, "nuix", claims, "nuix")
    by.do(200, "PATCH", "/api/v1/seats/workstation", {"lease_ms": 30 * DAY})

    def login(want: int, name: str, **more: object) -> str:
        body = {"username": name, "password": f"{name}'s own password", "licenseShortName": "workstation", **more}
        return str(by.do(want, "PUT", "/svc/authenticatedUsers/login", body, "nobody").get("authToken", ""))

    def start(want: int, who: str, **body: object) -> str:
        return str(by.do(want, "POST", "/svc/functions", body, who).get("functionKey", ""))

    by.who["ned at work"] = {"nuix-auth-token": login(201, "ned", workers=2)}
    by.who["ned leaves"] = {"nuix-auth-token": login(201, "ned", workers=1)}
    login(409, "ned", workers=4)
    login(409, "max", workers=1)
    start(400, "ned at work", runMs=60_000)
    start(409, "ned at work", runMs=60_000, bytes=101)
    start(201, "ned at work", runMs=DAY, bytes=40, friendlyName="A long one")
    start(201, "ned at work", runMs=DAY, action="legalHold")
    start(409, "ned at work", runMs=DAY, action="legalHold")
    stopped = start(201, "ned at work", runMs=DAY, bytes=10)
    by.do(200, "DELETE", f"/svc/asyncFunctions/{stopped}", who="ned at work")
    by.do(404, "DELETE", "/svc/asyncFunctions/nothing", who="ned at work")
    short = start(201, "ned leaves", runMs=1_000, bytes=1, friendlyName="A short one")
    start(201, "ned leaves", runMs=DAY, bytes=1, friendlyName="Keeps its session")
    by.do(200, "DELETE", "/svc/authenticatedUsers/ned", who="ned leaves")
    start(401, "ned leaves", runMs=1_000, bytes=1)
    by.wait(f"/svc/asyncFunctions/{short}", "done", True, who="ned leaves")


def last_hour(by: Author) -> None:
    """A little of everything once more: records after the last checkpoint."""
    for number, slave in enumerate(SLAVES[:6]):
        by.report(slave, 400, 5000 + number)
    by.do(200, "PATCH", "/api/v1/pools/databases", {"quota": "90MB"})
    by.do(200, "PUT", "/api/v1/roles/night-shift", {"rights": ["view", "read_journal", "read_metrics"]})
    by.install(201, "last", {"label": "Installed last", "quota": "3MB"})
    # since rules 7 a jump of the clock is an outage, which extends the lease of the second day
    for held in by.do(200, "GET", "/api/v1/sessions?type=studio")["items"]:
        by.do(204, "DELETE", f"/api/v1/sessions/{held['seat']}", who="ann")
    by.do(201, "POST", "/api/v1/sessions", {"type": "studio", "client": "took the last one"}, "ann")
    login = {"username": "ned", "password": "ned's own password", "licenseShortName": "workstation", "workers": 1}
    token = by.do(201, "PUT", "/svc/authenticatedUsers/login", login, "nobody").get("authToken", "")
    by.who["ned once more"] = {"nuix-auth-token": str(token)}
    body = {"runMs": 1_000, "bytes": 1, "friendlyName": "The last one"}
    short = by.do(201, "POST", "/svc/functions", body, "ned once more").get("functionKey")
    by.wait(f"/svc/asyncFunctions/{short}", "done", True, who="ned once more")


DAYS: list[Callable[[Author], None]] = [first_day, second_day, third_day, fourth_day, fifth_day, last_day]
