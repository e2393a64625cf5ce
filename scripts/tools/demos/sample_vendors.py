"""A write for each vendor's API with a body that installs, and the read that shows its effect."""

import json
import re
import shlex
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from testkit.checks import Problem, expect
from testkit.legacy import local
from testkit.web import basic_auth, request

from demos.sample import GB, NUIX_TYPE, OWNER, Sample

FORM = "application/x-www-form-urlencoded"
JSON = "application/json"


@dataclass(frozen=True)
class Example:
    product: str
    purpose: str
    method: str
    path: str
    body: Path
    read_path: str
    label: str
    """The text before the number that the write changes, in the response to the read."""
    describe: Callable[[int], str]
    """Adds the unit to that number."""
    content_type: str = JSON

    def curl(self, url: str, admin: dict[str, str]) -> list[str]:
        """Returns the lines of the write and of the read, which work in any directory."""
        curl = f"curl -sSu {admin['username']}:{admin['password']}"
        header = "" if self.content_type == FORM else f"-H 'Content-Type: {self.content_type}' "
        return [
            f"{curl} -X {self.method} {shlex.quote(url + self.path)} \\",
            # Redis Enterprise responds without a body, so only the status shows that the write has worked.
            f"  {header}-d {shlex.quote(f'@{self.body}')} -w '\\n%{{http_code}}\\n'",
            f"{curl} {shlex.quote(url + self.read_path)} | grep -o {shlex.quote(self.label + '[0-9]*')}",
        ]

    def write(self, url: str, admin: dict[str, str]) -> None:
        self.send(url, admin, self.method, self.path, self.body.read_text(encoding="utf-8"))

    def read(self, url: str, admin: dict[str, str]) -> str:
        text = self.send(url, admin, "GET", self.read_path, None)
        found = re.search(re.escape(self.label) + "([0-9]+)", text)
        if not found:
            raise Problem(f"the response to GET {self.read_path} has no {self.label} {text}")
        return self.describe(int(found[1]))

    def send(self, url: str, admin: dict[str, str], method: str, path: str, body: str | None) -> str:
        headers = {"authorization": basic_auth(admin["username"], admin["password"])}
        if body is not None:
            headers["content-type"] = self.content_type
        response = request(url, method, path, body, headers)
        expect(response.status in (200, 201), f"{method} {path} succeeds at {url}: {response.status} {response.text}")
        return response.text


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
            "add 64 GB a day, and read the stack's quota in bytes",
            "POST",
            "/services/licenser/licenses?output_mode=json",
            signed("splunk", {"label": "Sample extension", "quota": "64GB", "expiration_time": expires}),
            "/services/licenser/stacks/enterprise?output_mode=json",
            '"quota":',
            lambda quota: f"{quota // GB} GB a day",
            FORM,
        ),
        Example(
            "Elasticsearch",
            "replace the license for 12 nodes with one for 20",
            "PUT",
            "/_license?acknowledge=true",
            signed("elastic", elastic),
            "/_license",
            '"max_nodes" : ',
            "{} nodes".format,
        ),
        Example(
            "Redis Enterprise",
            "replace the license for 24 shards with one for 48",
            "PUT",
            "/v1/license",
            signed("redis", {"owner": OWNER, "shards_limit": 48, "expiration_date": expires}),
            "/v1/license",
            '"shards_limit":',
            "{} shards".format,
        ),
        Example(
            "Immuta",
            "add 25 users to the 50 that are licensed",
            "POST",
            "/admin/license",
            signed("immuta", {"seats": 25, "expires": expires}),
            "/admin/license/licenseStatus",
            '"licenseSeats":',
            "{} users".format,
        ),
        Example(
            "Nuix",
            "take one of the 7 free seats",
            "PUT",
            "/authenticatedUsers/login",
            login,
            "/licenses",
            f'"{NUIX_TYPE}","count":',
            "{} seats free".format,
        ),
    ]
