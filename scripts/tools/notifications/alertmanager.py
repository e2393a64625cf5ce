"""Runs Debian's Alertmanager so that it flushes on demand, which keeps the results independent of the machine's speed."""

import contextlib
import json
import os
import re
from collections.abc import Iterable, Iterator
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import Any

from testkit.checks import expect, wait_until
from testkit.process import Daemon
from testkit.web import NoResponse, Response, free_address, request

from notifications.rules import Alert, Key, seconds
from notifications.schedule import Flush, Group

DEFAULT_TIMERS = {"group_wait": "30s", "group_interval": "5m"}
FAST_TIMERS = {"group_wait": "0s", "group_interval": "300ms"}
TIMEOUT_SECONDS = 300
START = datetime.now(timezone.utc) - timedelta(days=1)

Json = dict[str, Any]


class Alertmanager:
    """Each call starts a new process. They share the notification log, in which Alertmanager remembers what it has sent."""

    def __init__(self, config: Json, storage: Path) -> None:
        self.config = config
        self.storage = storage
        self.config_file = storage.with_suffix(".json")
        self.log = storage.with_suffix(".log")
        self.address = ""

    def groups(self, alerts: Iterable[Key]) -> list[Group]:
        """Returns the groups to which the configuration routes these alerts."""
        with self.holding([to_json(key, Alert({}, 0), "") for key in alerts]):
            # Posted alerts are grouped in the background, whereas a reload waits for that.
            self.call("POST", "/-/reload")
            found = self.call("GET", "/api/v2/alerts/groups").json()

        groups = []
        for group in found:
            wait, interval = map(seconds, group["receiver"]["name"].split())
            groups.append(Group({frozenset(alert["labels"].items()) for alert in group["alerts"]}, wait, interval))
        return groups

    def flush(self, flushes: dict[str, Flush]) -> None:
        """Flushes several groups, and waits for their messages. Each flush's key becomes the annotation `tag`."""
        alerts = []
        for tag, flush in flushes.items():
            alerts += [to_json(key, alert, tag) for key, alert in flush.firing.items()]
            alerts += [to_json(key, alert, tag, flush.at_seconds) for key, alert in flush.ended.items()]
        remaining = sum(bool(flush.firing) for flush in flushes.values())

        with self.holding(alerts):
            self.config_file.write_text(json.dumps(self.config | {"route": hurried(self.config["route"])}), encoding="utf-8")
            self.call("POST", "/-/reload")
            wait_until("every group was flushed", lambda: self.has_flushed(len(flushes), remaining), TIMEOUT_SECONDS)

    def has_flushed(self, total: int, remaining: int) -> bool:
        """A flush may send nothing. It is over once its group has begun another, or has been removed for being empty."""
        log = self.log.read_text(encoding="utf-8", errors="replace")
        errors = re.findall(r"level=ERROR.*", log)
        expect(not errors, f"Alertmanager logs no errors: {errors[:1]}")

        begun = re.findall(r'msg=flushing .*?aggrGroup="(\{\}(?:[^"\\]|\\.)*)"', log)
        if len(set(begun)) < total or len({group for group in begun if begun.count(group) > 1}) < remaining:
            return False
        return f"\nalertmanager_dispatcher_aggregation_groups {remaining}\n" in self.call("GET", "/metrics").text

    @contextlib.contextmanager
    def holding(self, alerts: list[Json]) -> Iterator[None]:
        """Starts a process that has all of these alerts, and does not flush them."""
        receivers: set[str] = set()
        route = stalled(self.config["route"], DEFAULT_TIMERS, receivers)
        config = {"route": route, "receivers": [{"name": name} for name in receivers]}
        self.config_file.write_text(json.dumps(config), encoding="utf-8")
        self.log.unlink(missing_ok=True)
        self.address = free_address()

        # Debian's build reads its default templates from a fixed place.
        script = 'mount --bind "$0/usr/share" /usr/share && exec "$0/usr/bin/prometheus-alertmanager" "$@"'
        command = ["unshare", "--mount", "--map-root-user", "sh", "-c", script, os.environ["QM_ALERTMANAGER"]]
        command += [f"--config.file={self.config_file}", f"--storage.path={self.storage}", f"--web.listen-address={self.address}"]
        command += ["--cluster.listen-address=", "--dispatch.maintenance-interval=100ms", "--log.level=debug"]
        with Daemon(*command, log=self.log) as daemon:

            def is_ready() -> Response:
                daemon.expect_running()
                return self.call("GET", "/-/ready")

            wait_until("Alertmanager is ready", is_ready, TIMEOUT_SECONDS, ignore=(NoResponse,))
            self.call("POST", "/api/v2/alerts", alerts)
            yield

    def call(self, method: str, path: str, body: object = None) -> Response:
        response = request(f"http://{self.address}", method, path, body, timeout=TIMEOUT_SECONDS)
        expect(response.status == 200, f"Alertmanager accepts {method} {path}: {response.text[:500]}")
        return response


def stalled(route: Json, inherited: dict[str, str], receivers: set[str]) -> Json:
    """Returns routes that never flush. Their receivers are named after their real timers, and added to `receivers`."""
    timers = {name: route.get(name, value) for name, value in inherited.items()}
    receiver = " ".join(timers.values())
    receivers.add(receiver)
    children = [stalled(child, timers, receivers) for child in route.get("routes", [])]
    return route | {"receiver": receiver, "group_wait": "1y", "routes": children}


def hurried(route: Json) -> Json:
    return route | FAST_TIMERS | {"routes": [hurried(child) for child in route.get("routes", [])]}


def to_json(key: Key, alert: Alert, tag: str, end_seconds: int = 2 * 86_400) -> Json:
    start, end = ((START + timedelta(seconds=offset)).isoformat() for offset in (alert.since_seconds, end_seconds))
    return {"labels": dict(key), "annotations": alert.annotations | {"tag": tag}, "startsAt": start, "endsAt": end}
