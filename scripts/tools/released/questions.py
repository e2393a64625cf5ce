"""The requests whose responses are recorded: every GET route of every dialect, and some that must be refused."""

from typing import Any
from urllib.parse import quote

from testkit.client import Client
from testkit.web import Response, request

Question = dict[str, Any]
"""A request with its `method`, `path` and credential (`as`). Recording adds the response's `status`, `kind` and `answer`."""
SPLUNK = ["groups", "licenses", "localslave", "localpeer", "messages", "pools", "slaves", "peers", "stacks", "usage"]


def question(path: str, who: str = "admin", **more: Any) -> Question:
    """Returns a request in the format of answers.json. `who` names a credential in credentials.json."""
    return {"method": "GET", "path": path, "as": who, **more}


def send(entry: Question, api: str, metrics: str, credentials: dict[str, dict[str, str]]) -> Response:
    """Sends a request to the API or the metrics port, with the credential that it names."""
    headers = {**credentials[entry["as"]], **entry.get("headers", {})}
    return request(metrics if entry.get("port") == "metrics" else api, entry["method"], entry["path"], entry.get("body"), headers)


def all_requests(client: Client) -> list[Question]:
    """Returns all requests. Those that keep a session alive come last."""
    return [
        *native(client),
        *splunk(client),
        *elastic(),
        *redis(),
        *immuta(client),
        *health(),
        *refused(),
        *nuix(client),
        *seats(),
    ]


def names(client: Client, path: str, field: str) -> list[str]:
    items = client.call(200, "GET", f"/api/v1/{path}")["items"]
    return [quote(str(item[field]), safe="") for item in items]


def native(client: Client) -> list[Question]:
    paths = ["whoami", "rights", "settings", "cluster", "users?limit=3", "users?limit=3&after=bob", "users?all=true"]
    paths += ["tokens?user=ann", "tokens?limit=1", "licenses?stack=small", "licenses?limit=2", "pools?stack=enterprise"]
    paths += [f"licenses?state={state}" for state in ("valid", "expired", "not_yet_valid", "untrusted")]
    paths += [f"slaves?state={state}" for state in ("active", "silent", "orphan", "violating")]
    paths += [
        "slaves?limit=3",
        "slaves?pool=web",
        "slaves?all=true",
        "messages?severity=ERROR",
        "messages?category=license_window",
    ]
    paths += [
        f"usage/days?from=2026-03-25&to=2026-03-31&by={dimension}"
        for dimension in ("pool", "stack", "sourcetype", "host", "source", "index")
    ]
    paths += ["usage/days?from=2026-03-27&to=2026-03-28&by=source&limit=3", "usage/days"]

    collections = {"users": "name", "user-groups": "name", "roles": "name", "keys": "id", "licenses": "id", "groups": "name"}
    collections |= {"stacks": "id", "pools": "name", "slaves": "slave", "messages": "id", "seats": "type", "sessions": "seat"}
    for collection, field in collections.items():
        paths.append(collection)
        paths += [f"{collection}/{name}" for name in names(client, f"{collection}?limit=100", field)]
    paths += [f"users/{name}/rights" for name in ("admin", "ann", "kim", "idx1")]
    signed = client.call(200, "GET", "/api/v1/licenses?limit=100")["items"]
    paths += [f"licenses/{item['id']}/text" for item in signed if item["key"]]
    for kind in names(client, "seats", "type"):
        paths += [f"seats/{kind}/queue", f"seats/{kind}/history?from=2026-03-25&to=2026-03-31"]
    paths += ["sessions?state=held", "sessions?state=waiting", "sessions?type=review", "sessions?user=ann"]
    return [question(f"/api/v1/{path}") for path in paths] + journal(client) + unprivileged()


