"""A new cluster gets all its licenses through the browser, and another node serves them through the vendors' APIs."""

import json
from pathlib import Path
from typing import Any

from testkit.checks import say
from testkit.client import PASSWORD
from testkit.cluster import start_cluster
from testkit.tool import temp_dir

from console.browser import Browser
from console.estate import GB

# The start of 2024 and of 2090, in seconds.
START, END = 1_704_067_200, 3_786_912_000
GUID = "7D2A41C0-5B1E-4F63-9A70-3C8E15D2B9F4"
SPLUNK = {"type": "enterprise", "group_id": "Enterprise", "label": "Web logs", "quota": 500 * GB}
SPLUNK |= {"creation_time": START, "expiration_time": END, "max_violations": 45, "window_period": 60}
ELASTIC = {"uid": "search-1", "type": "enterprise", "issued_to": "Acme", "max_resource_units": 16}
ELASTIC |= {"issue_date_in_millis": START * 1000, "expiry_date_in_millis": END * 1000}
REDIS = {"owner": "Acme", "shards_limit": 40}
REDIS |= {"activation_date": "2024-01-01T00:00:00Z", "expiration_date": "2090-01-01T00:00:00Z"}
RENEWAL = {**REDIS, "shards_limit": 24, "expiration_date": "2091-01-01T00:00:00Z"}
IMMUTA = {"uuid": GUID.lower(), "seats": 25, "createdAt": "2024-01-01T09:30:00.125Z", "expires": "2090-01-01T00:00:00.000Z"}
NUIX = {"shortname": "review", "configuredCount": 12, "configuredWorkers": 24, "expiry": END * 1000, "canChooseWorkers": False}


class FirstDay:
    def __init__(self, folder: Path, browser: Browser, axe: str, screenshots: Path | None) -> None:
        self.folder = folder
        self.browser = browser
        self.axe = axe
        self.screenshots = screenshots
        self.faults: list[str] = []

    def inspect(self, name: str) -> None:
        self.faults += self.browser.inspect(f"first-{name}", self.axe, self.screenshots)

    def upload(self, files: dict[str, str]) -> None:
        for name, text in files.items():
            (self.folder / name).write_text(text, encoding="utf-8")
        self.browser.fill({"License file": "\n".join(str(self.folder / name) for name in files)})
        self.browser.press("Preview")

    def issue_quota(self) -> None:
        self.browser.sees("Bring a vendor's license", "Install a file that was signed for you")
        assert not any(text in self.browser.text() for text in ("license issue", "No pools yet")), self.browser.text()
        self.inspect("screen")
        self.browser.press("Issue your own quota or seats")
        self.browser.fill({"Quota": "500GB"})
        self.browser.press("Preview")
        self.inspect("quota")
        self.browser.sees_without_scrolling("//main//button")
        self.browser.press("Issue license")
        self.browser.sees("Done: ", "local-quota")

    def bring_licenses(self) -> None:
        self.browser.press("Install")
        self.inspect("upload")
        payload = "".join(f"<{name}>{value}</{name}>\n" for name, value in {**SPLUNK, "guid": GUID}.items())
        files = {"splunk.lic": f"<license><signature>{'A' * 344}</signature><payload>{payload}</payload></license>"}
        responses = {"elastic": {"license": {**ELASTIC, "status": "active"}}, "redis": REDIS, "immuta": [IMMUTA], "nuix": [NUIX]}
        self.upload(files | {f"{vendor}.json": json.dumps(response) for vendor, response in responses.items()})
        self.browser.sees("signature is not checked", "would count twice", "would limit the accounts")
        assert not self.browser.driver.execute_script("return document.querySelector('input:checked')")
        self.inspect("choices")

        for choice in ("Replace the installed license", "Limit the accounts"):
            self.browser.field(choice).click()
        self.browser.press("Preview")
        self.browser.sees("It replaces local-quota")
        self.browser.press("Install license")
        self.browser.sees("Done: ")
        self.inspect("licenses")

    def renew(self) -> None:
        self.browser.press("Redis Enterprise for Acme")
        self.browser.press("Renew")
        self.upload({"next-year.json": json.dumps(RENEWAL)})
        self.browser.sees("It replaces", "from 40 to 24")
        self.inspect("renewal")
        self.browser.press("Renew license")
        self.browser.sees("Done: ")
        self.browser.press("Today")
        self.inspect("licensed")


def check_terms(api: Any) -> None:
    def get(path: str) -> Any:
        status, _, body = api.raw("GET", path, None, {"Authorization": f"Bearer {api.token}"})
        assert status == 200, (path, body)
        return json.loads(body)

    (splunk,) = get("/services/licenser/licenses?output_mode=json")["entry"]
    served = [splunk["content"], get("/_license")["license"], get("/v1/license"), *get("/admin/license"), *get("/svc/licenses")]
    for terms, original in zip(served, [SPLUNK, ELASTIC, RENEWAL, IMMUTA, NUIX], strict=True):
        assert original.items() <= terms.items(), (original, terms)


def check_first_day(axe: str, screenshots: Path | None) -> list[str]:
    """Runs the scenario in a cluster of its own, and returns the faults of its pages."""
    say("the operator issues a quota, brings five vendors' licenses, and renews one")
    with temp_dir() as folder, start_cluster(folder, tls=True) as cluster:
        browser = Browser(folder)
        day = FirstDay(folder, browser, axe, screenshots)
        with browser.driver:
            browser.driver.get(cluster.members[0].api)
            browser.fill({"User name": "admin", "Password": PASSWORD})
            browser.press("Sign in")
            day.issue_quota()
            day.bring_licenses()
            day.renew()
        check_terms(cluster.members[2].connect())
    return day.faults
