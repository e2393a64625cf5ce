"""An operator closes a month that has every kind of entry, in the browser alone."""

from collections import Counter
from datetime import date, datetime, time, timedelta
from pathlib import Path
from typing import Any

from selenium.webdriver import Keys
from testkit.checks import expect_equal, say
from testkit.client import PASSWORD
from testkit.clock import Clock
from testkit.cluster import Cluster, Member, start_cluster
from testkit.compat import UTC
from testkit.tool import temp_dir

from console.browser import Browser
from console.estate import GB

DAYS = 30
# The last day of the month is final three days later, and a script must have recovered for five.
LATER_DAYS = 5
RETIRED = ("web-old-1", "web-old-2", "web-old-3")
RETIRED_AFTER, GAP, OVERLAP, MISSED, REFUSED = 10, 12, 14, 16, 18


class Site:
    """Reports a month of usage, and keeps a ledger of what each pool has really used."""

    def __init__(self, cluster: Cluster[Member], first: date) -> None:
        self.cluster = cluster
        self.first = first
        self.ledger: Counter[str] = Counter()

    def api(self) -> Any:
        return self.cluster.members[0].connect()

    def date_of(self, day: int) -> date:
        return self.first + timedelta(days=day)

    def report(self, slave: str, day: int, used: int, reported: int | None = None) -> dict[str, object]:
        if day < DAYS:
            self.ledger[slave.partition("-")[0]] += used * GB
        sequence = (self.date_of(day) - date(1970, 1, 1)).days if slave == "db-nightly" else day
        rows = [{"bytes": (used if reported is None else reported) * GB}]
        return {"slave": slave, "sequence": sequence, "time": f"{self.date_of(day)}T12:00:00Z", "rows": rows}

    def live(self) -> None:
        self.cluster.install_licenses({"label": "Volume", "quota": "500GB"})
        for pool in ("web", "db"):
            self.api().post("pools", {"name": pool, "stack": "enterprise", "quota": 100 * GB, "slaves": [f"{pool}-*"]})

        client = self.cluster.client()
        for day in range(DAYS + LATER_DAYS):
            client.clock.set(datetime.combine(self.date_of(day), time(13), UTC))
            client.wait_for_clock()
            self.live_day(day)

        # The cluster can no longer tell whether it has counted this slave's backlog.
        self.api().call("DELETE", "slaves/db-moved")
        self.api().post("usage/late", {"reports": [{"report": self.report("db-moved", REFUSED, 5) | {"sequence": 99}}]})

    def live_day(self, day: int) -> None:
        reports = [self.report(slave, day, 2) for slave in RETIRED if day <= RETIRED_AFTER]
        reports.append(self.report("web-gap", day, 7, 3 if day == GAP else None))
        reports.append(self.report("web-twice", day, 4, 6 if day == OVERLAP else None))
        # A slave cannot be forgotten on a day on which it has usage.
        if day < DAYS + LATER_DAYS - 1:
            reports.append(self.report("db-moved", day, 1))
        nightly = self.report("db-nightly", day, 3)
        self.api().post("usage", {"reports": reports if day == MISSED else [*reports, nightly]})

        times = {"from": f"{self.date_of(day)}T01:00:00Z", "to": f"{self.date_of(day)}T12:00:00Z"}
        if day == GAP:
            self.api().post("notices", {"notices": [{"slave": "web-gap", "kind": "gap", "subject": "/var/log/app.log", **times}]})
        if day == OVERLAP:
            self.api().post("usage", {"slave": "web-twice", "epoch": "new", "sequence": 1, "rows": []})
            notice = {"slave": "web-twice", "kind": "existing_content", "subject": "new", "bytes": 2 * GB, **times}
            self.api().post("notices", {"notices": [notice]})


class Closing:
    def __init__(self, browser: Browser, axe: str, screenshots: Path | None) -> None:
        self.browser = browser
        self.axe = axe
        self.screenshots = screenshots
        self.faults: list[str] = []

    def inspect(self, name: str) -> None:
        self.faults += self.browser.inspect(f"month-{name}", self.axe, self.screenshots)

    def settle(self, slave: str, button: str, values: dict[str, str], submit: str) -> None:
        self.browser.press(button, row=slave)
        self.browser.fill({**values, "Reason": f"checked {slave}"})
        self.browser.press("Preview")
        self.inspect(f"{slave}-{button.lower()}")
        self.browser.press(submit)
        self.browser.sees("Done: ")

    def forget_by_keyboard(self) -> None:
        self.browser.press("Forget retired slaves")
        for slave in RETIRED:
            self.browser.field(slave).send_keys(Keys.SPACE)
        self.inspect("retired")
        for _step in ("preview", "confirmation"):
            self.browser.leave(lambda: self.browser.field("Reason").send_keys(Keys.ENTER))
        self.browser.sees("Done: forget retired slaves")

    def close(self) -> None:
        self.browser.sees("This statement is not final", "Missing data", "Possibly counted twice", "Not included")
        self.inspect("open")
        self.forget_by_keyboard()

        # The first decision is taken back.
        self.settle("web-gap", "Accept", {}, "Accept entry")
        self.settle("web-gap", "Reopen", {}, "Reopen entry")
        for slave, figure in (("web-gap", "7GB"), ("web-twice", "4GB"), ("db-nightly", "3GB")):
            self.settle(slave, "Correct", {"Usage of the whole day": figure}, "Correct day")
        self.settle("db-moved", "Add", {}, "Add refused usage")
        self.browser.sees(": final")
        self.inspect("final")


def check_month(axe: str, screenshots: Path | None) -> list[str]:
    """Runs the scenario in a cluster of its own, and returns the faults of its pages."""
    say("the operator closes a month")
    with temp_dir() as folder:
        now = datetime.now(UTC)
        with start_cluster(folder, 1, clock=Clock(folder / "clock", now), tls=True) as cluster:
            site = Site(cluster, now.date() + timedelta(days=1))
            site.live()

            statement = f"statement?from={site.date_of(0)}&to={site.date_of(DAYS - 1)}"
            browser = Browser(folder)
            closing = Closing(browser, axe, screenshots)
            with browser.driver:
                browser.driver.get(f"{cluster.members[0].api}/ui/{statement}")
                browser.fill({"User name": "admin", "Password": PASSWORD})
                browser.press("Sign in")
                closing.close()

            bill = {pool["name"]: pool["used_bytes"] for pool in site.api().get(statement)["pools"] if pool["used_bytes"]}
            expect_equal(bill, dict(site.ledger), "the bill")
    return closing.faults