def journal(client: Client) -> list[Question]:
    """Returns requests for all current records, limited so that later records do not change the responses."""
    last = int(client.call(200, "GET", "/api/v1/cluster")["applied_seq"])
    pages = [f"?after={after}&limit={min(50, last - after)}" for after in range(0, last, 50)]
    pages += ["?after=0&limit=5&outcome=refused", "?after=0&limit=5&kind=report_usage", "?after=0&limit=5&actor=ann", "/1"]
    pages += [f"/digest?seq={seq}" for seq in (1, last // 2, last)]
    return [question(f"/api/v1/journal{page}") for page in pages]


def unprivileged() -> list[Question]:
    """Returns requests by users who have fewer permissions."""
    requests = [
        question(f"/api/v1/{path}", who) for path in ("whoami", "sessions", "tokens") for who in ("ann", "idx1", "monitoring")
    ]
    return [
        *requests,
        question("/api/v1/seats", "max"),
        question("/api/v1/users/ann", "ann"),
        question("/api/v1/users/ann/rights", "ann"),
    ]


def splunk(client: Client) -> list[Question]:
    entries = {
        "groups": "Enterprise",
        "pools": "web",
        "slaves": names(client, "slaves?limit=1", "slave")[0],
        "stacks": "enterprise",
    }
    entries["licenses"] = names(client, "licenses?stack=enterprise&limit=1", "id")[0].upper()
    entries |= {"localslave": "license", "localpeer": "license", "usage": "license_usage", "peers": entries["slaves"]}

    paths = ["server/info", "server/info/server-info"]
    for name in SPLUNK:
        paths += [f"licenser/{name}", f"licenser/{name}/_new", f"licenser/{name}/_reload"]
        if name in entries:
            paths += [f"licenser/{name}/{entries[name]}{tail}" for tail in ("", "/acl", "/_reload")]
    paths += [
        "licenser/pools?count=2&offset=1&sort_key=used_bytes&sort_dir=desc",
        "licenser/pools?search=web&f=quota&f=used_bytes",
    ]
    paths += ["licenser/slaves?count=2&summarize=1", "licenser/slaves?search=label%3D6A4D*&count=3"]

    requests = []
    for path in paths:
        requests.append(question(f"/services/{path}"))
        requests.append(question(f"/services/{path}{'&' if '?' in path else '?'}output_mode=json"))
    return [*requests, question("/servicesNS/nobody/system/licenser/pools/web?output_mode=json")]


def elastic() -> list[Question]:
    paths = ["/", "/_license", "/_license?human=true&pretty", "/_license?accept_enterprise=false", "/_license/basic_status"]
    paths += ["/_license/trial_status", "/_xpack", "/_xpack?categories=license", "/_nodes/_all/http", "/_nodes/http"]
    paths += ["/_license?filter_path=license.type,license.start_date*"]
    media = {"accept": "application/vnd.elasticsearch+json; compatible-with=9"}
    return [*map(question, paths), question("/_license", headers=media)]


def redis() -> list[Question]:
    return [question("/v1/license"), question("/license")]


def immuta(client: Client) -> list[Question]:
    ids = [str(item["id"]) for item in client.call(200, "GET", "/admin/license")]
    paths = ["/admin/license", "/admin/license/licenseStatus", "/admin/license/usage", "/bim/rpc/user/current"]
    return [question(path) for path in [*paths, *(f"/admin/license/{number}" for number in ids)]]


def nuix(client: Client) -> list[Question]:
    public = [question(path, "nobody") for path in ("/svc/licenses", "/svc/about", "/svc/v1/about", "/svc/system/health")]
    base = "/nuix-restful-service/svc"
    public.append(question(f"{base}/licenses", "nobody", headers={"accept": "application/vnd.nuix.v1+json"}))
    requests = [
        question(f"/svc/{path}", "ned at work") for path in ("licenses", "v2/about", "asyncFunctions", "asyncFunctionsQueue")
    ]
    for who in ("ned at work", "ned once more"):
        functions = client.call(200, "GET", "/svc/asyncFunctions", who=who)
        requests += [question(f"/svc/asyncFunctions/{function['functionKey']}", who) for function in functions]
    return [*public, *requests, question("/svc/asyncFunctions", "ned leaves")]


def seats() -> list[Question]:
    """Returns requests with seat tokens, which are valid for as long as their sessions."""
    return [question("/api/v1/whoami", "ann's seat"), question("/api/v1/sessions", "ned's seat")]


def health() -> list[Question]:
    paths = ["/livez", "/readyz", "/livez?verbose", "/readyz?verbose", "/readyz?verbose&local=true", "/nothing"]
    requests = [question(path, "nobody", port="metrics") for path in paths]
    requests += [question(path, "nobody", port="metrics", headers={"accept": "application/json"}) for path in paths[:4]]
    return [*requests, question("/livez", "nobody"), question("/readyz", "nobody")]


def refused() -> list[Question]:
    """Returns requests that change nothing, because they are invalid, unauthorized, or about a missing object."""

    def bad(method: str, path: str, body: str | None = None, who: str = "admin", kind: str = "application/json") -> Question:
        sent = {} if body is None else {"body": body, "headers": {"content-type": kind}}
        return {**question(path, who), "method": method, **sent}

    form = "application/x-www-form-urlencoded"
    requests = [bad("POST", "/api/v1/pools", text) for text in ("{", "[]", '{"name": "x"}', '{"colour": "red"}')]
    requests += [
        bad("POST", "/api/v1/pools", '{"name": "web", "stack": "enterprise", "quota": 1}'),
        bad("POST", "/api/v1/pools", '{"name": "x", "stack": "enterprise", "quota": 1}', "ann"),
        bad("POST", "/api/v1/pools", '{"name": "x", "stack": "enterprise", "quota": 1}', "nobody"),
        bad("POST", "/api/v1/usage", '{"slave": "x", "sequence": 1, "rows": [{"bytes": -1}]}'),
        bad("POST", "/api/v1/usage", '{"slave": "x", "sequence": 1, "rows": []}', "ann"),
        bad("POST", "/api/v1/licenses", "nothing that was signed", kind="text/plain"),
        bad("PATCH", "/api/v1/settings", '{"report_interval_ms": 1}'),
        bad("PATCH", "/api/v1/seats/review", '{"allow": ["ann"]}'),
        bad("PUT", "/api/v1/settings"),
        bad("DELETE", "/api/v1/pools/nothing"),
        bad("DELETE", "/api/v1/users/nothing"),
        bad("POST", "/api/v1/sessions", '{"type": "review", "over": "perhaps"}'),
        bad("POST", "/services/licenser/pools?output_mode=json", "name=x", kind=form),
        bad("POST", "/services/licenser/pools", "name=x&quota=1&stack_id=nothing", kind=form),
        bad("POST", "/services/licenser/groups/Nothing?output_mode=json", "is_active=1", kind=form),
        bad("DELETE", "/services/licenser/pools/nothing?output_mode=json"),
        bad("PUT", "/_license", "{"),
        bad("PUT", "/_license", "{}"),
        bad("POST", "/_license/start_trial", None, "ann"),
        bad("PUT", "/v1/license", '{"license": "nothing"}'),
        bad("PUT", "/v1/license", '{"license": "nothing"}', "ann"),
        bad("POST", "/admin/license", '{"licenseKey": "nothing"}'),
        bad("POST", "/bim/apikey/authenticate", '{"apikey": "nothing"}', "nobody"),
        bad("PUT", "/svc/authenticatedUsers/login", '{"username": 7}', "nobody"),
        bad("POST", "/svc/functions", '{"runMs": 0}', "ned at work"),
    ]
    paths = [
        "users/nothing",
        "pools/nothing",
        "licenses/nothing",
        "seats/nothing",
        "sessions/999999",
        "journal/999999",
        "nothing",
    ]
    paths += ["usage/days?by=colour", "journal?wait_ms=60000", "slaves?limit=0", "cluster?consistency=sometimes"]
    requests += [question(f"/api/v1/{path}") for path in paths]

    places = [
        "/api/v1/users",
        "/services/licenser/pools?output_mode=json",
        "/services/licenser/pools",
        "/_license",
        "/v1/license",
    ]
    places += ["/admin/license", "/svc/asyncFunctions"]
    requests += [question(path, who) for path in places for who in ("nobody", "idx1", "stranger")]
    return [*requests, question("/services/licenser/pools/nothing"), question("/admin/license/999"), question("/_nothing")]
