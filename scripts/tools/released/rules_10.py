"""The state that version 0.6 added. `check` runs a later build, and the other functions run the release."""

from testkit.client import Client

from released import backlog_agent, late_usage, short_leases
from released.questions import Question, question
from released.rules_8 import PERIOD
from released.user_files import Expect
from released.versions import Version


def live(client: Client, day: int) -> None:
    """Adds to one day of the history."""
    late_usage.live(client, day)
    if day == 0:
        short_leases.make(client)
        backlog_agent.make(client)


def send_keyed_report(client: Client, status: int, size: int) -> list[str]:
    """Sends a report with a fixed idempotency key, and returns the statuses in the response."""
    report = late_usage.report("late-keyed", 1, size, None)
    response = client.call(status, "POST", "/api/v1/usage", report, idempotency_key="a report's key")
    return [result["status"] for result in response.get("results", [])]


def finish(client: Client) -> list[Question]:
    """Adds what must still be fresh when the fixture is opened, and returns the requests to record."""
    late_usage.finish(client)
    backlog_agent.finish(client)
    short_leases.queue_jobs(client)
    send_keyed_report(client, 200, 1)

    paths = [f"statement?{PERIOD}&by=index&format=csv", f"usage/days?{PERIOD}&by=slave", "sources/farm"]
    paths += ["journal?after=0&limit=5&kind=report_late_usage", "journal?before=100&limit=20&describe=true"]
    return [question(f"/api/v1/{path}") for path in paths]


def check(expect: Expect, client: Client, release: Version) -> None:
    """Checks that the release's state still determines the outcome of new requests."""
    late_usage.check(expect, client)
    short_leases.check(expect, client)
    backlog_agent.check(expect, client, release)

    # Without the release's key, the repetition would be a duplicate, and so would the different report.
    expect("a report that is repeated with its key", ["accepted"], send_keyed_report(client, 200, 1))
    send_keyed_report(client, 422, 2)
    expect("requests that depend on the state of rules 10", [], client.failures)
