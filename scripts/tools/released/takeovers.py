"""Renewals of Elasticsearch and Redis Enterprise that were installed in advance (since 0.13).

`check` runs a later build, and the other functions run the release.
"""

from testkit.checks import expect_equal
from testkit.client import Client
from testkit.compat import parse_time

from released.user_files import Expect

TAKEN_OVER = "elastic-renewal"
"""An Elasticsearch license that has replaced its predecessor during the history."""
FIRST_EXPIRY = "2027-02-01T00:00:00Z"
"""The expiry of the history's Redis Enterprise license."""
COPY_EXPIRY = "2029-01-01T00:00:00Z"
"""That of the copy which replaces it at the end."""


def install_elastic(client: Client, name: str, starts: str, expires: str, key: str) -> str:
    start_ms, expiry_ms = (int(parse_time(time).timestamp()) * 1000 for time in (starts, expires))
    claims = {"uid": name, "type": "platinum", "issued_to": "Harbour Freight", "issuer": "operator", "max_nodes": 50}
    dates = {"issue_date_in_millis": start_ms, "start_date_in_millis": start_ms, "expiry_date_in_millis": expiry_ms}
    return client.install(201, name, claims | dates, "elastic", key)


def install_redis(client: Client, name: str, starts: str, expires: str, key: str) -> str:
    claims = {"id": name, "owner": "Corp Example Ltd", "ram_shards_limit": 48, "flash_shards_limit": 16, "features": ["bigstore"]}
    return client.install(201, name, {**claims, "activation_date": starts, "expiration_date": expires}, "redis", key)


def in_force(client: Client) -> tuple[str | None, str | None]:
    """Returns the id of the Elasticsearch license in force, and the expiry of the one of Redis Enterprise."""
    elastic, redis = (client.request("GET", path).json() for path in ("/_license", "/v1/license"))
    return elastic.get("license", {}).get("uid"), redis.get("expiration_date")


def waiting(client: Client) -> list[str]:
    licenses = client.call(200, "GET", "/api/v1/licenses?state=not_yet_valid&limit=1000")["items"]
    return [one["format"] for one in licenses if one["format"] in ("elastic", "redis")]


def live(client: Client, day: int) -> None:
    """Adds to one day of the history, which has installed the first licenses on its third day."""
    if day == 3:
        install_elastic(client, TAKEN_OVER, "2026-03-30T12:00:00Z", "2028-12-31T23:59:59Z", "second")
        install_redis(client, "redis-renewal", FIRST_EXPIRY, "2028-02-01T00:00:00Z", "first")
        expect_equal(in_force(client), ("elastic-last", FIRST_EXPIRY), "the licenses in force beside their renewals")
    if day == 5:
        expect_equal(in_force(client), (TAKEN_OVER, FIRST_EXPIRY), "the licenses in force after a renewal has begun")


def finish(client: Client) -> None:
    """Renews the copy, so that the last checkpoint has a license that waits."""
    install_redis(client, "redis-waiting", COPY_EXPIRY, "2030-01-01T00:00:00Z", "first")
    expect_equal(waiting(client), ["redis"], "the licenses that wait")


def check(expect: Expect, client: Client) -> None:
    expect("the licenses in force beside the release's renewal", ("copied", COPY_EXPIRY), in_force(client))
    expect("the release's waiting renewals", ["redis"], waiting(client))
