"""The things that go wrong. Each function changes a site's slaves from a given day on, and records the fault."""

from scorecard.model import DAYS, Fault, Site


def cut_off(site: Site, name: str, day: int) -> None:
    """A host is cut off at noon. Its days are estimated at its usual peak, and its backlog arrives two days later."""
    slave = site.slaves[name]
    slave.offline.update(range(2 * day + 1, 2 * (day + 8)))

    estimate = (day + 6, max(slave.usage.values()))
    site.faults.append(Fault(f"{name} is cut off", {name}, range(day, day + 8), needs_settling=True, estimate=estimate))


def dead_host(site: Site, name: str, day: int) -> None:
    """A pool's main host dies, while a small one keeps reporting. It is repaired before the month is closed."""
    slave = site.slaves[name]
    days = range(day, day + 12)
    for dead in days:
        del slave.usage[dead]
    site.faults.append(Fault(f"{name} dies", {name}, days, slave.pool))


def dead_agent(site: Site, name: str, day: int) -> None:
    """The agent of an ordinary host dies for good, while the host keeps logging."""
    site.slaves[name].offline.update(range(2 * day, 2 * DAYS.stop))
    site.slaves[name].is_dead = True
    site.faults.append(Fault(f"the agent of {name} dies", {name}, DAYS[day:]))


def dead_pods(site: Site, pool: str, day: int) -> None:
    """No pod starts for longer than the cluster keeps a transient slave."""
    days = range(day, day + 18)
    site.slaves = {name: slave for name, slave in site.slaves.items() if slave.pool != pool or min(slave.usage) not in days}
    site.faults.append(Fault(f"the pool {pool} dies", set(), days, pool))


def dead_shipper(site: Site, host: str, day: int) -> None:
    """A shipper's agent dies at noon for good, while its teams keep logging."""
    teams = [slave for slave in site.slaves.values() if slave.name.endswith(f"@{host}")]
    for team in teams:
        team.unmetered = range(2 * day + 1, 2 * DAYS.stop)
    site.faults.append(Fault(f"{host} dies", {host, *(team.name for team in teams)}, DAYS[day:], teams[0].pool))


def missed_nights(site: Site, name: str, day: int, is_then_retired: bool = False) -> None:
    """A nightly script does not run for four nights, so that its repetitions leave out two days."""
    slave = site.slaves[name]
    slave.offline.update(range(2 * (day + 1), 2 * (day + 5)))
    if is_then_retired:
        slave.usage = {used: size for used, size in slave.usage.items() if used < day + 7}
        slave.is_temporary = True
    site.faults.append(Fault(f"{name} misses two days", {name}, range(day, day + 5), needs_settling=True))


def lost_log(site: Site, name: str, day: int) -> None:
    """Four days of a log are deleted before the agent has measured them."""
    site.slaves[name].unmetered = range(2 * day, 2 * (day + 4))
    site.faults.append(Fault(f"{name} loses a log", {name}, range(day, day + 4), needs_settling=True))


def counted_twice(site: Site, name: str, day: int) -> None:
    site.slaves[name].recounted = day
    site.faults.append(Fault(f"{name} is counted twice", {name}, range(day, day + 1), needs_settling=True))


def late_overage(site: Site, name: str, day: int) -> None:
    """A host exceeds its pool's quota, but reports that two days later. The fault lasts until the day is final."""
    slave = site.slaves[name]
    slave.usage[day] += site.quotas[slave.pool]
    slave.offline.update(range(2 * day, 2 * (day + 2)))
    site.faults.append(Fault(f"the overage of {slave.pool} arrives late", set(), range(day + 2, day + 4), slave.pool))
