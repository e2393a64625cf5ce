"""Checks that binaries with different builds of RocksDB open each other's data, after a shutdown and after a crash."""

import argparse
from pathlib import Path

from testkit.checks import expect, say
from testkit.cluster import LARGE_LICENSE, start_cluster
from testkit.tool import run_main, temp_dir


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binaries", type=Path, nargs=2, metavar="BINARY")
    first, second = (binary.resolve() for binary in parser.parse_args().binaries)

    with temp_dir() as home, start_cluster(home, 1, binary=first) as cluster:
        cluster.install_licenses(LARGE_LICENSE)
        [node] = cluster.members

        turns = [(node.stop, second), (node.stop, first), (node.kill, second), (node.kill, first)]
        for reports, (end, successor) in enumerate(turns, start=1):
            # The rows are similar, so that RocksDB compresses them.
            rows = [{"bytes": 1, "source": f"source {row:060}"} for row in range(100)]
            expect(node.write(rows) == 200, "the report is accepted")
            end()

            node.binary = successor
            node.start()
            used = node.request("GET", f"slaves/{node.name}").json()["used_bytes"]
            expect(used == reports * len(rows), f"{successor} has all {reports} reports: {used} bytes")
            cluster.command("journal", "verify")

    say("each build of RocksDB opens the data of the other")


if __name__ == "__main__":
    run_main(main)
