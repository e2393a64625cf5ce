"""Licenses that a node has signed in the console, with a key that nobody has kept (since 0.10).

`check` runs a later build, and the other functions run the release.
"""

import html
import json
import re
from contextlib import closing
from http.client import HTTPConnection
from http.cookies import SimpleCookie
from urllib.parse import urlsplit

from testkit.checks import Problem
from testkit.client import PASSWORD, Client

from released import copies, user_files
from released.user_files import Expect

SPLUNK = {**copies.SPLUNK, "license_hash": "B2" * 32, "label": "Copied in the console", "quota": 9 << 20}
NUIX = {**copies.NUIX, "shortname": "uploaded", "description": "Copied in the console"}
RESPONSES = {"console-splunk.json": {"entry": [{"content": SPLUNK}]}, "console-nuix.json": [NUIX]}
OWN_TYPE = "drafting"
BOUNDARY = "form-boundary"


class Browser:
    """Submits the console's forms as the administrator."""

    def __init__(self, client: Client) -> None:
        self.address = urlsplit(client.node.api).netloc
        self.cookies = SimpleCookie()
        self.post(303, "sign-in", {"_user": "admin", "_password": PASSWORD})

    def post(self, status: int, action: str, fields: dict[str, str], files: dict[str, str] | None = None) -> str:
        parts = [(f'name="{name}"', value) for name, value in fields.items()]
        parts += [(f'name="_uploads"; filename="{name}"', text) for name, text in (files or {}).items()]
        body = "".join(f"--{BOUNDARY}\r\nContent-Disposition: form-data; {names}\r\n\r\n{value}\r\n" for names, value in parts)
        headers = {
            "Content-Type": f"multipart/form-data; boundary={BOUNDARY}",
            "Cookie": "; ".join(f"{name}={cookie.value}" for name, cookie in self.cookies.items()),
            "Sec-Fetch-Site": "same-origin",
        }

        with closing(HTTPConnection(self.address, timeout=30)) as connection:
            connection.request("POST", f"/ui/do/{action}", f"{body}--{BOUNDARY}--\r\n".encode(), headers)
            response = connection.getresponse()
            page = response.read().decode()
        if response.status != status:
            raise Problem(f"the form {action} returned {response.status}: {page.partition('<main')[2]}")

        for header in response.headers.get_all("Set-Cookie", []):
            self.cookies.load(header)
        return page

    def preview_and_confirm(self, action: str, fields: dict[str, str], files: dict[str, str] | None = None) -> None:
        preview = self.post(200, action, fields, files)
        hidden = re.findall(r'<input type="hidden" name="([^"]*)" value="([^"]*)"', preview)
        self.post(303, action, fields | {name: html.unescape(value) for name, value in hidden})


def make(client: Client) -> None:
    for name, response in RESPONSES.items():
        copies.save(client, name, response)

    browser = Browser(client)
    browser.preview_and_confirm("install-license", {}, {name: json.dumps(response) for name, response in RESPONSES.items()})
    browser.preview_and_confirm("issue-license", {"seats": f"{OWN_TYPE}=4"})


def issue(client: Client, *flags: str) -> list[str]:
    """Runs `license issue`, and returns its actions in alphabetical order."""
    arguments = ["license", "issue", *flags, "-o", "json", *client.login_flags()]
    result = json.loads(user_files.command(client, *arguments, folder=client.home / copies.FOLDER))
    return sorted(item["action"] for item in result["items"])


def check(expect: Expect, client: Client) -> None:
    expect("the actions for the console's copies", ["unchanged", "unchanged"], issue(client, "--from", *RESPONSES))
    expect("the action for the console's own seats", ["unchanged"], issue(client, "--seats", f"{OWN_TYPE}=4"))

    copies.save(client, "console-nuix.json", [{**NUIX, "configuredCount": 13}])
    expect("the actions for them after a purchase", ["replaced", "unchanged"], issue(client, "--from", *RESPONSES))
    expect("the action for more of its own seats", ["replaced"], issue(client, "--seats", f"{OWN_TYPE}=5"))
    counts = [client.call(200, "GET", f"/api/v1/seats/{name}").get("count") for name in (NUIX["shortname"], OWN_TYPE)]
    expect("the seats after the console's licenses are replaced", [13, 5], counts)
