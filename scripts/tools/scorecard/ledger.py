"""The true bytes of a site, and how far a bill is from them."""

from collections import Counter

from scorecard.model import Site, size_text
from scorecard.output import Statement


class Ledger:
    def __init__(self, site: Site) -> None:
        self.site = site
        # The bytes by slave and day that the cluster has been told of, apart from estimates.
        self.delivered: Counter[tuple[str, int]] = Counter()

    def error(self, slave: str, day: int) -> int:
        """Returns the bytes that were delivered twice for a day or, if negative, not at all."""
        usage = self.site.slaves[slave].usage.get(day, 0) if slave in self.site.slaves else 0
        return self.delivered[slave, day] - usage

    def peak(self, days: range) -> int:
        return max(sum(slave.usage.get(day, 0) for slave in self.site.slaves.values()) for day in days)

    def wrong_bytes(self, bill: Statement, month: range) -> list[tuple[int, str]]:
        """Returns the bytes by which each wrong pool is off, with an explanation.

        An entry on the bill excuses exactly what went wrong for its slave on its days, so that it cannot hide anything else.
        """
        listed = {(entry.slave, day) for entry in bill.entries for day in entry.days}
        expected: Counter[str] = Counter()
        unlisted: Counter[tuple[str, str]] = Counter()
        for slave in self.site.slaves.values():
            for day in slave.usage.keys() & month:
                pool = slave.pool_on(day)
                expected[pool] += slave.usage[day]
                if (slave.name, day) in listed:
                    expected[pool] += self.error(slave.name, day)
                else:
                    unlisted[pool, slave.name] += self.error(slave.name, day)

        wrong = []
        for pool in sorted(expected.keys() | bill.pools.keys()):
            excess = bill.pools.get(pool, 0) - expected[pool]
            if excess == 0:
                continue

            causes = [f"{name} {signed(error)}" for (own, name), error in unlisted.items() if own == pool and error]
            detail = f"not listed: {', '.join(causes)}" if causes else "all of its usage was delivered or is listed"
            wrong.append((abs(excess), f"pool {pool} is off by {signed(excess)} ({detail})"))
        return wrong

    def unbilled_bytes(self, bill: Statement, month: range) -> list[tuple[int, str]]:
        """Returns the bytes that each pool has used beyond its bill, whether or not the bill lists them."""
        used: Counter[str] = Counter()
        for slave in self.site.slaves.values():
            for day in slave.usage.keys() & month:
                used[slave.pool_on(day)] += slave.usage[day]
        return [(size, f"pool {pool} lacks {size_text(size)}") for pool, size in sorted((used - Counter(bill.pools)).items())]


def signed(size: int) -> str:
    return f"{'+' if size > 0 else '-'}{size_text(abs(size))}"
