"""Licenses that begin between the right time and that of a wrong clock (since 0.13).

Once the time is set back, they have not begun. The release's log holds what it has decided about them, and a later build
must decide the same when it replays that log. Every function runs the release.
"""

from testkit.checks import expect_equal
from testkit.client import Client

from released.takeovers import in_force, install_elastic, install_redis, waiting

REWOUND = ("2026-03-20T00:00:00Z", "2026-12-01T00:00:00Z")
"""The start and the expiry of the licenses that are installed while the clock is wrong."""
INTERIM = ("2026-03-01T00:00:00Z", "2026-06-01T00:00:00Z")
"""Those of the licenses that are installed after the time was set back."""


def install(client: Client, name: str, starts: str, expires: str) -> None:
    install_elastic(client, f"elastic-{name}", starts, expires, "rewound")
    install_redis(client, f"redis-{name}", starts, expires, "early")


def while_ahead(client: Client) -> None:
    client.call(201, "POST", "/api/v1/keys", {"public_key": client.new_issuer("rewound", "rsa"), "label": "rewound issuer"})
    install(client, "rewound", *REWOUND)
    terms = {"stack": "rewound", "quota": "1MB", "seats": [{"type": "rewound", "count": 1}], "starts": REWOUND[0]}
    client.install(201, "rewound", {"label": "Rewound", **terms}, key="early")
    expect_equal(in_force(client), ("elastic-rewound", REWOUND[1]), "the licenses in force while the clock is ahead")


def after_rewind(client: Client) -> None:
    expect_equal(sorted(waiting(client)), ["elastic", "redis"], "the licenses that wait after the time was set back")
    client.call(409, "POST", "/api/v1/sessions", {"type": "rewound"})

    install(client, "interim", *INTERIM)
    expect_equal(in_force(client), ("elastic-interim", INTERIM[1]), "the licenses in force before the rewound ones begin")


def after_start(client: Client) -> None:
    """Checks that the licenses have begun again, and removes them, because the main history installs its own."""
    expect_equal(in_force(client), ("elastic-rewound", REWOUND[1]), "the licenses in force after their second start")
    for one in client.call(200, "GET", "/api/v1/licenses?limit=1000")["items"]:
        if one["format"] in ("elastic", "redis") or one["label"] == "Rewound":
            client.call(204, "DELETE", f"/api/v1/licenses/{one['id']}")
