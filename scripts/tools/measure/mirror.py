"""Measures the memory and CPU time of an agent that mirrors a large Splunk site, and how soon a change arrives."""

import argparse
import contextlib
import json
import os
import time
import uuid
from pathlib import Path

from testkit.checks import Pending, expect, say, wait_until
from testkit.cluster import Cluster, Member, start_cluster
from testkit.process import Daemon, peak_megabytes
from testkit.tool import run_main, temp_dir
from testkit.web import Response, mock_server

GB = 1 << 30
INDEXERS_PER_POOL = 10
REPORTS_PER_REQUEST = 500
PATIENCE_SECONDS = 900


def splunk_list(name: str, entries: dict[str, dict[str, object]]) -> Response:
    """Returns a list with the links and permissions that Splunk adds to each entry, which make up most of its size."""

    def entry(key: str, content: dict[str, object]) -> dict[str, object]:
        path = f"/services/licenser/{name}/{key}"
        flags = dict.fromkeys(["can_list", "can_write", "modifiable", "removable"], True)
        permissions = {"read": ["admin", "splunk-system-role"], "write": ["admin", "splunk-system-role"]}
        return {
            "name": key,
            "id": f"https://splunk.example:8089{path}",
            "updated": "1970-01-01T00:00:00+00:00",
            "links": {"alternate": path, "list": path},
            "author": "nobody",
            "acl": {"app": "system", "owner": "nobody", "perms": permissions, "sharing": "system", **flags},
            "content": content,
        }

    body = {"entry": [entry(*pair) for pair in entries.items()], "paging": {"total": len(entries)}, "messages": []}
    return Response(200, "application/json", json.dumps(body))


def splunk(pools: dict[str, list[str]]) -> dict[str, Response]:
    """Returns the routes of a license manager whose pools have these indexers."""
    terms = {"label": "Main", "type": "enterprise", "group_id": "Enterprise", "stack_id": "enterprise", "quota": 10_000 * GB}
    dates = {"creation_time": 1_704_067_200, "expiration_time": 4_102_444_799}

    def pool(members: list[str]) -> dict[str, object]:
        usage = dict.fromkeys(members, 1_000)
        return {"stack_id": "enterprise", "quota": GB, "peers": members, "slaves": members, "peers_usage_bytes": usage}

    def peer(guid: str, name: str) -> dict[str, object]:
        others = {"pool_ids": [name, "auto_generated_pool_free"], "stack_ids": ["enterprise", "free"]}
        return {"label": f"idx-{guid[-6:]}", "active_pool_ids": [name], "warning_count": 0, **others}

    lists: dict[str, dict[str, dict[str, object]]] = {
        "groups": {"Enterprise": {"is_active": True, "stack_ids": ["enterprise"]}},
        "stacks": {"enterprise": {"quota": terms["quota"]}},
        "licenses": {"A1": {"license_hash": "A1" * 32, **terms, **dates}},
        "pools": {name: pool(members) for name, members in pools.items()},
        "peers": {guid: peer(guid, name) for name, members in pools.items() for guid in members},
        "localpeer": {},
        "messages": {},
    }
    return {f"/services/licenser/{name}": splunk_list(name, entries) for name, entries in lists.items()}


def cpu_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text(encoding="utf-8").rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def configure(work: Path, cluster: Cluster[Member], url: str, guids: list[str]) -> None:
    """Writes the agent's files, and reports for every indexer, so that the mirror names all of them."""
    [node] = cluster.members
    cluster.command("license", "keygen", "--out", work / "mirror.pem")
    cluster.command("key", "trust", work / "mirror.pem.pub")
    for start in range(0, len(guids), REPORTS_PER_REQUEST):
        reports = [{"slave": guid, "sequence": 1, "rows": []} for guid in guids[start : start + REPORTS_PER_REQUEST]]
        expect(node.request("POST", "usage", {"reports": reports}).status == 200, "the indexers have reported")

    source = f'name = "splunk"\nkind = "splunk"\nurl = "{url}"\nzone = "{cluster.zone}"\nmirror_key = "mirror.pem"\n'
    settings = f'state_dir = "agent"\naddr = ["{node.api}"]\ntoken_file = "token"\n[[source]]\n{source}'
    (work / "agent.toml").write_text(settings, encoding="utf-8")


def wait_for_object(node: Member, path: str, text: str) -> float:
    """Returns the seconds until an object of the cluster contains a text."""
    began = time.monotonic()

    def has_arrived() -> bool | Pending:
        time.sleep(1)
        found = node.request("GET", path).text
        return text in found or Pending(found)

    wait_until(f"{path} has {text}", has_arrived, PATIENCE_SECONDS)
    return time.monotonic() - began


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/soak mirror", description=__doc__)
    parser.add_argument("--pools", type=int, default=500, help="number of pools, with ten indexers each (default: %(default)s)")
    parser.add_argument("--minutes", type=int, default=10, help="time for which CPU use is measured (default: %(default)s)")
    options = parser.parse_args()

    guids = [str(uuid.UUID(int=number + 1)).upper() for number in range(options.pools * INDEXERS_PER_POOL)]
    pools = {f"pool-{number}": guids[number :: options.pools] for number in range(options.pools)}
    routes = splunk(pools)
    with temp_dir() as work, start_cluster(work, 1) as cluster, contextlib.ExitStack() as stack:
        [node] = cluster.members
        configure(work, cluster, stack.enter_context(mock_server(routes)).url, guids)
        agent = stack.enter_context(Daemon(node.binary, "agent", "--config", "agent.toml", log=work / "agent.log", cwd=work))
        say(f"the first import took {wait_for_object(node, f'slaves/{guids[-1]}', 'idx-'):.0f} s")

        # The measured time begins with a renamed pool, so that it includes at least one plan.
        began, used = time.monotonic(), cpu_seconds(agent.process.pid)
        pools["renamed"] = pools.pop("pool-0")
        routes.update(splunk(pools))
        say(f"a renamed pool arrived after {wait_for_object(node, 'pools/renamed', guids[0]):.0f} s")
        time.sleep(max(0, began + 60 * options.minutes - time.monotonic()))

        share = (cpu_seconds(agent.process.pid) - used) / (time.monotonic() - began)
        say(f"{len(pools)} pools, {len(guids)} indexers: {share:.2%} of a core, at most {peak_megabytes(agent.process.pid)} MB")
        expect("mirror_differs" not in node.request("GET", "attention").text, "the mirror does not differ")


if __name__ == "__main__":
    run_main(main)
