"""The days before the main history (since 0.2). They cover that version's features, and cases that rules 7 changed."""

from testkit import ROOT
from testkit.checks import Pending, wait_until
from testkit.client import PASSWORD, Client
from testkit.clock import parse_clock
from testkit.process import run

from released import rewound_licenses
from released.history import DAY
from released.questions import Question, question

BEGIN = parse_clock("2026-03-14 10:00:00")
SLAVE = "6A4D2A0C-0000-4000-8000-0000000000AA"
MB = 1 << 20
YEARLY = {"stack": "renewed", "quota": "100MB", "seats": [{"type": "yearly", "count": 3}]}


def live(client: Client) -> None:
    populate(client)
    wrong_clock(client)
    renewal(client)
    outage(client)
    zone(client)
    rewound_licenses.after_start(client)


def go_to(client: Client, when: str) -> None:
    """Moves the clock forward, and waits until cluster time has followed."""
    client.clock.set(parse_clock(when))
    client.wait_for_clock()


def write_checkpoint(client: Client) -> None:
    """Has the node write a checkpoint of its current state, by speeding up the ten-minute timer for that."""
    # libfaketime reads the real clock through `__clock_gettime`.
    library = client.node.log.with_name("hurry.so")
    source = ROOT / "scripts/tools/measure/hurry.c"
    run("cc", "-shared", "-fPIC", "-Dclock_gettime=__clock_gettime", "-o", library, source)
    last = client.call(200, "GET", "/api/v1/cluster")["applied_seq"]

    def is_written() -> bool | Pending:
        files = (client.node.data / "state").glob("checkpoint-*")
        newest = max((int(file.name.removeprefix("checkpoint-")) for file in files), default=0)
        return newest >= last or Pending(f"the newest is at {newest}")

    preloaded = client.clock.environment["LD_PRELOAD"]
    client.node.stop()
    client.clock.environment["LD_PRELOAD"] = f"{preloaded}:{library}"
    client.node.start()
    # The timer only applies once the log has grown.
    client.call(200, "PATCH", "/api/v1/settings", {})
    wait_until(f"a checkpoint includes record {last}", is_written)

    client.node.stop()
    client.clock.environment["LD_PRELOAD"] = preloaded
    client.node.start()


def populate(client: Client) -> None:
    """Adds a license that ends at 23:59:59 in Berlin, a write with a reason, an unlocked user, and a GUID in two cases."""
    client.call(201, "POST", "/api/v1/keys", {"public_key": client.new_issuer("early"), "label": "early issuer"})
    client.install(201, "this-year", {**YEARLY, "label": "This year", "expires": "2026-03-18T22:59:59Z"}, key="early")
    pool = {"name": "brief", "stack": "renewed", "quota": "10MB", "slaves": ["brief"]}
    client.call(201, "POST", "/api/v1/pools", pool, quartermaster_reason="order 4711")
    client.call(200, "PATCH", "/api/v1/seats/yearly", {"lease_ms": DAY, "borrow_seats": 2})
    client.call(201, "POST", "/api/v1/users", {"name": "locked", "password": PASSWORD, "roles": ["viewer"]})
    for attempt in range(6):
        client.call(401 if attempt < 5 else 429, "POST", "/api/v1/login", {"username": "locked", "password": "guess"}, "nobody")
    client.command(0, "user", "unlock", "locked")
    client.report(SLAVE, 1, MB)
    client.report(SLAVE.lower(), 2, MB)


def wrong_clock(client: Client) -> None:
    """Moves the clock past the license's end, waits for a backup, and sets the time back."""
    go_to(client, "2026-03-24 10:00:00")
    client.report(SLAVE, 3, MB)
    rewound_licenses.while_ahead(client)
    client.command(0, "settings", "set", "--backup-every", "6h")
    wait_until("a scheduled backup is made", lambda: client.call(200, "GET", "/api/v1/cluster")["backups"]["last_good"], 90)
    client.clock.set(parse_clock("2026-03-15 10:00:00"))
    client.wait_for_field("/api/v1/cluster", "must_set_time", True)
    client.command(0, "cluster", "time", "--accept", "--yes")
    client.command(0, "settings", "set", "--backup-every", "0")
    rewound_licenses.after_rewind(client)


