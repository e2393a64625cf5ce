"""The three sites. Add the innocent case of a new rule to a site, and its harm to that site's faults."""

import random
from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import replace

from scorecard import faults
from scorecard.model import DAYS, GB, MB, MONTHS, Kind, Site, Slave, date_of, day_of

SEED = 1
HOLIDAYS = range(day_of(2, 15), day_of(2, 22))
CLOUD_POOLS = ("api", "auth", "batch", "cache", "data", "mail", "media", "queue", "shop", "web")


def steady(has_faults: bool) -> Site:
    """Forty hosts with quiet weekends and holidays, three scripts, and a spare host."""
    hosts = [*fleet("web", 20, 2 * GB), *fleet("app", 12, GB), *fleet("office", 5, 200 * MB)]
    hosts += [host("db-main", 12 * GB), host("db-replica", GB), host("backup-server", 500 * MB)]

    # A pool's only host is replaced, and the holidays follow before anybody has forgotten it.
    replaced = day_of(2, 5)
    hosts += [replace(host("mail-old", GB, range(replaced)), is_temporary=True), host("mail-new", GB, DAYS[replaced:])]
    for slave in hosts:
        slave.usage = {day: size // (8 * MB) * MB if is_day_off(day) else size for day, size in slave.usage.items()}

    scripts = [
        replace(host("backup-nightly", 3 * GB), kind=Kind.NIGHTLY),
        replace(host("backup-weekly", 5 * GB, (day for day in DAYS if date_of(day).weekday() == 6)), kind=Kind.PERIODIC),
        replace(host("backup-monthly", 8 * GB, (day for day in DAYS if date_of(day).day == 15)), kind=Kind.PERIODIC),
    ]
    spare = Slave("web-spare", "web", dict.fromkeys(DAYS, 0) | {day_of(2, 9): GB})
    site = licensed([*hosts, *scripts, spare])

    if has_faults:
        faults.cut_off(site, "web-1", day_of(1, 14))
        faults.missed_nights(site, "backup-nightly", day_of(1, 19))
        faults.lost_log(site, "app-1", day_of(2, 3))
        faults.counted_twice(site, "app-2", day_of(2, 4))
        faults.late_overage(site, "office-1", day_of(2, 23))
        faults.dead_host(site, "db-main", day_of(3, 9))
        faults.missed_nights(site, "backup-nightly", day_of(3, 9), is_then_retired=True)
        faults.dead_agent(site, "web-7", day_of(3, 3))
    return site


def cloud(has_faults: bool) -> Site:
    """Three hundred hosts that come and go, laptops, pods, and a shipper."""
    hosts = [slave for pool in CLOUD_POOLS for slave in fleet(pool, 30, GB)]
    for number, month in enumerate(MONTHS.values()):
        hosts += replacements(hosts[10 + number : 300 : 20], month)
        hosts += [short_lived(f"{CLOUD_POOLS[n % 10]}-auto-{number}-{n}", [month]) for n in range(120)]

    # Each of these names is given to a new host in both halves of every month.
    halves = [half for month in MONTHS.values() for half in (month[:12], month[15:])]
    hosts += [short_lived(f"{CLOUD_POOLS[n % 10]}-worker-{n}", halves) for n in range(20)]

    laptops = [laptop(f"laptops-{n}") for n in range(1, 21)]
    pods = [replace(host(f"pods-{day}-{n}", 200 * MB, [day]), kind=Kind.POD) for day in DAYS for n in range(8)]
    # These pods run at the start of each month, and their pool is idle in between.
    pods += [replace(host(f"reports-{day}", GB, [day]), kind=Kind.POD) for day in DAYS if date_of(day).day <= 3]
    teams = [replace(host(f"teams-{n}@shipper", 2 * GB), kind=Kind.TEAM) for n in range(1, 6)]
    site = licensed([*hosts, *laptops, *pods, *teams])

    if has_faults:
        faults.cut_off(site, "api-5", day_of(1, 14))
        faults.lost_log(site, "web-5", day_of(2, 3))
        faults.counted_twice(site, "web-6", day_of(2, 4))
        faults.dead_pods(site, "pods", day_of(2, 10))
        faults.dead_shipper(site, "shipper", day_of(3, 2))
        faults.dead_agent(site, "shop-8", day_of(3, 3))
    return site


def shrinking(has_faults: bool) -> Site:
    """A large host is retired, a team moves to another pool, and a pool is wound down."""
    large = replace(host("index-large", 20 * GB, range(day_of(1, 20))), is_temporary=True)
    team = [replace(slave, move=(day_of(2, 10), "search")) for slave in fleet("shared-team", 6, 2 * GB)]
    legacy = [replace(host(f"legacy-{n}", GB, range(day_of(3, 3 * n))), is_temporary=True) for n in range(1, 9)]

    # Small hosts stay behind, so that the first two look like the death of a pool's main hosts.
    others = [*fleet("index", 3, GB), *fleet("shared", 2, 500 * MB), *fleet("search", 4, GB)]
    site = licensed([large, *team, *legacy, *others, host("edge-main", 12 * GB), host("edge-small", GB)])

    if has_faults:
        faults.late_overage(site, "search-1", day_of(1, 12))
        faults.dead_host(site, "edge-main", day_of(2, 8))
        faults.cut_off(site, "search-2", day_of(3, 11))
        faults.dead_agent(site, "search-3", day_of(3, 3))
    return site


SITES: dict[str, Callable[[bool], Site]] = {"steady": steady, "cloud": cloud, "shrinking": shrinking}


def licensed(slaves: list[Slave]) -> Site:
    """Gives each pool ample quota, and splits the sum so that the first renewal could be dropped, but not the second."""
    pool_days: Counter[tuple[str, int]] = Counter()
    site_days: Counter[int] = Counter()
    for slave in slaves:
        for day, size in slave.usage.items():
            pool_days[slave.pool_on(day), day] += size
            site_days[day] += size

    quotas: dict[str, int] = {}
    for (pool, _), size in pool_days.items():
        quotas[pool] = max(quotas.get(pool, 0), 2 * size)

    peak = max(site_days.values())
    amounts = {"reserve": sum(quotas.values()), "growth": peak * 5 // 4, "base": peak * 3 // 4}
    return Site({slave.name: slave for slave in slaves}, quotas, amounts)


def draws(name: str) -> Callable[[int], int]:
    """Returns a source of numbers below a limit. Each name has its own, so that a new slave changes no other."""
    source = random.Random(f"{SEED} {name}")
    # Only `random` gives the same numbers in every version of Python.
    return lambda limit: int(source.random() * limit)


def host(name: str, size: int, days: Iterable[int] = DAYS) -> Slave:
    """Returns a host that uses up to a fifth less than `size` on each of its days."""
    draw = draws(name)
    return Slave(name, name.split("-")[0], {day: size - draw(size // MB // 5) * MB for day in days})


def fleet(prefix: str, count: int, size: int) -> list[Slave]:
    return [host(f"{prefix}-{n}", size) for n in range(1, count + 1)]


def replacements(hosts: list[Slave], month: range) -> list[Slave]:
    """Retires each host on some day of the month, and returns their successors."""
    successors = []
    for old in hosts:
        first = month[8 + draws(f"{old.name} ends")(len(month) - 8)]
        old.usage = {day: size for day, size in old.usage.items() if day < first}
        old.is_temporary = True
        successors.append(host(f"{old.name}-new", GB, DAYS[first:]))
    return successors


def short_lived(name: str, periods: list[range]) -> Slave:
    """Returns a host that lives for up to three days in each period."""
    draw = draws(f"{name} lives")
    days: list[int] = []
    for period in periods:
        first = period[draw(len(period))]
        days += range(first, first + 1 + draw(3))
    return replace(host(name, 2 * GB, days), is_temporary=True)


def laptop(name: str) -> Slave:
    """Returns a host that is switched off on weekends, and during its owner's two weeks of vacation."""
    first = 10 + draws(f"{name} rests")(80)
    return host(name, 100 * MB, (day for day in DAYS if date_of(day).weekday() < 5 and not first <= day < first + 14))


def is_day_off(day: int) -> bool:
    return date_of(day).weekday() >= 5 or day in HOLIDAYS
