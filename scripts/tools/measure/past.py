"""Measures how long questions about the past take, and what their checkpoints cost.

One node lives through quiet days, on which each slave reports once, and a busy one. Then it is asked about moments of
these days, the latest first, so that no question profits from the one before. The answers as of the end of each day
must equal those that were given then.
"""

import argparse
import random
import statistics
import time
from datetime import datetime, timedelta
from typing import Any

from testkit.checks import Pending, Problem, say, wait_until
from testkit.clock import Clock
from testkit.cluster import LARGE_LICENSE, Cluster, Member, start_cluster
from testkit.compat import UTC
from testkit.process import Daemon
from testkit.tool import run_main, temp_dir

QUESTIONS = ("licenses", "users", "seats", "sessions", "pools", "slaves", "usage/days")
# These do not change while nothing is written.
COMPARED = ("licenses", "users", "sessions", "pools", "usage/days")
BATCH = 2_000


def guid(slave: int) -> str:
    """The name that `quartermaster bench` gives a slave."""
    mixed = (slave + (1 << 40)) * 0x9E37_79B9_7F4A_7C15 % (1 << 64)
    return f"{mixed >> 32:08X}-0001-4000-8000-{slave:012X}"


class History:
    """A node, and what it answered at the end of each day."""

    def __init__(self, cluster: Cluster[Member], clock: Clock, slaves: int) -> None:
        self.cluster = cluster
        self.clock = clock
        self.slaves = slaves
        self.node = cluster.members[0]
        self.api = self.node.connect()
        self.responses: dict[int, list[Any]] = {}
        cluster.install_licenses(LARGE_LICENSE, {"label": "Seats", "seats": [{"type": "review", "count": 100}]})

    def last(self) -> int:
        return int(self.api.get("cluster")["applied_seq"])

    def stable(self, path: str) -> Any:
        """Returns a response without the field that grows while nothing is written."""
        response = self.api.get(path)
        for item in response.get("items", []):
            item.pop("held_ms", None)
        return response

    def quiet_day(self, number: int) -> None:
        for first in range(0, self.slaves, BATCH):
            slaves = range(first, min(first + BATCH, self.slaves))
            reports = [{"slave": guid(one), "epoch": "quiet", "sequence": number, "rows": [{"bytes": 1}]} for one in slaves]
            self.api.post("usage", {"reports": reports})

    def busy_day(self, reports: int, work: str) -> None:
        command = [self.node.binary, "bench", work, "--url", self.node.api, "--token-file", self.cluster.token_file]
        command += ["--slaves", self.slaves, "--measure", "6h"]
        with Daemon(*command, log=self.cluster.home / "bench.log", clock=self.clock) as load:
            while self.api.get("usage/days")["days"][-1]["reports"] < reports:
                load.expect_running()
                time.sleep(0.2)

    def close_day(self) -> None:
        self.api.post("sessions", {"type": "review"})
        while True:
            last, responses = self.last(), [self.stable(path) for path in COMPARED]
            if last == self.last():
                break
        self.responses[last] = responses
        day = self.api.get("cluster")["day"]
        self.clock.set(self.clock.now() + timedelta(days=1))
        wait_until("the day closes", lambda: self.api.get("cluster")["day"] != day or Pending(day))

    def measure(self, what: str, first: int, last: int, count: int) -> None:
        records = sorted(random.Random(1).sample(range(first, last + 1), min(count, last + 1 - first)), reverse=True)
        times = sorted({self.api.get(f"journal/{seq}")["time"] for seq in records}, reverse=True)
        rows = {path: [f"{path}?at={at}" for at in times] for path in QUESTIONS}
        rows["explain"] = [f"journal/{seq}?explain=true" for seq in records]
        print(f"\n{what:24} median s  longest s  once more s")
        for name, paths in rows.items():
            took, again = [self.seconds(path) for path in paths], self.seconds(paths[-1])
            print(f"{name:24} {statistics.median(took):8.3f} {max(took):10.3f} {again:12.3f}", flush=True)

    def seconds(self, path: str) -> float:
        begun = time.monotonic()
        self.api.get(path)
        return time.monotonic() - begun

    def compare(self) -> None:
        for seq, responses in self.responses.items():
            for path, response in zip(COMPARED, responses, strict=True):
                if self.stable(f"{path}?at={seq}") != response:
                    raise Problem(f"{path} as of record {seq} is not what was answered then")
        print(f"\nthe answers as of the end of {len(self.responses)} days are those that were given then")

    def disk(self, pattern: str) -> str:
        sizes = [file.stat().st_size for file in (self.node.data / "state").glob(pattern)]
        return f"{sum(sizes) >> 20} MB in {len(sizes)} files"


def campaign(history: History, options: argparse.Namespace) -> None:
    say(f"{options.days - 1} quiet days")
    for number in range(1, options.days):
        history.quiet_day(number)
        history.close_day()
    say(f"a day of {options.reports:,} reports")
    begin = history.last()
    history.busy_day(options.reports, "report" if options.single else "batch")
    history.close_day()
    end, memory = history.last(), history.node.peak_megabytes()
    print(f"{history.api.get('slaves?limit=1')['total']:,} slaves, {end:,} records")
    history.measure("the busy day", begin, end, options.questions)
    history.measure("the days before", 1, begin, options.questions)
    history.compare()
    print(f"journal: {history.disk('*.sst')}; checkpoints: {history.disk('checkpoint-*')}")
    print(f"peak memory: {memory} MB before the questions, {history.node.peak_megabytes()} MB with them")


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="scripts/soak past", description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter
    )
    parser.add_argument("--days", type=int, default=35, help="license days; each takes some 2 seconds")
    parser.add_argument("--slaves", type=int, default=7_000, help="7,000 that report every minute send 10 million a day")
    parser.add_argument("--reports", type=int, default=10_000_000, help="reports on the busy day")
    parser.add_argument("--single", action="store_true", help="one report in a request, not 100")
    parser.add_argument("--questions", type=int, default=10, help="moments for each kind of question")
    options = parser.parse_args()
    if min(options.days, options.slaves, options.reports, options.questions) < 1 or options.days > 35:
        parser.error("all numbers are at least 1, and 35 days are kept")
    with temp_dir() as home:
        clock = Clock(home / "clock", datetime.now(UTC).replace(hour=6) - timedelta(days=options.days + 1))
        with start_cluster(home, 1, clock=clock, is_benchmark=True) as cluster:
            campaign(History(cluster, clock, options.slaves), options)


if __name__ == "__main__":
    run_main(main)
