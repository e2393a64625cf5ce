"""Sends the slaves' reports as their agents and scripts would, but in one request for all of them."""

from collections import Counter, defaultdict
from datetime import date, time
from typing import Any

from testkit.client import Client

from scorecard.ledger import Ledger
from scorecard.model import MB, Kind, Slave, date_of, day_of, moment

NIGHT = time(3, 30)
HALF_ENDS = (time(12, 0), time(23, 30))

Report = dict[str, Any]


class Hosts:
    def __init__(self, client: Client, ledger: Ledger) -> None:
        self.client = client
        self.ledger = ledger
        self.slaves = list(ledger.site.slaves.values())
        self.epochs: Counter[str] = Counter()
        self.sequences: Counter[str] = Counter()
        self.spools: defaultdict[str, list[Report]] = defaultdict(list)

    def run_scripts(self, day: int) -> None:
        reports = []
        for slave in self.slaves:
            if 2 * day in slave.offline:
                continue
            if slave.kind is Kind.NIGHTLY and not slave.is_retired(day - 1):
                reports += [script_report(slave, past) for past in range(max(day - 3, 0), day)]
            if slave.kind is Kind.PERIODIC and day in slave.usage:
                reports.append(script_report(slave, day, NIGHT))
        self.send(reports)

    def run_agents(self, half: int) -> None:
        """Reports a half of a day that has just ended."""
        reports: list[Report] = []
        backlog: list[Report] = []
        notices: list[Report] = []
        shippers = set()
        for slave in self.slaves:
            if half // 2 not in slave.usage or slave.kind in (Kind.NIGHTLY, Kind.PERIODIC):
                continue
            if slave.kind is Kind.POD and half % 2 == 1:
                continue
            if slave.kind is Kind.TEAM:
                if half in slave.unmetered:
                    continue
                shippers.add(slave.name.split("@")[1])

            self.spools[slave.name].append(self.measure(slave, half, notices))
            if half not in slave.offline:
                spool = self.spools.pop(slave.name)
                (reports if len(spool) == 1 else backlog).extend(spool)

        self.send(reports, is_agent=True)
        self.send(backlog, is_agent=True, is_late=True)
        if notices:
            self.client.call(200, "POST", "/api/v1/notices", {"notices": notices})
        for host in sorted(shippers):
            self.client.call(204, "POST", "/api/v1/agents", {"host": host, "id": host, "gates": []})

    def measure(self, slave: Slave, half: int, notices: list[Report]) -> Report:
        """Returns an agent's report, and adds what it has noticed to `notices`."""
        day, is_afternoon = divmod(half, 2)
        morning = slave.usage[day] if slave.kind is Kind.POD else slave.usage[day] // (2 * MB) * MB
        size = slave.usage[day] - morning if is_afternoon else morning
        now = timestamp(day, HALF_ENDS[is_afternoon])

        if half in slave.unmetered:
            size = 0
            if half == slave.unmetered[-1]:
                times = {"from": timestamp(slave.unmetered[0] // 2, time(0)), "to": now}
                notices.append({"slave": slave.name, "kind": "gap", "subject": "/var/log/app.log", **times})

        # An agent without a state directory starts a new epoch.
        is_recount = is_afternoon and day == slave.recounted
        if is_recount or (slave.is_temporary and not is_afternoon and day - 1 not in slave.usage):
            self.epochs[slave.name] += 1
            self.sequences[slave.name] = 0
        epoch = f"{'' if slave.kind is Kind.AGENT else 'qm-transient:'}agent-{self.epochs[slave.name]}"

        if is_recount:
            size += morning
            times = {"from": timestamp(day, time(0)), "to": now}
            notices.append({"slave": slave.name, "kind": "existing_content", "subject": epoch, "bytes": morning, **times})

        self.sequences[slave.name] += 1
        rows = [{"bytes": size}] if size else []
        return {"slave": slave.name, "epoch": epoch, "sequence": self.sequences[slave.name], "time": now, "rows": rows}

    def send(self, reports: list[Report], is_agent: bool = False, is_late: bool = False) -> None:
        """Sends a batch. A refused report is no failure of the scenario, but usage that the bill must account for."""
        if not reports:
            return

        path = "/api/v1/usage/late" if is_late else "/api/v1/usage"
        body = {"reports": [{"report": report} for report in reports] if is_late else reports}
        headers = {"quartermaster_nodes": "?"} if is_agent else {}
        response = self.client.call(200, "POST", path, body, **headers)
        self.client.check()

        for report, result in zip(reports, response["results"], strict=True):
            if result["status"] in ("accepted", "late"):
                day = date.fromisoformat(report["time"][:10])
                self.ledger.delivered[report["slave"], day_of(day.month, day.day)] += sum(row["bytes"] for row in report["rows"])


def script_report(slave: Slave, day: int, clock: time = time(12)) -> Report:
    """Returns a report that is numbered by its day, as in the manual."""
    sequence = (date_of(day) - date(1970, 1, 1)).days
    rows = [{"bytes": slave.usage[day]}]
    return {"slave": slave.name, "epoch": "backups", "sequence": sequence, "time": timestamp(day, clock), "rows": rows}


def timestamp(day: int, clock: time) -> str:
    return f"{moment(day, clock):%Y-%m-%dT%H:%M:%SZ}"