def renewal(client: Client) -> None:
    """Renews a license on its last day, deletes a pool with usage, and holds and borrows seats beyond the expiry."""
    go_to(client, "2026-03-18 10:00:00")
    client.install(201, "renewal", {**YEARLY, "label": "Renewal", "starts": "2026-03-18T23:00:00Z"}, key="early")
    extra = {"label": "Extra", "stack": "renewed", "quota": "900MB", "starts": "2026-03-19T08:00:00Z"}
    client.install(201, "extra", {**extra, "expires": "2026-03-20T11:00:00Z"}, key="early")
    client.report(SLAVE, 4, 50 * MB)
    client.report("brief", 1, MB)
    client.call(204, "DELETE", "/api/v1/pools/brief")
    client.call(201, "POST", "/api/v1/sessions", {"type": "yearly"})
    seat = client.call(201, "POST", "/api/v1/sessions", {"type": "yearly"})["seat"]
    client.call(200, "POST", f"/api/v1/sessions/{seat}/borrow", {"for_ms": 2 * DAY})
    go_to(client, "2026-03-18 22:59:54")
    client.wait_for_field("/api/v1/cluster", "day", "2026-03-19")


def outage(client: Client) -> None:
    """Lets a lease and a license end while the node is down, and then reports all usage of a day late."""
    go_to(client, "2026-03-19 10:00:00")
    client.call(201, "POST", "/api/v1/sessions", {"type": "yearly"})
    client.node.stop()
    client.clock.set(parse_clock("2026-03-21 11:00:00"))
    client.node.start()
    client.wait_for_clock()
    if (status := client.report(SLAVE, 5, 500 * MB, time="2026-03-19T12:00:00Z")) != "late":
        client.failures.append(f"a report for a closed day is {status}")


def zone(client: Client) -> None:
    """Switches to a time zone in which it is already tomorrow, and back."""
    client.report(SLAVE, 6, 150 * MB)
    client.call(200, "PATCH", "/api/v1/settings", {"zone": "Pacific/Kiritimati"})
    # A change of the zone does not move the end of the open day.
    go_to(client, "2026-03-21 23:30:00")
    client.wait_for_field("/api/v1/cluster", "day", "2026-03-22")
    client.report(SLAVE, 7, MB)
    client.call(200, "PATCH", "/api/v1/settings", {"zone": "Europe/Berlin"})
    # Without a catch-all pool in this stack, the slaves of the main history go to the next one.
    pool = client.call(200, "GET", "/api/v1/stacks/renewed")["pools"][0]
    client.call(200, "PATCH", f"/api/v1/pools/{pool}", {"slaves": [SLAVE]})


def sign(client: Client) -> None:
    """Saves the signed files that users keep: a borrow proof, a signed position, a true-up report and a backup."""
    folder, ca = client.home / "signed", client.home / "operator" / "ca.pem"
    folder.mkdir()
    seat = client.call(201, "POST", "/api/v1/sessions", {"type": "yearly"})["seat"]
    client.command(0, "seat", "borrow", seat, "--for", "48h", "--out", folder / "borrow.proof")
    (folder / "position.txt").write_text(client.command(0, "journal", "checkpoint"), encoding="utf-8")
    client.command(0, "report", "make", "--from", f"{BEGIN:%Y-%m-%d}", "--ca", ca, "--out", folder / "report.tar")
    client.command(0, "backup", "save", folder / "cluster.backup", "--ca", ca)


def questions() -> list[Question]:
    """Returns requests about these days, and for the routes and parameters that version 0.2 added."""
    paths = ["usage/days?from=2026-03-14&to=2026-03-25&by=stack", "usage/days?from=2026-03-28&by=slave&limit=3"]
    paths += ["usage/changes", "usage/hours", "forecast", "pools?sort=fullest&limit=2", "slaves?search=first"]
    paths += ["pools/web?at=2026-03-27", "seats/review?at=2026-03-28T12:00", "journal/9?explain=true"]
    paths += ["journal?after=0&object=brief&audit=true", "journal?before=20&limit=2&brief=true"]
    paths += ["seats/yearly/history?from=2026-03-14&to=2026-03-25"]
    dry_run = question("/api/v1/dry-run/pools/web?changes=true", method="DELETE")
    return [*(question(f"/api/v1/{path}") for path in paths), dry_run]
