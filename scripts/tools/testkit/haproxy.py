"""The only place that starts HAProxy.

HAProxy sends health checks to its backends as soon as it starts, and an address that is left over from a sample could belong
to somebody's machine.
"""

import ipaddress
import itertools
import re
from collections.abc import Collection, Iterator, Sequence
from pathlib import Path

from testkit.checks import expect
from testkit.process import Daemon

# The position of the address among the words of each directive that names a backend.
ADDRESS_POSITIONS = {"server": 2, "server-template": 3, "dispatch": 1}
# These options of a server send its checks or its connections to another address.
ADDRESS_OPTIONS = ("addr", "agent-addr", "socks4")


def backends(configuration: str) -> Iterator[str]:
    """Yields the address of each backend."""
    for line in configuration.splitlines():
        directive, *_ = words = line.partition("#")[0].split() or [""]
        if position := ADDRESS_POSITIONS.get(directive):
            expect(position < len(words), f"{line.strip()!r} has an address")
            yield words[position]
        if directive in (*ADDRESS_POSITIONS, "default-server"):
            yield from (address for option, address in itertools.pairwise(words) if option in ADDRESS_OPTIONS)


def is_own(address: str, own_hosts: Collection[str]) -> bool:
    host = re.sub(r"^ipv[46]@|:\d+$", "", address).strip("[]")
    try:
        return host in own_hosts or ipaddress.ip_address(host).is_loopback
    except ValueError:
        # Any other name could resolve to anything.
        return False


def start_haproxy(file: Path, own_hosts: Collection[str] = (), command: Sequence[object] = ("haproxy",)) -> Daemon:
    """Starts HAProxy with a configuration file, beside which it logs. Fails first unless all backends are the test's own.

    They must be on loopback or in `own_hosts`, which has the addresses and names of the test's network namespaces.
    """
    addresses = list(backends(file.read_text(encoding="utf-8")))
    expect(addresses, f"{file.name} has backends")
    foreign = [address for address in addresses if not is_own(address, own_hosts)]
    expect(not foreign, f"all backends in {file.name} are the test's own, unlike {', '.join(foreign)}")

    return Daemon(*command, "-db", "-f", file, log=file.with_suffix(".log"))
