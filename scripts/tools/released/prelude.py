"""The days before the history, since version 0.2: what that version added, and what rules 7 decide differently."""

import subprocess
import time

from author import PASSWORD, Author
from nodes import ROOT, Problem, is_at_least, local, moment

from released.history import DAY
from released.questions import Question, question

BEGIN = moment("2026-03-14 10:00:00")
SLAVE = "6A4D2A0C-0000-4000-8000-0000000000AA"
MB = 1 << 20
YEARLY = {"stack": "renewed", "quota": "100MB", "seats": [{"type": "yearly", "count": 3}]}


def live(by: Author) -> None:
    estate(by)
    wrong_clock(by)
    renewal(by)
    outage(by)
    zone(by)


def go_to(by: Author, when: str) -> None:
    """Moves the clock forward, and waits until cluster time has followed."""
    by.clock.set(moment(when))
    by.wait_for_clock()


def write_checkpoint(by: Author) -> None:
    """Has the node write a checkpoint of its current state, by speeding up the ten-minute timer for that."""
    # libfaketime reads the real clock through `__clock_gettime`.
    library = by.node.log.with_name("hurry.so")
    source = ROOT / "scripts/tools/measure/hurry.c"
    subprocess.run(["cc", "-shared", "-fPIC", "-Dclock_gettime=__clock_gettime", "-o", library, source], check=True)
    last = by.do(200, "GET", "/api/v1/cluster")["applied_seq"]

    def is_written() -> tuple[bool, str]:
        files = (by.node.data / "state").glob("checkpoint-*")
        newest = max((int(file.name.removeprefix("checkpoint-")) for file in files), default=0)
        return newest >= last, f"the newest is at {newest}"

    preloaded = by.clock.environment["LD_PRELOAD"]
    by.node.stop()
    by.clock.environment["LD_PRELOAD"] = f"{preloaded}:{library}"
    by.node.start()
    # The timer only applies once the log has grown.
    by.do(200, "PATCH", "/api/v1/settings", {})
    local.wait_for(f"a checkpoint includes record {last}", 60, is_written)

    by.node.stop()
    by.clock.environment["LD_PRELOAD"] = preloaded
    by.node.start()


def estate(by: Author) -> None:
    """A license that ends at 23:59:59 in Berlin, a reason, an unlocked user, a GUID in two spellings."""
    by.do(201, "POST", "/api/v1/keys", {"public_key": by.issuer("early"), "label": "early issuer"})
    by.install(201, "this-year", {**YEARLY, "label": "This year", "expires": "2026-03-18T22:59:59Z"}, key="early")
    pool = {"name": "brief", "stack": "renewed", "quota": "10MB", "slaves": ["brief"]}
    by.do(201, "POST", "/api/v1/pools", pool, quartermaster_reason="order 4711")
    by.do(200, "PATCH", "/api/v1/seats/yearly", {"lease_ms": DAY, "borrow_seats": 2})
    by.do(201, "POST", "/api/v1/users", {"name": "locked", "password": PASSWORD, "roles": ["viewer"]})
    for attempt in range(6):
        by.do(401 if attempt < 5 else 429, "POST", "/api/v1/login", {"username": "locked", "password": "guess"}, "nobody")
    by.command(0, "user", "unlock", "locked")
    by.report(SLAVE, 1, MB)
    by.report(SLAVE.lower(), 2, MB)


def wrong_clock(by: Author) -> None:
    """The clock jumps past the license's end, a backup is made, and time is set back."""
    go_to(by, "2026-03-24 10:00:00")
    by.report(SLAVE, 3, MB)
    by.command(0, "settings", "set", "--backup-every", "6h")
    end = time.monotonic() + 90
    while not by.do(200, "GET", "/api/v1/cluster")["backups"]["last_good"]:
        if time.monotonic() > end:
            raise Problem("no scheduled backup was made")
        time.sleep(0.2)
    by.clock.set(moment("2026-03-15 10:00:00"))
    by.wait("/api/v1/cluster", "must_set_time", True)
    by.command(0, "cluster", "time", "--accept", "--yes")
    by.command(0, "settings", "set", "--backup-every", "0")


