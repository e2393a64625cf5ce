"""A write for each vendor's API with a body that installs, and the read that shows its effect."""

import json
import shlex
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from testkit.checks import expect
from testkit.legacy import local
from testkit.web import basic_auth, request

from demos.sample import GB, NUIX_TYPE, OWNER, Sample

FORM = "application/x-www-form-urlencoded"
JSON = "application/json"


@dataclass(frozen=True)
class Example:
    product: str
    method: str
    path: str
    body: Path
    read_path: str
    describe: Callable[[Any], str]
    """Summarizes the response to the read."""
    content_type: str = JSON

    def curl(self, url: str, admin: dict[str, str]) -> list[str]:
        """Returns the lines of a command that works in any directory."""
        command = f"curl -sSu {admin['username']}:{admin['password']} -X {self.method} {shlex.quote(url + self.path)}"
        header = "" if self.content_type == FORM else f"-H 'Content-Type: {self.content_type}' "
        # Redis Enterprise responds without a body, so only the status shows that the write has worked.
        return [f"{command} \\", f"  {header}-d {shlex.quote(f'@{self.body}')} -w '\\n%{{http_code}}\\n'"]

    def write(self, url: str, admin: dict[str, str]) -> None:
        self.send(url, admin, self.method, self.path, self.body.read_text(encoding="utf-8"))

    def read(self, url: str, admin: dict[str, str]) -> str:
        return self.describe(self.send(url, admin, "GET", self.read_path, None))

    def send(self, url: str, admin: dict[str, str], method: str, path: str, body: str | None) -> Any:
        headers = {"authorization": basic_auth(admin["username"], admin["password"])}
        if body is not None:
            headers["content-type"] = self.content_type
        response = request(url, method, path, body, headers)
        expect(response.status in (200, 201), f"{method} {path} succeeds at {url}: {response.status} {response.text}")
        return response.json()


def free_seats(types: list[dict[str, Any]]) -> str:
    return next(f"{kind['count']} seats free" for kind in types if kind["shortname"] == NUIX_TYPE)


def create_examples(sample: Sample) -> list[Example]:
    """Writes the claims and the signed body of each format to the sample's folder."""
    expires = sample.fleet.midnight(-730).date().isoformat()

    def signed(form: str, claims: dict[str, Any]) -> Path:
        source = sample.folder / f"{form}.claims"
        source.write_text(json.dumps(claims, indent=2) + "\n", encoding="utf-8")
        return sample.sign_file(form, source, sample.folder / f"{form}.body", "--request-body")

    # Nuix's API cannot install a license, so its write is a login.
    signed("nuix", {"shortname": NUIX_TYPE, "count": 5, "workers": 10, "expiry": expires})
    login = sample.folder / "nuix-login.body"
    credentials = {name: sample.builder.admin[name] for name in ("username", "password")}
    local.write_secret(login, json.dumps({**credentials, "licenseShortName": NUIX_TYPE, "workers": 2}) + "\n")

    elastic = {"type": "platinum", "issued_to": OWNER, "issuer": "sample", "max_nodes": 20, "expiry_date": expires}
    return [
        Example(
            "Splunk",
            "POST",
            "/services/licenser/licenses?output_mode=json",
            signed("splunk", {"label": "Sample extension", "quota": "64GB", "expiration_time": expires}),
            "/services/licenser/stacks/enterprise?output_mode=json",
            lambda feed: f"{feed['entry'][0]['content']['quota'] // GB} GB a day",
            FORM,
        ),
        Example(
            "Elasticsearch",
            "PUT",
            "/_license?acknowledge=true",
            signed("elastic", elastic),
            "/_license",
            lambda body: f"{body['license']['max_nodes']} nodes",
        ),
        Example(
            "Redis Enterprise",
            "PUT",
            "/v1/license",
            signed("redis", {"owner": OWNER, "shards_limit": 48, "expiration_date": expires}),
            "/v1/license",
            lambda body: f"{body['shards_limit']} shards",
        ),
        Example(
            "Immuta",
            "POST",
            "/admin/license",
            signed("immuta", {"seats": 25, "expires": expires}),
            "/admin/license/licenseStatus",
            lambda body: f"{body['licenseSeats']} users",
        ),
        Example("Nuix", "PUT", "/authenticatedUsers/login", login, "/licenses", free_seats),
    ]
