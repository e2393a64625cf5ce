"""Measures how many bytes the nodes of an idle three-node cluster write, and how large their WAL grows.

Each node gets an ext4 file system of its own, and the bytes are counted at its block device. `write_bytes` in /proc/PID/io
would be too high: it counts the whole large page that a write touches, even though only one block of it is written.
"""

import argparse
import contextlib
import os
import time
from collections.abc import Iterator
from pathlib import Path

from testkit.cluster import LARGE_LICENSE, start_cluster
from testkit.node import current_binary
from testkit.tool import run_main, temp_dir

from measure.disks import Disk

NODES = 3
SECTOR_BYTES = 512
# The position of "write sectors" in a block device's statistics.
WRITE_SECTORS_FIELD = 6


@contextlib.contextmanager
def cluster(binary: Path) -> Iterator[list[Disk]]:
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(temp_dir())
        disks = [stack.enter_context(contextlib.closing(Disk(folder / f"n{n + 1}", "ext4"))) for n in range(NODES)]
        stack.enter_context(start_cluster(folder, NODES, binary=binary)).install_licenses(LARGE_LICENSE)
        yield disks


def written(disk: Disk) -> int:
    device = disk.path.stat().st_dev
    statistics = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat").read_text(encoding="ascii")
    return int(statistics.split()[WRITE_SECTORS_FIELD]) * SECTOR_BYTES


def wal_bytes(disk: Disk) -> int:
    """Returns the disk space of a node's WAL, which is a sparse file."""
    return (disk.path / "promise").stat().st_blocks * SECTOR_BYTES


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/soak idle", description=__doc__)
    parser.add_argument("--minutes", type=float, default=90, help="how long to measure (default: %(default)s)")
    parser.add_argument("--every", type=float, default=10, metavar="MINUTES", help="time between rows (default: %(default)s)")
    parser.add_argument("--old", type=Path, help="another binary to measure at the same time")
    arguments = parser.parse_args()
    if not 0 < arguments.every <= arguments.minutes:
        parser.error("--every must be positive, and at most --minutes")
    binaries = {"new": current_binary(), "old": arguments.old}
    with contextlib.ExitStack() as stack:
        clusters = {name: stack.enter_context(cluster(binary)) for name, binary in binaries.items() if binary}
        print("MINUTE  BUILD  KB PER MINUTE AND NODE  LARGEST WAL IN MB", flush=True)
        for row in range(1, int(arguments.minutes / arguments.every) + 1):
            minute = row * arguments.every
            before = {name: sum(map(written, disks)) for name, disks in clusters.items()}
            time.sleep(arguments.every * 60)
            for name, disks in clusters.items():
                rate = (sum(map(written, disks)) - before[name]) / NODES / arguments.every
                print(f"{minute:>6g}  {name:<5}  {rate / 2**10:>22.0f}  {max(map(wal_bytes, disks)) / 2**20:>17.1f}", flush=True)


if __name__ == "__main__":
    run_main(main)
