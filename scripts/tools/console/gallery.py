"""Checks every screen with axe-core and saves its screenshots, on an empty cluster and with the demo's sample data."""

import os
from pathlib import Path
from urllib.parse import urlsplit

from demos.sample import Sample
from testkit.checks import expect, say
from testkit.client import PASSWORD, Client
from testkit.cluster import start_cluster
from testkit.legacy import local
from testkit.node import current_binary
from testkit.tool import clean_own_environment, temp_dir

from console.browser import PHONE, Browser

# All forms share one template, so a few of them show every kind of field.
FORMS = ("do/install-license", "do/edit-pool", "do/reserve-seats", "do/create-token", "do/create-user", "do/true-up")
LINKS = """return [...document.querySelectorAll('a[href^="/ui/"]')].map(link => link.getAttribute('href').slice(4))"""


class Gallery:
    def __init__(self, browser: Browser, axe: str, output: Path) -> None:
        self.browser, self.axe, self.output = browser, axe, output
        self.faults: list[str] = []

    def inspect(self, name: str) -> None:
        say(name)
        self.faults += self.browser.inspect(name, self.axe, self.output)

    def tour(self, prefix: str, address: str, password: str) -> None:
        """Signs in, and follows links until it has seen one page of each kind."""
        self.browser.driver.get(f"{address}/ui/")
        self.inspect(f"{prefix}-sign-in")
        self.browser.fill({"User name": "admin", "Password": password})
        self.browser.press("Sign in")
        self.browser.sees("Sign out")

        pending = ["", "messages", "statement?period=this-month&cost=12000"]
        seen = set()
        while pending:
            target = pending.pop(0)
            path = urlsplit(target).path
            if path in seen or ("/" in path and path not in FORMS):
                continue
            seen.add(path)
            self.browser.driver.get(f"{address}/ui/{target}")
            pending += self.browser.driver.execute_script(LINKS)
            self.inspect(f"{prefix}-{path.removeprefix('do/') or 'today'}")

    def flexnet(self, client: Client) -> None:
        """Adds a FlexNet feature and a bound seat type, which the demo lacks, and inspects their pages."""
        desks = [{"state": "checked_out", "name": name, "seats": seats} for name, seats in (("desk-1", 4), ("desk-2", 3))]
        reading = {
            "kind": "flexnet",
            "licenses": [],
            "meters": [{"name": "sim", "unit": "seats", "daily": False, "limit": 10, "used": 7}],
            "holders": {"interval_ms": 180_000, "hosts": {}},
            "survey": {"holders": {"sim": desks}},
        }
        client.call(200, "PUT", "/api/v1/seats/sim/binding", {"source": "eda", "feature": "sim", "spare": 1})
        client.call(204, "POST", "/api/v1/sources/eda/readings", reading)
        client.check()
        for target in ("feature?source=eda&name=sim", "seat-type?name=sim", "source?name=eda"):
            self.browser.driver.get(f"{client.node.api}/ui/{target}")
            self.inspect(f"flexnet-{urlsplit(target).path}")

    def readme_picture(self, address: str) -> None:
        self.browser.driver.get(f"{address}/ui/")
        self.browser.sees_without_scrolling("//figure", '//section[.//h2[contains(., "Needs attention")]]')
        self.browser.screenshot(self.output / "console.png", first_screen=True)

    def previews(self, address: str, renewal: Path) -> None:
        """Inspects the previews to which the demo's Today screen leads."""
        for button, typed in (("Raise quota", {"Quota": "600GB"}), ("Renew", {"License file": str(renewal)})):
            self.browser.driver.get(f"{address}/ui/")
            self.browser.press(button)
            self.browser.fill(typed)
            self.browser.press("Preview")
            self.inspect(f"demo-preview-{button.lower().replace(' ', '-')}")
            self.browser.sees_without_scrolling("//main//button")

    def menus(self, address: str) -> None:
        buttons = {"navigation": '//*[@id="menu"]', "attention": '//*[@id="attention"]//summary', "more": '//summary[.="More"]'}
        for name, button in buttons.items():
            self.browser.driver.get(f"{address}/ui/pool?name=web")
            self.browser.look(PHONE, "light")
            self.browser.find(button).click()
            self.inspect(f"demo-menu-{name}")


def create(output: Path) -> None:
    axe = Path(os.environ["QM_AXE"]).read_text(encoding="utf-8")
    clean_own_environment()
    with temp_dir() as folder:
        browser = Browser(folder)
        gallery = Gallery(browser, axe, output)
        with browser.driver:
            with start_cluster(folder, 1) as empty:
                gallery.tour("empty", empty.members[0].api, PASSWORD)
                gallery.flexnet(empty.client())
                browser.press("Sign out")

            sample = Sample(folder / "demo", str(current_binary()))
            try:
                demo = sample.up(say)
                gallery.tour("demo", demo["nodes"][0]["api"], demo["admin"]["password"])
                gallery.readme_picture(demo["nodes"][0]["api"])
                gallery.previews(demo["nodes"][0]["api"], sample.renewal)
                gallery.menus(demo["nodes"][0]["api"])
            finally:
                local.stop_all(sample.builder.nodes)

    say(f"to update the README, copy {output / 'console.png'} to docs/")
    expect(not gallery.faults, "\n".join(["no page has a fault", *gallery.faults]))
