"""Runs one site for three months against a real node, and counts its cells of the scorecard."""

from dataclasses import dataclass, field
from datetime import time
from pathlib import Path

from testkit.clock import Clock
from testkit.cluster import Cluster, Member, start_cluster
from testkit.tool import temp_dir

from scorecard import output
from scorecard.hosts import HALF_ENDS, NIGHT, Hosts, timestamp
from scorecard.ledger import Ledger
from scorecard.model import DAYS, MONTHS, Fault, Site, date_of, moment
from scorecard.operator import Operator

# No limit of the product is a whole number of days from a report at this time, so the machine's speed decides nothing.
CHECK = time(12, 5)
# The number of days after a month's end before it can be final.
PROVISIONAL_DAYS = 3


@dataclass
class Score:
    """The cells of one row. Each list has an explanation for everything that its cell counts."""

    wrong: list[tuple[int, str]] = field(default_factory=list)
    unbilled: list[tuple[int, str]] = field(default_factory=list)
    delays: list[tuple[int, str]] = field(default_factory=list)
    commands: dict[str, int] = field(default_factory=lambda: dict.fromkeys(MONTHS, 0))
    open_months: list[str] = field(default_factory=lambda: [*MONTHS])
    noise: list[str] = field(default_factory=list)
    unnoticed: list[str] = field(default_factory=list)
    verdicts: list[str] = field(default_factory=list)
    transcript: list[str] = field(default_factory=list)


def score(binary: Path, site: Site) -> Score:
    with temp_dir() as home:
        # By default, a process would take a second to notice each step of the clock.
        clock = Clock(home / "clock", moment(0, time(0, 30)))
        del clock.environment["FAKETIME_CACHE_DURATION"]
        clock.environment["FAKETIME_NO_CACHE"] = "1"

        with start_cluster(home, 1, binary=binary, clock=clock) as cluster:
            return Run(cluster, site).run()


