"""Writes of many kinds, which the upgrade soak repeats in every step so that both builds propose and decide them."""

from datetime import date, timedelta
from typing import Any

from testkit.checks import expect_equal
from testkit.client import Client
from testkit.cluster import Cluster, Member

from released import (
    access,
    borrowed_seats,
    gates,
    late_usage,
    levels,
    reviewed_days,
    rules_9,
    rules_12,
    rules_13,
    rules_14,
    rules_19,
    settled_days,
    shared_queue,
    short_leases,
    surveys,
    takeovers,
    unused_seats,
)

SHARED_EPOCHS = 6
"""More epochs than a slave could have open before rules 10."""


def yesterday(client: Client) -> str:
    return str(date.fromisoformat(client.call(200, "GET", "/api/v1/cluster")["day"]) - timedelta(days=1))


def correct(client: Client, slave: str, day: str, **change: object) -> list[dict[str, Any]]:
    """Corrects one day of a slave, and returns the rows of the response."""
    correction = {"slaves": [slave], "from": day, "to": day, **change}
    result = client.call(200, "PUT", "/api/v1/usage/adjustments/slaves", correction, quartermaster_reason="a mistake")
    return list(result.get("days", []))


class Workload:
    def __init__(self, cluster: Cluster[Member]) -> None:
        self.cluster = cluster
        self.rounds = 0
        self.has_waiting_jobs = False
        self.revoked: list[str] = []
        self.moved: list[str] = []
        self.queue_credentials: dict[str, dict[str, str]] = {}

        client = self.client(cluster.members[0])
        client.call(200, "PUT", "/api/v1/user-groups/web-team", {})
        client.command(0, "user", "create", "nightly", "--role", "seat_holder", "--no-password")
        gates.configure(client)
        surveys.bind(client)
        short_leases.bind(client)
        # The server already lists this job, so it only fits without the spare seat.
        client.call(200, "PUT", "/api/v1/seats/hpc/binding", {**surveys.BINDING, "spare": 0})
        surveys.read_server(client)
        self.long_job = surveys.start_job(client, 201, "ci-1", 12)
        unused_seats.make(client)
        self.license = client.install(201, "replaced", {"quota": "1GB"})
        client.check()

    def client(self, node: Member) -> Client:
        client = Client(node, self.cluster.home)
        for who in ("admin", "relays"):
            client.add_token(who, self.cluster.token)
        return client

    def run_round(self) -> None:
        """Sends the writes through the next node, and checks that every node shows their results."""
        self.rounds += 1
        client = self.client(self.cluster.members[self.rounds % len(self.cluster.members)])
        state = "closed" if self.rounds % 2 else "near"
        near_at = f"{self.rounds}%"

        client.call(200, "PATCH", "/api/v1/pools/flapping", {"near_at": near_at})
        client.call(200, "PUT", "/api/v1/pools/flapping/opening", {"until": "2h"})
        client.call(204, "DELETE", "/api/v1/pools/flapping/opening")
        gates.check_in(client, "relay", state)
        gates.check_in(client, "forgotten", "closed")
        client.call(204, "DELETE", "/api/v1/agents/forgotten")

        client.report("flapping@relay", self.rounds, 10, epoch=gates.TRANSIENT)
        self.repeat_reports(client)
        rules_9.adjust(client, 204, client.call(200, "GET", "/api/v1/cluster")["day"], "flapping", -self.rounds)

        client.call(200, "PUT", "/api/v1/seats/hpc/binding", surveys.BINDING)
        surveys.read_server(client, mesh_seats=self.rounds)
        surveys.run_jobs(client)

        rules = [access.INTENDED, access.UNINTENDED]
        client.call(200, "PUT", "/api/v1/users/nightly/trust", {"rules": rules, "intended": [rules[self.rounds % 2]]})
        text = client.sign(f"round-{self.rounds}", {"label": f"Round {self.rounds}", "quota": "1GB"})
        self.license = client.call(201, "POST", f"/api/v1/licenses/{self.license}/replace", text).get("id")

        self.send_backlog(client)
        self.run_short_jobs(client)
        self.share_queue(client)
        self.take_turns(client)
        self.report_gap(client)
        # The state then remembers which API token has obtained a seat token.
        client.call(201, "POST", f"/api/v1/sessions/{self.long_job}/claim")
        unused_seats.run_jobs(client)

        self.report_levels(client)
        self.repeat_revocations(client)
        rules_13.replace_renewal(client, f"renewal-{self.rounds}")
        borrowed_seats.try_to_end_early(client, f"portable-{self.rounds}")
        self.send_duplicates(client)
        self.accept_expiry(client)

        self.correct_usage(client)
        self.move_usage(client)
        self.settle_days(client)
        self.renew_in_advance(client)
        self.review_days(client)
        self.use_renewing_token(client)

        # The latest release may still have the rules of the one before.
        if client.call(200, "GET", "/api/v1/cluster")["rules"] >= 19:
            client.call(200, "PUT", f"/api/v1/roles/saver-{self.rounds}", {"rights": ["save_backups"]})
            rules_19.change_key(client, "enterprise", self.rounds, f"key-{self.rounds}")
            self.mark_standby(client)
        client.check()

        for node in self.cluster.members:
            pool = node.request("GET", "pools/flapping").json()
            expect_equal((pool["gate"]["state"], pool["gate"]["near_at"]), (state, near_at), f"the gate on {node.name}")
            expect_equal(pool["adjusted_bytes"], 9 * self.rounds, f"the adjusted usage on {node.name}")
            sessions = node.request("GET", "sessions?type=hpc").json()["items"]
            expect_equal([session["seat"] for session in sessions], [self.long_job], f"the jobs on {node.name}")

    def repeat_reports(self, client: Client) -> None:
        """Sends a report with a key, and repeats those of earlier rounds, which other builds and rules may have recorded."""
        for number in range(1, self.rounds + 1):
            report = {"slave": "flapping@relay", "epoch": f"{gates.TRANSIENT}-keyed", "sequence": number, "rows": []}
            response = client.call(200, "POST", "/api/v1/usage", report, idempotency_key=f"report {number}")
            expect_equal(response["results"][0]["status"], "accepted", f"the status of the report of round {number}")

    def send_backlog(self, client: Client) -> None:
        """Reports as several agents that share a slave id. A new cluster keeps no final day, so the old report is refused."""
        reports = [late_usage.report("opened@relay", self.rounds, 1, None, epoch=f"agent {n}") for n in range(SHARED_EPOCHS)]
        old = late_usage.report("opened@relay", self.rounds, 1, "2020-01-01T12:00:00Z", epoch="old")
        late_usage.send(client, ["too_old", *["accepted"] * SHARED_EPOCHS], old, *reports, is_unsent=True)
        late_usage.send(client, ["duplicate"] * SHARED_EPOCHS, *reports)

    def share_queue(self, client: Client) -> None:
        """Sets an order and a limit that change nothing for the other jobs, which all belong to one user."""
        client.call(200, "PATCH", "/api/v1/seats/hpc", {"order": "fair"})
        client.call(200, "PUT", "/api/v1/seats/hpc/limits/user:nightly", {"tokens": self.rounds})
        client.call(200, "POST", "/api/v1/users/nightly/cancel-waiting", {})

    def take_turns(self, client: Client) -> None:
        """Serves the fair queue that the previous round has left, and leaves a new one during the next step."""
        if self.queue_credentials:
            client.credentials.update(self.queue_credentials)
            shared_queue.check_order(lambda what, expected, found: expect_equal(found, expected, what), client)
            shared_queue.clear(client)
        else:
            shared_queue.make(client)
            self.queue_credentials = {user: client.credentials[user] for user in shared_queue.USERS}
        shared_queue.finish(client)

    def report_gap(self, client: Client) -> None:
        """Stores a notice, so that checkpoints and backups have one."""
        noon = f"{client.call(200, 'GET', '/api/v1/cluster')['day']}T12:00:00Z"
        notice = {"slave": "opened@relay", "kind": "gap", "subject": f"/var/log/{self.rounds}.log", "from": noon, "to": noon}
        client.call(200, "POST", "/api/v1/notices", {"notices": [notice]})

    def report_levels(self, client: Client) -> None:
        """Reports levels out of order, so that both builds must agree on which report counts."""
        for sequence in (2 * self.rounds, 2 * self.rounds - 1):
            levels.report(client, "strict@relay", sequence, nodes=sequence)

    def repeat_revocations(self, client: Client) -> None:
        """Revokes a license with a key, and repeats the requests of earlier rounds."""
        self.revoked.append(client.install(201, f"revoked-{self.rounds}", {"label": f"Revoked {self.rounds}", "quota": "1MB"}))
        for license_id in self.revoked:
            rules_12.revoke_with_key(client, license_id)

    def send_duplicates(self, client: Client) -> None:
        """Repeats reports of two new slaves. They have their own pool, because the soak checks the default pool's total."""
        slaves = [f"repeating-{kind}-{self.rounds}" for kind in ("bytes", "levels")]
        gates.create_pool(client, 201, f"repeating-{self.rounds}", slaves=slaves)
        rules_14.repeat_reports(client, *slaves)

    def accept_expiry(self, client: Client) -> None:
        """Accepts an expiry, and replaces its license with an equal and then a larger one. Every other acceptance stays."""
        claims = {"label": f"Lapsing {self.rounds}", "quota": "1MB", "expires": "2099-12-31"}
        license_id = client.install(201, "lapsing", claims)
        client.call(200, "POST", f"/api/v1/licenses/{license_id}/accept-expiry")

        for quota in ("1MB", "2MB"):
            text = client.sign("lapsing", {**claims, "quota": quota})
            license_id = client.call(201, "POST", f"/api/v1/licenses/{license_id}/replace", text).get("id", "")

        client.call(200, "POST", f"/api/v1/licenses/{license_id}/accept-expiry")
        if self.rounds % 2:
            client.call(204, "DELETE", f"/api/v1/licenses/{license_id}/accept-expiry")

    def correct_usage(self, client: Client) -> None:
        """Takes a pool over yesterday's quota, and withdraws the warning by correcting the slave."""
        name = f"corrected-{self.rounds}"
        day = yesterday(client)
        gates.create_pool(client, 201, name)
        client.report(f"{name}@relay", 1, 5000, time=f"{day}T12:00:00Z")

        rows = correct(client, f"{name}@relay", day, set_bytes=0)
        expect_equal([row["warning"] for row in rows], ["withdrawn"], "the corrected warning")

    def move_usage(self, client: Client) -> None:
        """Bills a new slave's usage to another pool. Every other round undoes the move of the previous one."""
        name = f"moved-{self.rounds}"
        day = yesterday(client)
        gates.create_pool(client, 201, name)
        client.report(f"{name}@relay", 1, 1, time=f"{day}T12:00:00Z")

        rows = correct(client, f"{name}@relay", day, move_to="opened")
        expect_equal([row["moved_to"] for row in rows], ["opened"], "the billed pool")

        self.moved.append(f"{name}@relay")
        if len(self.moved) % 2 == 0:
            rows = correct(client, self.moved[-2], day, undo=True)
            expect_equal([row["moved_to"] for row in rows], [None], "the billed pool after the move was undone")

    def settle_days(self, client: Client) -> None:
        """Estimates a new slave's yesterday, replaces a part of that with a report, settles the day, and forgets the slave."""
        name = f"settled-{self.rounds}"
        day = yesterday(client)
        gates.create_pool(client, 201, name)
        client.report(f"{name}@relay", 1, 0)
        correct(client, f"{name}@relay", day, set_bytes=500, index="main", pool=name)
        client.report(f"{name}@relay", 2, 200, time=f"{day}T12:00:00Z")

        settled_days.settle(client, name, day, day)
        client.call(204, "DELETE", f"/api/v1/slaves/{name}@relay")

        pools = client.call(200, "GET", f"/api/v1/statement?from={day}&to={day}")["pools"]
        expect_equal([pool["used_bytes"] for pool in pools if pool["name"] == name], [500], "the bill of the estimated day")

    def review_days(self, client: Client) -> None:
        """Raises a new slave's yesterday, replaces a part of that, and then accepts, reopens and drops the rest."""
        name = f"reviewed-{self.rounds}"
        slave = f"{name}@relay"
        day = yesterday(client)
        gates.create_pool(client, 201, name)
        client.report(slave, 1, 10, time=f"{day}T12:00:00Z")
        correct(client, slave, day, set_bytes=500, index="main")
        client.report(slave, 2, 200, time=f"{day}T12:00:00Z")

        for decision in ("settle", "reopen"):
            reviewed_days.decide(client, slave, day, day, decision)
        correct(client, slave, day, drop_estimate=True)

        pools = client.call(200, "GET", f"/api/v1/statement?from={day}&to={day}")["pools"]
        expect_equal([pool["used_bytes"] for pool in pools if pool["name"] == name], [210], "the bill without its estimate")

    def use_renewing_token(self, client: Client) -> None:
        request = {"user": "nightly", "renewing": True, "restricted": True}
        client.add_token("renewing", client.call(201, "POST", "/api/v1/tokens", request).get("token", ""))
        client.call(200, "GET", "/api/v1/whoami", who="renewing")

    def mark_standby(self, client: Client) -> None:
        """Creates the ticket of a standby. Every other one stays, so that checkpoints and backups have its mark."""
        ticket = client.call(201, "POST", "/api/v1/cluster/tickets", {"secret_hash": f"{self.rounds:064}", "standby": True})
        if self.rounds % 2 == 0:
            client.call(204, "DELETE", f"/api/v1/cluster/tickets/{ticket.get('node')}")

    def renew_in_advance(self, client: Client) -> None:
        """Installs a license that begins in a later year than that of the previous round."""
        year = 2100 + self.rounds
        takeovers.install_redis(client, f"waiting-{year}", f"{year}-01-01T00:00:00Z", f"{year + 1}-01-01T00:00:00Z", "first")

    def run_short_jobs(self, client: Client) -> None:
        """Runs the jobs that the previous round has queued, and leaves new ones waiting during the next step."""
        if self.has_waiting_jobs:
            short_leases.check(lambda what, expected, found: expect_equal(found, expected, what), client)
        short_leases.queue_jobs(client)
        self.has_waiting_jobs = True