def renewal(by: Author) -> None:
    """A license's last day: its renewal, usage, a seat that is held over midnight, a borrow beyond the end, a deleted pool."""
    go_to(by, "2026-03-18 10:00:00")
    by.install(201, "renewal", {**YEARLY, "label": "Renewal", "starts": "2026-03-18T23:00:00Z"}, key="early")
    extra = {"label": "Extra", "stack": "renewed", "quota": "900MB", "starts": "2026-03-19T08:00:00Z"}
    by.install(201, "extra", {**extra, "expires": "2026-03-20T11:00:00Z"}, key="early")
    by.report(SLAVE, 4, 50 * MB)
    by.report("brief", 1, MB)
    by.do(204, "DELETE", "/api/v1/pools/brief")
    by.do(201, "POST", "/api/v1/sessions", {"type": "yearly"})
    seat = by.do(201, "POST", "/api/v1/sessions", {"type": "yearly"})["seat"]
    by.do(200, "POST", f"/api/v1/sessions/{seat}/borrow", {"for_ms": 2 * DAY})
    go_to(by, "2026-03-18 22:59:54")
    by.wait("/api/v1/cluster", "day", "2026-03-19")


def outage(by: Author) -> None:
    """A lease and a license end while the node is down; then a day is reported wholly late."""
    go_to(by, "2026-03-19 10:00:00")
    by.do(201, "POST", "/api/v1/sessions", {"type": "yearly"})
    by.node.stop()
    by.clock.set(moment("2026-03-21 11:00:00"))
    by.node.start()
    by.wait_for_clock()
    if (said := by.report(SLAVE, 5, 500 * MB, time="2026-03-19T12:00:00Z")) != "late":
        by.surprises.append(f"a report for a closed day is {said}")


def zone(by: Author) -> None:
    """A zone in which it is tomorrow, and back."""
    by.report(SLAVE, 6, 150 * MB)
    by.do(200, "PATCH", "/api/v1/settings", {"zone": "Pacific/Kiritimati"})
    if is_at_least(by.node.binary, (0, 3)):
        # since rules 7 the open day keeps its end
        go_to(by, "2026-03-21 23:30:00")
    by.wait("/api/v1/cluster", "day", "2026-03-22")
    by.report(SLAVE, 7, MB)
    by.do(200, "PATCH", "/api/v1/settings", {"zone": "Europe/Berlin"})
    # the history's slaves are to go to the stack that comes next
    pool = by.do(200, "GET", "/api/v1/stacks/renewed")["pools"][0]
    by.do(200, "PATCH", f"/api/v1/pools/{pool}", {"slaves": [SLAVE]})


def sign(by: Author) -> None:
    """What users keep outside of the cluster: a borrow proof, a signed position, a true-up report and a backup."""
    folder, ca = by.home / "signed", by.home / "operator" / "ca.pem"
    folder.mkdir()
    seat = by.do(201, "POST", "/api/v1/sessions", {"type": "yearly"})["seat"]
    by.command(0, "seat", "borrow", seat, "--for", "48h", "--out", folder / "borrow.proof")
    (folder / "position.txt").write_text(by.command(0, "journal", "checkpoint"), encoding="utf-8")
    by.command(0, "report", "make", "--from", f"{BEGIN:%Y-%m-%d}", "--ca", ca, "--out", folder / "report.tar")
    by.command(0, "backup", "save", folder / "cluster.backup", "--ca", ca)


def questions() -> list[Question]:
    """About these days, and with the routes and parameters that version 0.2 added."""
    paths = ["usage/days?from=2026-03-14&to=2026-03-25&by=stack", "usage/days?from=2026-03-28&by=slave&limit=3"]
    paths += ["usage/changes", "usage/hours", "forecast", "pools?sort=fullest&limit=2", "slaves?search=first"]
    paths += ["pools/web?at=2026-03-27", "seats/review?at=2026-03-28T12:00", "journal/9?explain=true"]
    paths += ["journal?after=0&object=brief&audit=true", "journal?before=20&limit=2&brief=true"]
    paths += ["seats/yearly/history?from=2026-03-14&to=2026-03-25"]
    dry_run = question("/api/v1/dry-run/pools/web?changes=true", method="DELETE")
    return [*(question(f"/api/v1/{path}") for path in paths), dry_run]
