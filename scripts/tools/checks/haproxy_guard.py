"""Checks that HAProxy is only started with a test's own backends. The program `true` stands in for it, so nothing connects."""

import argparse
from collections.abc import Collection
from pathlib import Path

from measure.balancer import SAMPLE, in_namespaces, on_loopback
from measure.machines import SUBNET
from testkit.checks import Problem, expect, say
from testkit.haproxy import start_haproxy
from testkit.tool import run_main, temp_dir

OWN_LINE = "server a 127.0.0.1:8089 check\n"
NAMESPACES = [*(f"{SUBNET}.{number}" for number in (1, 2, 3)), "n1.example"]
ACCEPTED_LINES = [
    "server b 127.0.0.2:8089",
    "server b ipv6@[::1]:8089",
    "server b ipv4@n1.example:8089",
    "server b 127.0.0.1:8089 check addr 127.0.0.3",
    "# server b 198.51.100.1:8089",
    "timeout server 11m",
]
REJECTED_LINES = [
    "server b 198.51.100.1:8089",
    "\tserver\tb\t198.51.100.1 # 127.0.0.1",
    "server b [2001:db8::1]:8089",
    f"server b {SUBNET}.10:8089",
    "server b ipv4@n2.example:8089",
    "server b 127.0.0.1.example:8089",
    "server b 0.0.0.0:8089",
    'server b "${NODE}":8089',
    "server b",
    "server b 127.0.0.1:8089 check addr 198.51.100.1",
    "default-server socks4 198.51.100.1:1080",
    "server-template b 3 one.example:8089",
    "dispatch 198.51.100.1:8089",
]


def is_started(folder: Path, text: str, own_hosts: Collection[str] = ()) -> bool:
    file = folder / "haproxy.cfg"
    file.write_text(text, encoding="utf-8")
    log = folder / "haproxy.log"
    log.unlink(missing_ok=True)

    try:
        start_haproxy(file, own_hosts, command=["true"]).stop()
    except Problem:
        expect(not log.exists(), "the backends are checked before the start")
        return False
    return True


def check_sample(folder: Path) -> None:
    sample = SAMPLE.read_text(encoding="utf-8")
    expect(not is_started(folder, sample), "the sample is rejected")
    expect(not is_started(folder, sample, NAMESPACES), "the sample is rejected beside network namespaces")

    expect(is_started(folder, on_loopback(sample, 8089, ["https://127.0.0.1:8189"])), "the sample for loopback is accepted")
    expect(is_started(folder, in_namespaces(sample), NAMESPACES), "the sample for network namespaces is accepted")
    expect(not is_started(folder, in_namespaces(sample)), "that sample is rejected without the namespaces")


def main() -> None:
    argparse.ArgumentParser(description=__doc__).parse_args()
    with temp_dir() as folder:
        check_sample(folder)
        expect(not is_started(folder, "backend nodes\n"), "a file in which no backend is found is rejected")
        for line in ACCEPTED_LINES:
            expect(is_started(folder, OWN_LINE + line, NAMESPACES), f"{line!r} is accepted")
        for line in REJECTED_LINES:
            expect(not is_started(folder, OWN_LINE + line, NAMESPACES), f"{line!r} is rejected")

    say("HAProxy only starts with a test's own backends")


if __name__ == "__main__":
    run_main(main)
