"""The state and the decisions of version 0.11. `check` runs a later build, and the other functions run the release."""

from testkit.client import Client

from released import acceptances, nightly
from released.questions import Question
from released.user_files import Expect


def live(client: Client, day: int) -> None:
    """Adds to one day of the history."""
    acceptances.live(client, day)
    nightly.live(client, day)


def finish(client: Client) -> list[Question]:
    """Adds what must still be fresh when the fixture is opened, and returns the requests to record."""
    return [*acceptances.finish(client), *nightly.finish(client)]


def check(expect: Expect, client: Client) -> None:
    """Checks that the release's state still determines the outcome of new requests."""
    acceptances.check(expect, client)
    nightly.check(expect, client)
    expect("requests that depend on the state of rules 15", [], client.failures)
