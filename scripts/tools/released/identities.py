"""Trust rules, group links and people (OpenID Connect, since 0.4). `make` runs the release, and `check` a later build."""

import base64
import json
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http.client import HTTPConnection
from http.cookies import SimpleCookie
from pathlib import Path
from urllib.parse import parse_qsl, urlsplit

from testkit.checks import Problem
from testkit.client import Client
from testkit.process import run

from released import tunnel
from released.user_files import Expect

FOLDER = "oidc"
JOBS_ISSUER = "https://jobs.test"
FORMER_ISSUER = f"{tunnel.URL}/former"
AUDIENCE = "quartermaster"
JOBS_PROVIDER = f"""
[[oidc]]
name = "jobs"
issuer = "{JOBS_ISSUER}"
audience = "{AUDIENCE}"
keys_file = "{{home}}/{FOLDER}/keys.json"
"""
PEOPLE_PROVIDER = f"""
[[oidc]]
name = "{{name}}"
issuer = "{{issuer}}"
client_id = "{AUDIENCE}"
redirect = "https://quartermaster.test/ui/oidc/callback"
"""
METADATA = {
    "issuer": tunnel.URL,
    "jwks_uri": f"{tunnel.URL}/keys",
    "authorization_endpoint": f"{tunnel.URL}/auth",
    "token_endpoint": f"{tunnel.URL}/token",
}


def encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def configure(home: Path) -> Path:
    """Creates the providers' signing key, and returns a node configuration file that has the provider for jobs."""
    folder = home / FOLDER
    folder.mkdir()
    run("openssl", "genrsa", "-out", folder / "key.pem", "2048")
    modulus = run("openssl", "rsa", "-in", folder / "key.pem", "-noout", "-modulus").stdout.removeprefix("Modulus=")
    key = {"kty": "RSA", "kid": "1", "n": encode(bytes.fromhex(modulus)), "e": "AQAB"}
    (folder / "keys.json").write_text(json.dumps({"keys": [key]}), encoding="utf-8")

    config = home / "serve.toml"
    config.write_text(JOBS_PROVIDER.replace("{home}", str(home)), encoding="utf-8")
    return config


def id_token(client: Client, **claims: object) -> str:
    now = int(client.clock.now().timestamp())
    parts = ({"alg": "RS256", "kid": "1"}, {"aud": AUDIENCE, "iat": now, "exp": now + 600, **claims})
    message = ".".join(encode(json.dumps(part).encode()) for part in parts)
    file = client.home / "id-token.signature"
    run("openssl", "dgst", "-sha256", "-sign", client.home / FOLDER / "key.pem", "-out", file, stdin=message)
    signature = file.read_bytes()
    return f"{message}.{encode(signature)}"


def sign_in_job(client: Client, status: int, project: str) -> str:
    """Returns the login token, or an empty string if the job is rejected."""
    body = {"id_token": id_token(client, iss=JOBS_ISSUER, sub="job", project_id=project)}
    return str(client.call(status, "POST", "/api/v1/login/oidc", body, "nobody").get("token", ""))


def browse(client: Client, path: str, cookies: dict[str, str], status: int = 303) -> str:
    """Requests a console page, updates the cookies, and returns the location to which it redirects."""
    with closing(HTTPConnection(urlsplit(client.node.api).netloc, timeout=30)) as connection:
        connection.request("GET", path, headers={"Cookie": "; ".join(f"{name}={value}" for name, value in cookies.items())})
        response = connection.getresponse()
        if response.status != status:
            raise Problem(f"GET {path} returned {response.status}: {response.read().decode()}")

        for header in response.headers.get_all("Set-Cookie", []):
            cookies.update({name: cookie.value for name, cookie in SimpleCookie(header).items()})
        return response.headers.get("Location", "")


def restart_with(client: Client, settings: str) -> None:
    client.node.stop()
    (client.home / "serve.toml").write_text(settings, encoding="utf-8")
    client.node.start()


@contextmanager
def people_providers(client: Client, has_former: bool = False) -> Iterator[dict[str, str]]:
    """Runs the node with the provider `corp`, and optionally with `former`. Yields the pages that they serve."""
    settings = (client.home / "serve.toml").read_text(encoding="utf-8")
    pages = {
        "/.well-known/openid-configuration": json.dumps(METADATA),
        "/former/.well-known/openid-configuration": json.dumps({**METADATA, "issuer": FORMER_ISSUER}),
        "/keys": (client.home / FOLDER / "keys.json").read_text(encoding="utf-8"),
    }

    with tunnel.serving(pages, client.home, client.clock) as connection:
        providers = PEOPLE_PROVIDER.format(name="corp", issuer=tunnel.URL) + connection
        if has_former:
            providers += PEOPLE_PROVIDER.format(name="former", issuer=FORMER_ISSUER) + connection
        restart_with(client, settings + providers)
        yield pages
        restart_with(client, settings)


def sign_in_subject(client: Client, pages: dict[str, str], subject: str, name: str, status: int = 303) -> str:
    """Signs in to the console through `corp`. Returns the login token, or an empty string if the person is refused."""
    cookies: dict[str, str] = {}
    query = dict(parse_qsl(urlsplit(browse(client, "/ui/oidc/start?provider=corp", cookies)).query))
    token = id_token(client, iss=tunnel.URL, sub=subject, nonce=query["nonce"], preferred_username=name, groups=["web"])
    pages["/token"] = json.dumps({"id_token": token, "access_token": "access"})
    browse(client, f"/ui/oidc/callback?code=1&state={query['state']}", cookies, status)
    return cookies.get("__Host-qm", "")


def sign_in_person(client: Client, name: str) -> str:
    """Signs in to the console as the same subject under any name, and returns the login token."""
    with people_providers(client) as pages:
        return sign_in_subject(client, pages, "7", name)


def make(client: Client) -> None:
    client.command(0, "user", "create", "ci", "--role", "seat_holder", "--no-password")
    client.command(0, "user", "trust", "ci", "--provider", "jobs", "--claim", "project_id=42")
    client.command(0, "user-group", "link", "web-team", "--provider", "corp", "--group", "web")

    client.add_token("person", sign_in_person(client, "person"))
    # Unlike the login, an API token is still valid when the fixture is opened.
    client.add_token("person", client.call(201, "POST", "/api/v1/tokens", {"label": "command line"}, "person")["token"])


def check(expect: Expect, client: Client) -> None:
    client.add_token("new job", sign_in_job(client, 200, "42"))
    for job in ("job", "new job"):
        expect(f"the user of the {job}", "ci", client.call(200, "GET", "/api/v1/whoami", who=job).get("username"))
    sign_in_job(client, 401, "43")

    # The release recorded which rule granted the job's login, so the login ends with that rule.
    client.call(200, "PUT", "/api/v1/users/ci/trust", {"rules": []})
    client.call(401, "GET", "/api/v1/whoami", who="job")

    client.add_token("renamed", sign_in_person(client, "renamed"))
    identity = client.call(200, "GET", "/api/v1/whoami", who="renamed")
    expect("a renamed person keeps their account", ("person", ["web-team"]), (identity.get("username"), identity.get("groups")))
    client.call(403, "POST", "/api/v1/tokens", {"label": "from a restricted token"}, "person")
