"""An agent whose logs were rotated and compressed while it was stopped (since 0.7).

`check` runs a later build, and the other functions run the release.
"""

import gzip
import json
import lzma
import os
from pathlib import Path
from typing import Any

from testkit.checks import expect_equal
from testkit.client import Client
from testkit.process import run

from released import notices, user_files
from released.user_files import Expect

HOST = "rotating-1"
NEW_HOST = "renamed-1"
LOST_LOG = "/proc/self/cwd/logs/lost.log"
LINE_BYTES = 50
CONFIG = """\
state_dir = "state"
host = "{host}"
addr = ["{api}"]
user = "admin"
password_file = "../../admin.password"
ephemeral = false

[[watch]]
path = "/proc/self/cwd/logs/*.log"
"""


def folder_of(client: Client) -> Path:
    return client.home / user_files.FOLDER / "rotating"


def lines(name: str, count: int) -> bytes:
    """Returns the first lines of a log. Logs with different names have no line in common."""
    return "".join(f"line {number} of the {name} log".ljust(LINE_BYTES - 1) + "\n" for number in range(count)).encode()


def write(client: Client, name: str, content: bytes, age_seconds: int = 0) -> None:
    file = folder_of(client) / "logs" / name
    file.write_bytes(content)
    modified = client.clock.now().timestamp() - age_seconds
    os.utime(file, (modified, modified))


def rotate(client: Client, log: str, archive: str, compressed: bytes, new_content: bytes) -> None:
    logs = folder_of(client) / "logs"
    write(client, archive, compressed)
    # The new log is created while the old one exists, so that it cannot reuse its inode.
    write(client, "next", new_content)
    (logs / "next").replace(logs / log)


def run_once(client: Client, host: str = HOST) -> None:
    folder = folder_of(client)
    (folder / "agent.toml").write_text(CONFIG.format(host=host, api=client.node.api), encoding="utf-8")
    # Some versions of libfaketime would otherwise shift the times of the files.
    env = {"NO_FAKE_STAT": 1}
    run(client.node.binary, "agent", "--config", "agent.toml", "--once", clock=client.clock, env=env, cwd=folder)


def billed_lines(client: Client, pool: str = "rotating") -> float:
    pools = client.call(200, "GET", notices.STATEMENT)["pools"]
    return sum(int(one["used_bytes"]) for one in pools if one["name"] == pool) / LINE_BYTES


def queue(client: Client) -> Any:
    return json.loads((folder_of(client) / "state" / "archives").read_text(encoding="utf-8"))


def make(client: Client) -> None:
    """Counts two logs, but not the archive that predates their watch."""
    for name in ("rotating", "renamed"):
        client.call(201, "POST", "/api/v1/pools", {"name": name, "stack": "enterprise", "quota": "1MB", "slaves": [f"{name}-*"]})

    (folder_of(client) / "logs").mkdir(parents=True)
    write(client, "app.log-20260320.gz", gzip.compress(lines("oldest", 1000)), age_seconds=10 * 86_400)
    write(client, "app.log", lines("first", 100))
    write(client, "lost.log", lines("lost", 100))
    run_once(client)
    expect_equal(billed_lines(client), 200, "the lines of two new logs")


def finish(client: Client) -> None:
    """Leaves a counted archive, a gap for one in an unsupported format, and a queued one that gzip is still writing."""
    rotate(client, "app.log", "app.log-20260330.gz", gzip.compress(lines("first", 110)), lines("second", 100))
    rotate(client, "lost.log", "lost.log-20260330.xz", lzma.compress(lines("lost", 150)), b"")
    run_once(client)
    expect_equal(billed_lines(client), 310, "the lines after a rotation")

    rotate(client, "app.log", "app.log-20260331.gz", gzip.compress(lines("second", 120))[:-20], lines("third", 100))
    run_once(client)
    expect_equal((billed_lines(client), len(queue(client))), (410, 1), "the lines and the queued archives")

    # The fixture's tar files keep no times, but the agent compares those of archives with its last scan.
    times = {file.name: file.stat().st_mtime_ns for file in sorted((folder_of(client) / "logs").iterdir())}
    (folder_of(client) / "times.json").write_text(json.dumps(times) + "\n", encoding="utf-8")


def complete_archive(client: Client) -> None:
    """Writes the rest of the queued archive, and makes up for what unpacking the fixture has changed about the files."""
    folder = folder_of(client)
    archive = folder / "logs" / "app.log-20260331.gz"
    archive.write_bytes(gzip.compress(lines("second", 120)))
    for name, modified in json.loads((folder / "times.json").read_text(encoding="utf-8")).items():
        os.utime(folder / "logs" / name, ns=(modified, modified))

    # The queue identifies an archive by its inode and creation time, which no copy can keep.
    [entry] = queue(client)
    entry["file"].update(device=archive.stat().st_dev, inode=archive.stat().st_ino)
    entry["created_ms"] = int(run("stat", "--format=%.3W", archive).stdout.replace(".", "")) or None
    (folder / "state" / "archives").write_text(json.dumps([entry]), encoding="utf-8")

    # Under its old name, a scan would find the archive again even if the agent could not read the queue.
    archive.rename(archive.with_name("moved.gz"))


def check(expect: Expect, client: Client) -> None:
    status = json.loads(user_files.command(client, "agent", "status", "--state-dir", folder_of(client) / "state", "-o", "json"))
    expect("the gaps that the agent remembers", [LOST_LOG], [entry["path"] for entry in status.get("missing_data", [])])

    complete_archive(client)
    for _ in range(2):
        run_once(client)
        expect("the lines after the queued archive is complete", 430, billed_lines(client))

    # The id only follows if `identity` says that it came from the host name.
    run_once(client, NEW_HOST)
    write(client, "app.log", lines("third", 105))
    run_once(client, NEW_HOST)
    expect("the lines before and after renaming the host", (430, 5), (billed_lines(client), billed_lines(client, "renamed")))
    expect("the gaps of both ids", [[LOST_LOG], []], [notices.missing_paths(client, host) for host in (HOST, NEW_HOST)])
