"""The entry point of scripts/bench. It passes the proxy to scripts/py/bench.py, which must not import from here."""

from testkit.legacy import script

from measure.proxy import Link, Proxy


def delaying_proxy(round_trip_ms: float) -> Proxy:
    proxy = Proxy()
    proxy.links.default_factory = lambda: Link(delay=round_trip_ms / 2_000)
    return proxy


if __name__ == "__main__":
    script("bench").main(delaying_proxy)