class Run:
    def __init__(self, cluster: Cluster[Member], site: Site) -> None:
        self.cluster = cluster
        self.client = cluster.client()
        self.site = site
        self.ledger = Ledger(site)
        self.hosts = Hosts(self.client, self.ledger)
        self.operator = Operator(cluster.members[0], self.ledger)
        self.score = Score(transcript=self.operator.transcript)

        # The indexes of the faults that the check has named, and of those that a month's statement has.
        self.warned: set[int] = set()
        self.listed: set[int] = set()
        # Those of the latter that the closing of a month has shown, as opposed to an operator who already knew of them.
        self.billed: set[int] = set()
        # The first day on which a fault was no longer named, although it lasted.
        self.lapsed: dict[int, int] = {}

    def run(self) -> Score:
        self.set_up()
        for day in DAYS:
            self.live(day)
            if not self.score.open_months:
                break

        for index, fault in enumerate(self.site.faults):
            title = f"{date_of(fault.days.start)}: {fault.title}"
            if index in self.lapsed:
                self.score.unnoticed.append(f"{title}, and is no longer named on {date_of(self.lapsed[index])}")
            elif index not in self.warned | self.listed:
                self.score.unnoticed.append(f"{title}, and is never named")
        return self.score

    def set_up(self) -> None:
        """Installs the licenses, and creates the pools. No license expires soon enough to cause a warning."""
        remaining = [*self.site.amounts.values(), 0]
        for number, label in enumerate(self.site.amounts):
            expires = timestamp(DAYS.stop + 60 + 30 * number, time(0))
            quota = remaining[number] - remaining[number + 1]
            self.cluster.install_licenses({"label": label, "quota": f"{quota}B", "expires": expires})

        for name, quota in self.site.quotas.items():
            pool = {"name": name, "stack": "enterprise", "quota": quota, "slaves": [f"{name}-*"]}
            self.client.call(201, "POST", "/api/v1/pools", pool)

    def live(self, day: int) -> None:
        self.advance(day, NIGHT)
        for slave in self.site.slaves.values():
            if slave.move and slave.move[0] == day:
                self.client.call(200, "POST", f"/api/v1/pools/{slave.move[1]}/slaves", {"slaves": [slave.name]})
        self.hosts.run_scripts(day)

        self.advance(day, HALF_ENDS[0])
        self.hosts.run_agents(2 * day)

        self.advance(day, CHECK)
        self.operator.today = day
        self.check(day)
        for fault in self.site.faults:
            if fault.estimate and fault.estimate[0] == day:
                self.estimate(fault, fault.estimate[1])
        for month in [month for month in self.score.open_months if day >= MONTHS[month].stop + PROVISIONAL_DAYS]:
            self.close(month, day)

        self.advance(day, HALF_ENDS[1])
        self.hosts.run_agents(2 * day + 1)

    def advance(self, day: int, clock: time) -> None:
        self.client.check()
        self.client.clock.set(moment(day, clock))
        self.client.wait_for_clock()

    def check(self, day: int) -> None:
        """Runs the daily check, and compares its warnings with the faults."""
        current = {index: fault for index, fault in enumerate(self.site.faults) if self.needs_action(fault, day)}
        named: set[int] = set()
        needless = []
        for alert in self.operator.check():
            about = {index for index, fault in current.items() if is_about(alert, fault)}
            named |= about
            if not about and not self.operator.forget_retired(alert):
                needless.append(alert.text)
        if needless:
            self.score.noise.append(f"{date_of(day)}: {'; '.join(needless)}")

        for index in self.warned - named - self.lapsed.keys():
            fault = self.site.faults[index]
            so_far = range(fault.days.start, day + 1)
            if day in fault.days and not self.operator.statement(so_far).lists(fault.names, so_far):
                self.lapsed[index] = day
        self.note_delays(named, "the check")
        self.warned |= named

    def note_delays(self, named: set[int], source: str) -> None:
        """Notes how long it has taken until faults were first named."""
        for fault in (self.site.faults[index] for index in sorted(named - self.warned - self.billed)):
            days = self.operator.today - fault.days.start
            self.score.delays.append((days, f"{fault.title}, and {source} names that after {days} days"))

    def needs_action(self, fault: Fault, day: int) -> bool:
        is_unsettled = fault.needs_settling and any(fault.days.start in MONTHS[month] for month in self.score.open_months)
        return day in fault.days or (is_unsettled and day >= fault.days.start)

    def estimate(self, fault: Fault, size: int) -> None:
        """Has the operator look up an outage in the statement, and estimate it."""
        self.note_listed(self.operator.statement(range(fault.days.start, self.operator.today)), [fault])
        self.operator.estimate(fault, size)

    def close(self, month: str, day: int) -> None:
        """Has the operator close a month, and judges its bill and the verdicts if it is then final."""
        listed = self.note_listed(self.operator.statement(MONTHS[month]), self.site.faults)
        self.note_delays(listed, f"the statement of {month}")
        self.billed |= listed

        before = self.operator.settling_commands
        bill = self.operator.close(MONTHS[month])
        self.score.commands[month] += self.operator.settling_commands - before
        if not bill.is_final:
            return

        self.score.open_months.remove(month)
        self.score.wrong += [(size, f"{month}: {text}") for size, text in self.ledger.wrong_bytes(bill, MONTHS[month])]
        self.score.unbilled += [(size, f"{month}: {text}") for size, text in self.ledger.unbilled_bytes(bill, MONTHS[month])]
        self.judge_verdicts(day)

    def note_listed(self, statement: output.Statement, faults: list[Fault]) -> set[int]:
        listed = {self.site.faults.index(fault) for fault in faults if statement.lists(fault.names, fault.days)}
        self.listed |= listed
        return listed

    def judge_verdicts(self, day: int) -> None:
        """Compares the verdicts on today's quota, and on what remains after each expiry, with the true peak."""
        verdicts = output.verdicts(self.operator.read("renewals", "--period", "observed", "--within", "365", "-o", "json"))
        peak = self.ledger.peak(range(day))

        # Nothing remains after the last license, so its verdict says nothing about the site.
        for label, amount in zip([None, *self.site.amounts], self.site.amounts.values(), strict=False):
            result, reason = verdicts[label]
            expected = "enough" if peak <= amount else "short"
            if result != expected and not (result == "unknown" and self.site.faults):
                subject = f"the quota after {label} expires" if label else "today's quota"
                self.score.verdicts.append(f"{date_of(day)}: {subject} is {expected}, but is called {result}: {reason}")


def is_about(alert: output.Alert, fault: Fault) -> bool:
    return bool(alert.words & fault.names) or (fault.pool is not None and alert.name == fault.pool)
