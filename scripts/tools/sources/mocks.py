"""Mock license servers with synthetic data.

The fields follow the recordings, specifications and clients in these repositories:

- Splunk: panoramicdata/Splunk.Api, mhorbul/nagios-splunk, splunk/splunk-operator, splunk/splunk-sdk-java
- Elasticsearch: elastic/elasticsearch-specification, elastic/cloud-on-k8s, prometheus-community/elasticsearch_exporter
- Redis Enterprise: redis/docs, DataDog/integrations-extras
- FlexNet and RLM: mjtrangoni/flexlm_exporter, omnivector-solutions/license-manager
"""

import json
import time
from datetime import datetime, timedelta, timezone
from typing import Any

from testkit.clock import NOON_OFFSET_HOURS, NOON_ZONE
from testkit.web import Routes

GIB, DAY = 1 << 30, 86_400
NOW = int(time.time())

Json = dict[str, Any]


def splunk_license(gib: float = 100, starts: int = -100, expires: int = 265, **more: Any) -> Json:
    """Returns a license whose dates are given in days from now."""
    return {
        "label": "Splunk Enterprise",
        "type": "enterprise",
        "group_id": "Enterprise",
        "stack_id": "enterprise",
        "quota": int(gib * GIB),
        "is_unlimited": False,
        "max_stack_quota": 18446744073709552000,
        "max_violations": 5,
        "window_period": 30,
        "creation_time": NOW + starts * DAY,
        "expiration_time": NOW + expires * DAY,
        "status": "VALID" if expires > 0 else "EXPIRED",
    } | more


def splunk(
    used: float = 40,
    licenses: list[Json] | None = None,
    *,
    stack: str = "enterprise",
    warnings: int = 0,
    search: str = "ENABLED",
    manager: str = "self",
    message: tuple[str, str] | None = None,
    offset: int = NOON_OFFSET_HOURS,
    version: int = 10,
) -> Routes:
    """Returns a license manager with one stack and its automatic pool. `message` is a category and a severity."""
    licenses = [splunk_license()] if licenses is None else licenses
    quota, pool = sum(one["quota"] for one in licenses if one["status"] == "VALID"), f"auto_generated_pool_{stack}"
    peer, uri = ("peer", "manager_uri") if version >= 9 else ("slave", "master_uri")
    terms = {"max_violations": 5, "window_period": 30, "cle_active": 0} if version >= 9 else {}
    usage = {"used_bytes": int(used * GIB), f"{peer}s_usage_bytes": {"A1": int(used * GIB)}}
    messages = [{"category": message[0], "severity": message[1], "description": f"A {message[0]} message"}] if message else []
    collections: dict[str, dict[str, Json]] = {
        "groups": {"Free": {"is_active": False, "stack_ids": ["free"]}, "Active": {"is_active": True, "stack_ids": [stack]}},
        "licenses": {f"{number:064X}": one for number, one in enumerate(licenses)},
        "stacks": {stack: {"quota": quota, "type": stack, "is_unlimited": False} | terms} if licenses else {},
        "pools": {pool: {"stack_id": stack, "quota": "MAX", "effective_quota": quota} | usage} if licenses else {},
        f"local{peer}": {"license": {uri: manager, "features": {"Auth": "ENABLED", "LocalSearch": search}}},
        f"{peer}s": {"A1": {"label": "idx1", "active_pool_ids": [pool], "stack_ids": [stack, "free"], "warning_count": warnings}},
        "messages": {str(number): one | {"create_time": NOW, "pool_id": pool} for number, one in enumerate(messages)},
    }
    updated = datetime.fromtimestamp(NOW, timezone(timedelta(hours=offset))).isoformat()
    return {
        f"/services/licenser/{collection}": {
            "updated": updated,
            "entry": [{"name": name, "content": content | {"eai:acl": None}} for name, content in entries.items()],
            "paging": {"total": len(entries), "perPage": 30, "offset": 0},
            "messages": [],
        }
        for collection, entries in collections.items()
    }


def elastic(uid: str, roles: list[str], kind: str = "platinum", limit: int = 6, expires: int = 265) -> Routes:
    """Returns a cluster with a node of 64 GiB for each item of `roles`, which is a list of roles separated by spaces."""
    is_enterprise = kind == "enterprise"
    terms = {
        "status": "active" if expires > 0 else "expired",
        "uid": uid,
        "type": kind,
        "issue_date_in_millis": (NOW - 100 * DAY) * 1_000,
        "expiry_date_in_millis": (NOW + expires * DAY) * 1_000,
        "max_nodes": None if is_enterprise else limit,
        "max_resource_units": limit if is_enterprise else None,
        "issued_to": "Example",
        "issuer": "API",
        "start_date_in_millis": -1,
    }
    system = {"mem": {"total_in_bytes": 512 * GIB}, "cgroup": {"memory": {"limit_in_bytes": str(64 * GIB)}}}

    def nodes(more: Json) -> Json:
        listed = {f"n{number}": {"roles": words.split()} | more for number, words in enumerate(roles)}
        return {"_nodes": {"total": len(roles), "successful": len(roles), "failed": 0}, "nodes": listed}

    return {"/_license": {"license": terms}, "/_nodes/_all/http": nodes({}), "/_nodes/stats/os": nodes({"os": system})}


def redis(shards: int = 4, *, version: int = 7, expires: int = 265) -> Routes:
    """Returns a cluster that is licensed for 8 shards and has one replicated database."""

    def date(days: int) -> str:
        return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(NOW + days * DAY))

    terms = {
        "license": "unused",
        "cluster_name": "cluster.local",
        "owner": "Example",
        "expired": expires < 0,
        "activation_date": date(-100),
        "expiration_date": date(expires),
        "features": ["bigstore"],
        "shards_limit": 8,
    }
    usage = {"ram_shards_limit": 8, "ram_shards_in_use": shards, "flash_shards_limit": 0, "flash_shards_in_use": 0}
    database = {"uid": 1, "shards_count": shards // 2, "replication": True}
    return {"/v1/license": terms | (usage if version >= 7 else {}), "/v1/bdbs": [database]}


def table(name: str, kind: str, url: str | list[str], **more: object) -> str:
    """Returns a [[source]] table for an agent's settings."""
    settings = {"name": name, "kind": kind, "url": url, "zone": NOON_ZONE} | more
    return "[[source]]\n" + "".join(f"{key} = {json.dumps(value)}\n" for key, value in settings.items())
