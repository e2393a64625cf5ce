"""The incidents whose messages are checked, as the series that Prometheus would scrape."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from packages.promql import series

GIB = 2**30
NODES = ("n1", "n2", "n3")

Changes = Mapping[int, int | None]
"""Maps a minute to the value that a series has from then on. None removes the series."""


@dataclass
class Case:
    """An incident in a cluster of three nodes. `name` is also the cluster's label, and `step` the scrape interval in minutes."""

    name: str
    story: str
    minutes: int
    step: int = 1
    metrics: dict[str, Changes] = field(default_factory=dict)

    def __post_init__(self) -> None:
        for node in NODES:
            self.put("up", {0: 1}, node)
            self.put("quartermaster_raft_has_leader", {0: 1}, node)
            self.put("quartermaster_raft_voters", {0: len(NODES)}, node)

    def put(self, metric: str, changes: Changes, node: str = "n1", **labels: str) -> None:
        self.metrics[series(metric, {"job": "quartermaster", "cluster": self.name, "instance": node} | labels)] = changes

    def usage(self, kind: str, used_gib: dict[int, int], quota_gib: dict[int, int], **labels: str) -> None:
        for metric, changes in (("used", used_gib), ("quota", quota_gib)):
            self.put(f"quartermaster_{kind}_{metric}_bytes", {minute: gib * GIB for minute, gib in changes.items()}, **labels)

    def silence(self, hosts: Mapping[str, Changes]) -> None:
        for host, changes in hosts.items():
            self.put("quartermaster_slave_silent", changes, pool="web", slave=f"guid-of-{host}", slave_name=host)
        totals = {minute: sum(value_at(changes, minute) or 0 for changes in hosts.values()) for minute in self.scrapes()}
        self.put("quartermaster_slaves", totals, state="silent")

    def attention(self, kind: str, name: str, topic: str, changes: Changes) -> None:
        for node in NODES:
            self.put("quartermaster_attention", changes, node, kind=kind, name=name, topic=topic)

    def stop(self, node: str, minute: int, until: int | None = None) -> None:
        for name, changes in self.metrics.items():
            if f'instance="{node}"' in name:
                before = {since: value for since, value in changes.items() if since < minute}
                after = {} if until is None else {later: value_at(changes, later) for later in range(until, self.minutes + 1)}
                self.metrics[name] = {**before, minute: 0 if name.startswith("up{") else None, **after}

    def scrapes(self) -> range:
        return range(0, self.minutes + 1, self.step)


def value_at(changes: Changes, minute: int) -> int | None:
    return changes.get(max((since for since in changes if since <= minute), default=-1))


def returning_fault() -> Case:
    case = Case("pools", "Pool db stays over its quota. Pool shop is over from minute 8 to 18, and again from 28.", 40)
    case.usage("pool", {0: 101}, {0: 100}, stack="enterprise", pool="db")
    case.usage("pool", {0: 50, 8: 105, 28: 125}, {0: 100, 18: 110}, stack="enterprise", pool="shop")
    return case


def returning_source() -> Case:
    case = Case("sources", "Two sources cannot be read. One of them works from minute 18 to 23.", 45)
    case.put("quartermaster_source_up", {0: 0}, source="eda")
    case.put("quartermaster_source_up", {0: 0, 18: 1, 23: 0}, source="R&D <!channel>")
    return case


def returning_warning() -> Case:
    case = Case("warnings", "Two stacks are at 95%. Stack lab gets more quota at minute 8, and is at 95% again at 18.", 30)
    case.usage("stack", {0: 95}, {0: 100}, stack="enterprise")
    case.usage("stack", {0: 95, 18: 190}, {0: 100, 8: 200}, stack="lab")
    return case


def full_seats() -> Case:
    case = Case("seats", "All seats are taken, and a checkout fails every minute. Waiting jobs give up at minutes 8 and 38.", 50)
    case.put("quartermaster_seats_limit", {0: 10}, product="solver")
    case.put("quartermaster_seats_in_use", {0: 10}, product="solver")
    denials = "quartermaster_seat_denials_total"
    case.put(denials, {minute: minute for minute in case.scrapes()}, product="solver", reason="no_seats")
    case.put(denials, {0: 0, 8: 2, 38: 4}, product="solver", reason="unserved")
    return case


def single_seat() -> Case:
    case = Case("seat", "The only seat stays taken. A job waits for it until minute 20.", 30)
    case.put("quartermaster_seats_limit", {0: 1}, product="solver")
    case.put("quartermaster_seats_in_use", {0: 1}, product="solver")
    case.put("quartermaster_seats_waiting", {0: 1, 20: 0}, product="solver")
    return case


def worsening_stack() -> Case:
    case = Case("stack", "A stack goes from 95% to 105% at minute 12.", 25)
    case.usage("stack", {0: 95, 12: 105}, {0: 100}, stack="enterprise")
    return case


def lost_majority() -> Case:
    case = Case("outage", "Beside three standing alerts, the nodes stop at minutes 20, 32 and 48. Nothing recovers.", 80)
    case.usage("pool", {0: 101}, {0: 100}, stack="enterprise", pool="db")
    case.put("quartermaster_source_up", {0: 0}, source="eda")
    case.silence({"web-1": {0: 1}})
    case.put("quartermaster_raft_has_leader", {0: 1, 32: 0})
    for node, minute in (("n3", 20), ("n2", 32), ("n1", 48)):
        case.stop(node, minute)
    return case


def leaving_hosts() -> Case:
    case = Case("leaving", "Twelve hosts fall silent, one every ten minutes. The first returns at minute 100.", 140)
    hosts: dict[str, Changes] = {f"web-{number + 1:02}": {10 * number: 1} for number in range(12)}
    case.silence(hosts | {"web-01": {0: 1, 100: None}})
    return case


def spreading_failure() -> Case:
    case = Case("rollout", "130 hosts of a pool fall silent, two each minute. All return at minute 140.", 200)
    case.silence({f"web-{number + 1:03}": {number // 2: 1, 140: None} for number in range(130)})
    return case


def silent_fleet() -> Case:
    # promtool limits a query to 10,000 samples, which is too few for the 8,000 slaves that a node can name.
    case = Case("fleet", "1,000 hosts fall silent at once.", 25, step=5)
    case.silence({f"web-{number + 1:04}": {0: 1} for number in range(1_000)})
    return case


def quiet_pools() -> Case:
    case = Case("teams", "The pods of pool batch stop. At minute 10, a host misses pool web by its spelling until 35.", 55)
    case.put("quartermaster_pool_info", {0: 1}, stack="enterprise", pool="batch", owner="batch-team")
    case.attention("all_slaves_silent", "batch", "pool", {0: 1})
    case.attention("pool_entry_unmatched", "web", "pool", {10: 1, 35: None})
    return case


def failing_backups() -> Case:
    case = Case("backups", "Backups keep failing. No node has a leader at minute 25, and n1 is down from then until 29.", 60)
    case.attention("backup_failed", "", "cluster", {0: 1, 25: None, 26: 1})
    case.attention("node_down", "n1", "cluster", {26: 1, 29: None})
    for node in NODES:
        case.put("quartermaster_raft_has_leader", {0: 1, 25: 0, 26: 1}, node)
    case.stop("n1", 25, until=29)
    return case


def all_cases() -> list[Case]:
    return [
        returning_fault(),
        returning_source(),
        returning_warning(),
        full_seats(),
        single_seat(),
        worsening_stack(),
        lost_majority(),
        leaving_hosts(),
        spreading_failure(),
        silent_fleet(),
        quiet_pools(),
        failing_backups(),
    ]
