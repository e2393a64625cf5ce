"""A cluster of real nodes with default settings, whose links and disks can fail."""

import itertools
from collections.abc import Iterable
from pathlib import Path

from testkit.cluster import Cluster, Member

from measure.proxy import Link, Proxy, source_of

# The milliseconds of a sync that hangs.
HANGS = 86_400_000


class FaultyMember(Member):
    """A node behind the proxy, with the library that slows down its syncs."""

    cluster: "FaultyCluster"

    def __init__(self, cluster: "FaultyCluster", number: int) -> None:
        super().__init__(cluster, number)
        self.sync_file = cluster.home / f"{self.name}.sync"
        self.peer = cluster.proxy.attach(number, self.peer_port)
        self.wrapper = ["env", f"LD_PRELOAD={cluster.shim}", f"FAULTS_SYNC_FILE={self.sync_file}"]
        self.wrapper.append(f"FAULTS_SOURCE={source_of(number)}")

    def set_sync_ms(self, ms: int) -> None:
        fresh = self.sync_file.with_suffix(".new")
        fresh.write_text(f"{ms}\n", encoding="utf-8")
        fresh.replace(self.sync_file)


class FaultyCluster(Cluster[FaultyMember]):
    def __init__(self, binary: Path, shim: Path, home: Path) -> None:
        super().__init__(FaultyMember, binary, home)
        self.shim, self.proxy = shim, Proxy()

    def links(self, one: Iterable[Member], other: Iterable[Member]) -> list[Link]:
        """Both directions between two groups."""
        return [self.proxy.links[way] for a, b in itertools.product(one, other) for way in ((a.id, b.id), (b.id, a.id))]

    def cut(self, one: Iterable[Member], other: Iterable[Member]) -> None:
        for link in self.links(one, other):
            link.is_cut = True

    def slow_down(self, round_trip_ms: int, sync_ms: int) -> None:
        for link in self.links(self.members, self.members):
            link.delay = round_trip_ms / 2000
        for member in self.members:
            member.set_sync_ms(sync_ms)

    def heal(self) -> None:
        self.slow_down(0, 0)
        for link in self.links(self.members, self.members):
            link.is_cut, link.bits_per_second = False, None
        for member in self.members:
            if not member.daemon:
                member.spawn()

    def close(self) -> None:
        super().close()
        self.proxy.close()
