"""Broad trust rules, lapsed logins, and people who were attached, moved or banned (since 0.5).

`make` runs the release, and `check` a later build.
"""

from testkit.client import PASSWORD, Client

from released import identities
from released.history import DAY
from released.user_files import Expect

INTENDED = {"provider": "jobs", "claims": {"ref_protected": "true"}}
UNINTENDED = {"provider": "jobs", "claims": {"ref": "main"}}


def admit_job(client: Client) -> None:
    """Signs in a job that both broad rules admit. It takes a seat that outlasts its login, and announces another."""
    client.command(0, "user", "create", "nightly", "--role", "seat_holder", "--no-password")
    trust = {"rules": [INTENDED, UNINTENDED], "intended": [INTENDED]}
    client.call(200, "PUT", "/api/v1/users/nightly/trust", {**trust, "intended": []})
    client.call(200, "PUT", "/api/v1/users/nightly/trust", trust)
    client.call(404, "PUT", "/api/v1/users/nothing/trust", trust)

    client.install(201, "nightly", {"label": "Nightly", "seats": [{"type": name, "count": 2} for name in ("build", "lint")]})
    client.call(200, "PATCH", "/api/v1/seats/build", {"lease_ms": 30 * DAY})
    token = identities.id_token(client, iss=identities.JOBS_ISSUER, sub="nightly", ref="main", ref_protected="true")
    login = client.call(200, "POST", "/api/v1/login/oidc", {"id_token": token, "seat_types": ["lint"]}, "nobody")
    client.add_token("lapsed", login["token"])
    seat = client.call(201, "POST", "/api/v1/sessions", {"type": "build", "token": True}, "lapsed")
    client.add_token("lapsed seat", seat["token"])


def move_people(client: Client) -> None:
    """Attaches two people of a former provider, bans one of them, and moves both to the current provider."""
    with identities.people_providers(client, has_former=True) as pages:
        for name in ("moved", "banned"):
            client.call(201, "POST", "/api/v1/users", {"name": name, "password": PASSWORD, "roles": ["viewer"]})
            client.call(201, "POST", "/api/v1/tokens", {"user": name, "label": "from before the provider"})
            client.call(200, "PUT", f"/api/v1/users/{name}/identity", {"provider": "former", "subject": name})
        client.call(409, "PUT", "/api/v1/users/kim/identity", {"provider": "former", "subject": "moved"})
        client.call(409, "PUT", "/api/v1/users/admin/identity", {"provider": "former", "subject": "admin"})
        client.call(404, "PUT", "/api/v1/users/nothing/identity", {"provider": "former", "subject": "nothing"})

        client.call(200, "PATCH", "/api/v1/users/banned", {"disabled": True})
        client.call(204, "DELETE", "/api/v1/users/banned")
        client.call(200, "POST", "/api/v1/oidc/move", {"from_issuer": identities.FORMER_ISSUER, "provider": "corp"})
        identities.sign_in_subject(client, pages, "banned", "banned", status=403)


def make(client: Client) -> None:
    admit_job(client)
    move_people(client)
    client.call(400, "POST", "/api/v1/users", {"name": "ad\u200bmin", "password": PASSWORD})


def check(expect: Expect, client: Client) -> None:
    # The release stored the job's claims, so either rule keeps its login.
    for rule in (INTENDED, UNINTENDED):
        client.call(200, "PUT", "/api/v1/users/nightly/trust", {"rules": [rule]})
    client.call(401, "POST", "/api/v1/sessions", {"type": "build"}, "lapsed")
    client.call(201, "POST", "/api/v1/sessions", {"type": "lint"}, "lapsed")

    with identities.people_providers(client) as pages:
        identities.sign_in_subject(client, pages, "banned", "banned", status=403)
        client.add_token("moved", identities.sign_in_subject(client, pages, "moved", "another-name"))
    expect("a moved person keeps their account", "moved", client.call(200, "GET", "/api/v1/whoami", who="moved").get("username"))
