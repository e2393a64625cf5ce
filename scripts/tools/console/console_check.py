"""The console in a real browser, against three real nodes: one operator's day, step by step."""

import contextlib
import os
import re
from datetime import datetime
from pathlib import Path
from urllib.parse import quote

from selenium.webdriver import ActionChains, Keys
from testkit.checks import expect, say, wait_until
from testkit.client import PASSWORD
from testkit.clock import Clock
from testkit.cluster import start_cluster
from testkit.compat import UTC
from testkit.legacy import local
from testkit.tool import temp_dir

from console.browser import PAGE_SECONDS, PAPER, PHONE, TRANSIENT, WIDE, Browser
from console.estate import GB, USER_PASSWORD, Estate
from console.first_day import check_first_day
from console.month import check_month

SCREENS = ["", "licenses", "pools", "usage", "seats", "sources", "journal", "cluster", "people", "settings"]
SCREENS += ["statement?period=this-month&cost=1200", "renewals?period=this-month&within=400"]
ODD_NAMES = ["<script>alert(1)<", "\"'><img src=x onerror=alert(1)>", "=1+1", "\u202eשלום عالم", "W" * 100]


class Day:
    def __init__(self, estate: Estate, browser: Browser, screenshots: Path | None) -> None:
        self.estate, self.browser, self.screenshots = estate, browser, screenshots
        self.axe = Path(os.environ["QM_AXE"]).read_text(encoding="utf-8")
        self.faults: list[str] = []

    def open(self, page: str) -> None:
        self.browser.driver.get(f"{self.estate.nodes[0].api}/ui/{page}")

    def inspect(self, name: str) -> None:
        """Checks the page that is open in each look."""
        self.faults += self.browser.inspect(name, self.axe, self.screenshots)

    def sign_in(self) -> None:
        self.browser.fill({"User name": "admin", "Password": PASSWORD})
        self.browser.press("Sign in")

    def send(self, values: dict[str, str], *buttons: str) -> None:
        self.browser.fill(values)
        for button in buttons:
            self.browser.press(button)
        self.browser.sees("Done: ")

    def begin(self) -> None:
        """signs in at a new cluster"""
        self.browser.driver.get(self.estate.nodes[0].api)
        self.browser.fill({"User name": "admin", "Password": "not the password"})
        self.browser.press("Sign in")
        self.browser.sees("Invalid user name or password")
        self.inspect("sign-in")
        self.sign_in()
        self.browser.sees("First steps", "Accepts writes", "No valid license", "No backup")
        self.inspect("new")
        (cookie,) = self.browser.driver.get_cookies()
        assert (cookie["name"], cookie["secure"], cookie["httpOnly"]) == ("__Host-qm", True, True), cookie
        self.estate.live()
        wait_until(
            "the page says that its session has ended",
            lambda: "Your session has ended" in self.browser.text(),
            PAGE_SECONDS,
            ignore=TRANSIENT,
        )
        self.browser.press("Reload")
        self.sign_in()
        self.browser.sees("Needs attention", "over its quota", "1 waiting", "Acme volume")

    def look_around(self) -> None:
        """looks at every screen"""
        for page in [*SCREENS, "pool?name=batch", "slave?name=web-1", "seat-type?name=review", "user?name=admin"]:
            self.open(page)
            self.inspect(page.partition("?")[0] or "today")
        self.open("")
        headline = self.browser.find('//*[@class="tiles"]//*[@class="amount"]')
        height = "arguments[0].firstChild.data = '704.2 GB of 2100 GB '; return arguments[0].offsetHeight"
        assert self.browser.driver.execute_script(height, headline) < 40, "a long headline has one line"
        self.open("cluster")
        disk = self.browser.find('//td[@data-label="Disk"]').text
        assert re.search(r" of \d{1,4}(\.\d)? [MGTP]B", disk), disk

    def read_the_manual(self) -> None:
        """follows each screen's link to the manual and an old alert's link, and searches"""
        for page in SCREENS:
            self.open(page)
            self.browser.press("Read more in the manual")
            self.browser.sees("Quartermaster manual")
            assert self.browser.driver.execute_script("return !location.hash || !!document.querySelector(':target')"), page
        self.browser.press("Quartermaster manual")
        self.inspect("manual")
        assert self.browser.find('//td[@data-label="part"]').text == "warp"
        self.open("manual/guides/license-apis.md")
        command = self.browser.find('//span[@class="command"][contains(., "@splunk.body")][contains(., "curl")]').text
        assert command.startswith("curl ") and command.count("\n") == 1, command

        self.browser.find('//input[@name="q"]').send_keys("replace a node")
        self.browser.press("Search")
        self.browser.sees("› Replace a node")
        self.inspect("manual-search")
        self.browser.press("Console")

    def use_a_phone(self) -> None:
        """opens the menu on a phone, and picks a period"""
        self.open("seat-type?name=review")
        self.browser.look(PHONE, "light")
        assert self.browser.find("//header").size["height"] < 60, "the header has one row"
        assert not self.browser.find("//nav").is_displayed()
        self.browser.find('//button[.="Menu"]').click()
        self.browser.sees("Renewals", "Look back", "Sign out")
        edges = "return [...document.querySelectorAll('nav li')].map(tab => tab.getBoundingClientRect().right)"
        assert max(self.browser.driver.execute_script(edges)) <= PHONE
        ActionChains(self.browser.driver).send_keys(Keys.ESCAPE).perform()
        assert not self.browser.find("//nav").is_displayed()
        self.browser.press("365 days")
        assert self.browser.find('//*[@aria-current="true"]').text == "365 days"
        self.browser.look(WIDE, "light")

    def print_statement(self) -> None:
        """splits a cost, and prints the statement and a chart from the dark theme"""
        self.open("statement")
        self.browser.find('//summary[starts-with(., "Period")]').click()
        self.inspect("statement-period")
        self.browser.press("30 days")
        self.browser.find('//summary[.="Cost and payers"]').click()
        self.browser.fill({"Total cost": "1200"})
        self.inspect("statement-cost")
        self.browser.press("Show")
        self.browser.sees("Period: 30 days")
        self.browser.look(PAPER, "dark", media="print")
        self.browser.sees("Who used how much", "Total cost", "1,200.00", "Volume by pool", "node n1")
        controls = ["Menu", "attention", "Sign out", "Renewals", "CSV", "Period:", "Cost and payers", "Read more"]
        assert not any(control in self.browser.text() for control in controls), self.browser.text()
        assert self.browser.find("//main//td").value_of_css_property("display") == "table-cell"
        assert self.browser.find("//body").value_of_css_property("background-color") == "rgba(255, 255, 255, 1)"
        self.faults += [f"printed statement: {fault}" for fault in self.browser.faults(self.axe)]
        if self.screenshots:
            self.browser.print_to(self.screenshots / "statement.pdf")

        self.open("usage")
        assert self.browser.find("//figcaption//i").value_of_css_property("print-color-adjust") == "exact"
        self.browser.look(WIDE, "light")

    def use_menus(self) -> None:
        """closes menus with Escape and with a click, and follows actions"""
        self.open("pool?name=web")
        for label in ("attention", "Look back", "More"):
            summary = self.browser.find(f'//summary[contains(., "{label}")]')
            menu = self.browser.find(f'//summary[contains(., "{label}")]/..')
            summary.click()
            assert menu.get_property("open"), label
            ActionChains(self.browser.driver).send_keys(Keys.TAB, Keys.ESCAPE).perform()
            assert not menu.get_property("open") and self.browser.driver.switch_to.active_element == summary, label
            summary.click()
            self.browser.find("//h1").click()
            assert not menu.get_property("open"), label
        self.browser.find('//summary[.="More"]').click()
        self.browser.press("Edit gate")
        self.send({"Close at": "95%"}, "Save")
        self.open("journal?journal.object=web")
        self.browser.sees("web: closing threshold from 98% to 95%", "web: quota from 200 GB to 140 GB")
        self.open("")
        self.browser.press("Raise quota", row="Pool batch")
        self.browser.sees("Edit pool: batch", "450 GB unallocated")

    def read_previews(self) -> None:
        """finds the button of each preview without scrolling, and the replay's labels on a phone"""
        volume = self.estate.api().get("licenses?search=volume")["items"][0]["id"]
        key = self.estate.api().get("keys")["items"][0]["id"]
        previews: dict[str, dict[str, str]] = {
            f"remove-license?name={volume}": {},
            f"revoke-license?name={volume}": {},
            f"accept-expiry?name={volume}": {},
            f"distrust-key?name={key}": {},
            "activate-group?name=Free": {},
            "delete-pool?name=batch": {},
            "delete-user?name=reviewer-1": {},
            "edit-settings": {"Time zone": "Asia/Tokyo"},
            "edit-pool?name=batch": {"Quota": "70GB"},
        }
        for form, typed in previews.items():
            self.open(f"do/{form}")
            if typed:
                self.browser.fill(typed)
                self.browser.press("Preview")
            self.browser.sees("Nothing is saved until you confirm")
            self.browser.sees_without_scrolling("//main//button")
        self.inspect("raise-quota")

        self.browser.look(PHONE, "light")
        for label in ("Was", "Would be"):
            cell = self.browser.find(f'//td[@data-label="{label}"]')
            shown = self.browser.driver.execute_script("return getComputedStyle(arguments[0], '::before').content", cell)
            assert label in shown, shown
        self.browser.look(WIDE, "light")

    def install(self) -> None:
        """installs a license from a file that Notepad has saved"""
        file = self.estate.sign({"label": "Acme renewal", "quota": "300GB"})
        file.write_text(file.read_text(encoding="utf-8"), encoding="utf-16", newline="\r\n")
        self.open("licenses")
        self.browser.press("Install")
        self.browser.fill({"License file": str(file)})
        self.browser.press("Preview")
        self.browser.sees("Acme renewal", "500 GB", "800 GB")
        self.inspect("install")
        self.browser.sees_without_scrolling("//main//button")
        assert self.estate.api().get("stacks/enterprise")["quota_bytes"] == 500 * GB
        self.send({"Reason": "order 4711"}, "Install license")
        assert self.estate.nodes[2].connect().get("stacks/enterprise")["quota_bytes"] == 800 * GB
        self.browser.press("See the record")
        self.browser.sees("order 4711")

    def edit_pool(self) -> None:
        """edits a pool while the session ends, and looks back"""
        self.open("pool?name=web")
        before = self.estate.api().get("cluster")["time"]
        self.browser.press("Edit")
        self.browser.fill({"Quota": "140GB"})
        self.browser.driver.delete_all_cookies()
        self.browser.press("Preview")
        self.sign_in()
        self.browser.sees("200 GB", "140 GB", "Would be")
        self.inspect("edit-pool")
        self.browser.sees_without_scrolling("//main//button")
        self.send({}, "Save")
        self.browser.sees("of 140 GB")
        self.browser.find('//summary[contains(., "Look back")]').click()
        self.browser.fill({"As of": before.removesuffix("Z")})
        self.browser.press("Go")
        self.browser.press("Pools and slaves")
        self.browser.sees("This is a historical view", "of 200 GB")
        self.inspect("past")

    def find_the_cause(self) -> None:
        """finds out who ate the quota, and moves that slave"""
        self.open("")
        self.browser.press("batch")
        self.browser.sees("Largest slaves", "Largest source types", "syslog")
        largest = self.estate.api().get("usage/top?pool=batch")["rows"][0]["name"]
        assert self.browser.find('//section[contains(., "Largest slaves")]//td').text == largest
        self.browser.press("Move slaves")
        self.browser.fill({largest: "", "To pool": "databases"})
        self.inspect("move")
        self.send({}, "Move slaves")
        assert largest in self.estate.api().get("pools/databases")["slaves"]

    def renew(self) -> None:
        """renews a license from its page"""
        old = self.estate.api().get("licenses?search=volume")["items"][0]
        file = self.estate.sign({"id": old["issue"], "label": "Acme next year", "quota": "400GB", "starts": old["expires"]})
        self.open("licenses")
        self.browser.press("Acme volume")
        self.browser.press("Renew")
        self.browser.fill({"License file": str(file)})
        self.browser.press("Preview")
        self.browser.sees("800 GB", "700 GB")
        self.inspect("renew")
        self.browser.sees_without_scrolling("//main//button")
        self.send({}, "Renew license")

    def edit_at_once(self) -> None:
        """gives somebody access, and edits a pool at the same time as they do"""
        self.open("people")
        self.browser.press("New user")
        self.browser.fill({"Name": "second", "admin": ""})
        self.browser.press("Create user")
        one_time = self.browser.find('//*[@class="secret"]').text
        browser = Browser(self.estate.folder)
        with browser.driver:
            second = Day(self.estate, browser, None)
            second.open("")
            browser.fill({"User name": "second", "Password": one_time})
            browser.press("Sign in")
            browser.fill({"Password": one_time, "New password": USER_PASSWORD, "Confirm new password": USER_PASSWORD})
            browser.press("Sign in")
            for day, slave in ((self, "web-4"), (second, "web-5")):
                day.open("do/edit-pool?name=web")
                day.browser.field("Slaves").send_keys(f"\n{slave}")
                day.browser.press("Preview")
                day.browser.sees("added", slave)
            second.send({}, "Save")
        self.browser.press("Save")
        self.browser.sees("second changed this while you were editing", "web-5")
        self.inspect("meanwhile")
        self.send({}, "Save")
        assert self.estate.api().get("pools/web")["slaves"] == [f"web-{number}" for number in range(1, 6)]

    def go_back(self) -> None:
        """goes back from a preview, clicks twice on Delete, and saves a spreadsheet"""
        self.estate.api().post("pools", {"name": "spare", "stack": "enterprise", "quota": 1})
        self.open("do/edit-pool?name=spare")
        self.browser.fill({"Description": "typed with care"})
        self.browser.press("Preview")
        self.browser.leave(self.browser.driver.back)
        assert self.browser.field("Description").get_property("value") == "typed with care"
        self.open("do/delete-pool?name=spare")
        self.browser.fill({"Type": "spare"})
        self.browser.leave(ActionChains(self.browser.driver).double_click(self.browser.find("//main//button")).perform)
        self.browser.sees("Done: ")
        self.open("usage?by=slave")
        self.browser.find('//a[normalize-space()="CSV"]').click()
        assert "web-1" in self.downloaded("csv").read_text(encoding="utf-8")

    def watch(self) -> None:
        """finds a pool by keyboard, and watches usage arrive"""
        # The search appears with the tenth slave.
        self.estate.api().post("usage", {"slave": "idle", "sequence": 1, "rows": []})
        self.open("pools")
        self.browser.leave(ActionChains(self.browser.driver).send_keys("/", "AUTO_GENERATED_POOL_E", Keys.ENTER).perform)
        self.browser.sees("0 GB of 450 GB")
        assert "of 140 GB" not in self.browser.text()
        ActionChains(self.browser.driver).send_keys(Keys.TAB, Keys.ENTER, Keys.TAB).perform()
        self.estate.api().post("usage", self.estate.report("newcomer", 7 * GB))
        wait_until("the report shows", lambda: "\n7 GB of 450 GB" in self.browser.text(), PAGE_SECONDS, ignore=TRANSIENT)
        assert self.browser.driver.switch_to.active_element.text == "New pool"

        ActionChains(self.browser.driver).send_keys("/").perform()
        self.estate.api().post("usage", self.estate.report("newcomer", GB))
        wait_until("updates continue", lambda: "\n8 GB of 450 GB" in self.browser.text(), PAGE_SECONDS, ignore=TRANSIENT)
        ActionChains(self.browser.driver).send_keys("x").perform()
        wait_until("typing holds them", lambda: "Updates on hold" in self.browser.text(), PAGE_SECONDS, ignore=TRANSIENT)

    def release(self) -> None:
        """asks why a seat was refused, and releases one"""
        self.open("seats")
        self.browser.press("Why?", row="reviewer-5")
        self.browser.sees("reviewer-1", "reviewer-3", "It would have succeeded")
        self.inspect("why")
        self.open("seats")
        self.browser.press("Release", row="reviewer-2")
        self.browser.fill({"Type": "reviewer-1"})
        self.browser.press("Release seat")
        self.browser.sees("nothing was changed")
        self.inspect("release")
        self.send({"Type": "reviewer-2"}, "Release seat")
        users = [seat["user"] for seat in self.estate.api().get("sessions")["items"]]
        assert sorted(users) == ["reviewer-1", "reviewer-3", "reviewer-4"], users

    def unlock(self) -> None:
        """unlocks a user, without script"""
        for _ in range(5):
            with contextlib.suppress(local.Refused):
                self.estate.api().post("login", {"username": "reviewer-1", "password": "not the password"})
        browser = Browser(self.estate.folder, script=False)
        with browser.driver:
            plain = Day(self.estate, browser, None)
            plain.open("people")
            plain.sign_in()
            assert "Pause updates" not in browser.text()
            browser.press("Unlock", row="Locked out")
            plain.send({}, "Unlock user")
        assert self.estate.api().post("login", {"username": "reviewer-1", "password": USER_PASSWORD})["token"]

    def create_tokens(self) -> None:
        """creates a restricted token, and with the password an unrestricted one"""
        self.open("do/create-token")
        self.browser.fill({"Label": "nightly job"})
        self.browser.press("Create token")
        self.browser.sees("Your new token")
        self.open("do/create-token")
        self.browser.fill({"Label": "nightly rotation", "Valid for": "1d", "Unrestricted": ""})
        self.browser.press("Create token")
        self.browser.sees("requires your password")
        self.inspect("create-token")
        self.browser.fill({"Your password": PASSWORD})
        self.browser.press("Create token")
        self.browser.sees("Your new token")
        tokens = self.estate.api().get("tokens?search=nightly")["items"]
        assert [token["restricted"] for token in tokens] == [True, False], tokens

    def download(self) -> None:
        """downloads files that the command line verifies"""
        for action, ending, command in (
            ("back-up", "backup", "backup verify"),
            ("true-up", "tar", "report verify"),
            ("signed-position", "position", "journal verify --checkpoint"),
        ):
            self.open(f"do/{action}")
            self.browser.find("//main//button").click()
            self.estate.cluster.command(*command.split(), self.downloaded(ending))

    def downloaded(self, ending: str) -> Path:
        wait_until(
            f"the {ending} is saved",
            lambda: any(file.stat().st_size for file in self.estate.folder.glob(f"*.{ending}")),
            PAGE_SECONDS,
            ignore=TRANSIENT,
        )
        return next(self.estate.folder.glob(f"*.{ending}"))

    def odd_names(self) -> None:
        """meets odd names, and a form from another site"""
        for name in ODD_NAMES:
            pool = {"name": name, "stack": "enterprise", "quota": 1, "slaves": [name], "description": "W" * 1000}
            self.estate.api().post("pools", pool)
            self.estate.api().post("usage", self.estate.report(name, 40 * GB, name))
        for page in ("", "pools", "usage?by=sourcetype", "journal", f"pool?name={quote(ODD_NAMES[0])}"):
            self.open(page)
            self.browser.sees(ODD_NAMES[0])
            self.inspect(f"odd-{page.partition('?')[0] or 'today'}")
        target = f"{self.estate.nodes[0].api}/ui/do/delete-pool?name=web"
        form = f'<form method="post" action="{target}"><input name="_confirmed" value="web"><button>Win</button></form>'
        # another port of the same host gets the cookie sent along
        self.browser.driver.get(f"{self.estate.nodes[1].api}/livez")
        self.browser.driver.execute_script("document.body.innerHTML = arguments[0]", form)
        self.browser.press("Win")
        self.browser.sees("did not come from the console")
        assert self.estate.api().get("pools/web")["name"] == "web"

    def see_consequences(self) -> None:
        """is told what a change ends, chooses nobody, and uploads the wrong file"""
        self.open("do/edit-user?name=reviewer-3")
        self.browser.fill({"Disabled": ""})
        self.browser.press("Save")
        self.browser.sees("This change ends 1 seat")
        self.inspect("disable-user")
        self.open("do/set-password?name=reviewer-3")
        self.browser.sees("This change ends 1 seat")
        self.inspect("set-password")

        self.open("do/limit-seats?name=review")
        self.send({"Allowed": "nobody"}, "Set limits", "Set limits")
        self.browser.sees("nobody")
        self.inspect("nobody")
        self.open("do/limit-seats?name=review")
        self.send({"Allowed": "everybody"}, "Set limits", "Set limits")

        for name, content in (("order.pdf", b"%PDF-1.7 \xff\xfe"), ("large.lic", b"x" * (3 << 20))):
            (self.estate.folder / name).write_bytes(content)
            self.open("do/install-license")
            self.browser.fill({"License file": str(self.estate.folder / name)})
            self.browser.press("Preview")
            self.browser.sees("License file", name if name.endswith("pdf") else "at a time")
        self.inspect("refused-file")

        self.open("manual/search?q=%22finalize.%22")
        self.browser.sees("contain all of these words")

    def keep_the_row(self) -> None:
        """keeps the focus on a job's button while the rows move"""
        self.open("seats")
        button = self.browser.find('//tr[contains(., "reviewer-3")]//a[.="Release"]')
        address = button.get_attribute("href")
        self.browser.driver.execute_script("arguments[0].focus()", button)
        first = self.estate.api().get("sessions")["items"][0]
        self.estate.api().post(f"sessions/{first['seat']}/release", {})
        wait_until("the row is gone", lambda: first["client"] not in self.browser.text(), PAGE_SECONDS, ignore=TRANSIENT)
        assert self.browser.driver.switch_to.active_element.get_attribute("href") == address

    def visit_as_others(self) -> None:
        """follows every link as a pool's owner, and reserves seats as an operator"""
        api = self.estate.api()
        api.call("PATCH", "slaves/web-1", {"label": "front"})
        for name, roles in (("olga", []), ("otto", ["operator"])):
            api.post("users", {"name": name, "password": USER_PASSWORD, "roles": roles})
        api.call("PUT", "user-groups/web-team", {"roles": [], "members": ["olga"]})
        api.call("PATCH", "pools/web", {"owner": "web-team"})

        browser = Browser(self.estate.folder)
        with browser.driver:
            other = Day(self.estate, browser, self.screenshots)
            other.open("pool?name=web")
            browser.fill({"User name": "olga", "Password": USER_PASSWORD})
            browser.press("Sign in")
            browser.sees("front")
            assert "Look back" not in browser.text()
            other.inspect("owner")
            links = "return [...document.querySelectorAll('main a, nav a')].map(a => a.href)"
            for address in set(browser.driver.execute_script(links)):
                status = browser.driver.execute_script("return fetch(arguments[0]).then(answer => answer.status)", address)
                assert status == 200, address

            browser.press("Sign out")
            other.open("do/reserve-seats?name=review")
            browser.fill({"User name": "otto", "Password": USER_PASSWORD})
            browser.press("Sign in")
            browser.fill({"For": "group:labb", "Seats": "1"})
            browser.press("Reserve seats")
            browser.sees("User group labb does not exist")
            other.inspect("unknown-group")
        self.faults += other.faults

    def switch_nodes(self) -> None:
        """loses the node of a form, and goes on under another host name"""
        browser = Browser(self.estate.folder)
        with browser.driver:
            other = Day(self.estate, browser, self.screenshots)
            browser.driver.get(f"{self.estate.nodes[2].api.replace('127.0.0.1', 'n3.example')}/ui/do/edit-pool?name=web")
            other.sign_in()
            self.estate.nodes[2].kill()
            wait_until("the banner shows", lambda: "is not responding" in browser.text(), PAGE_SECONDS, ignore=TRANSIENT)
            assert "Accepts writes" not in browser.text()
            other.inspect("dead-node")
            browser.press("Go to n1")
            browser.sees("for one host name only")
            other.inspect("switched")
            other.sign_in()
            browser.sees("Edit pool: web")
        self.faults += other.faults
        self.estate.cluster.start_all()

    def lose_leader(self) -> None:
        """loses the leader in the middle of a form"""
        self.open("do/hand-over?name=2")
        self.send({}, "Make leader")
        self.open("do/create-pool")
        self.browser.fill({"Name": "failover", "Quota": "1GB"})
        self.estate.nodes[1].kill()
        self.send({}, "Create pool")
        assert len(self.estate.api().get("journal?object=failover")["records"]) == 1
        self.open("")
        wait_until(
            "the next step shows",
            lambda: "Start the node or repair its network" in self.browser.text(),
            PAGE_SECONDS,
            ignore=TRANSIENT,
        )

    def lose_majority(self) -> None:
        """loses the majority, signs in all the same, and goes on when it is back"""
        self.open("do/create-pool")
        self.browser.fill({"Name": "patient", "Quota": "1GB"})
        self.estate.nodes[2].kill()
        wait_until(
            "the majority is lost",
            lambda: "quorum_lost_ms" in self.estate.api().get("cluster?consistency=stale"),
            PAGE_SECONDS,
            ignore=TRANSIENT,
        )
        self.browser.press("Create pool")
        self.browser.sees("not possible until")
        form = self.browser.driver.current_window_handle
        self.browser.driver.switch_to.new_window("tab")
        self.browser.look(WIDE, "light")
        self.open("")
        self.browser.press("Sign out")
        self.browser.press("Sign in")
        self.sign_in()
        for page in SCREENS:
            self.open(page)
            self.browser.sees("The console is read-only", "Read-only")
            assert "Request failed" not in self.browser.text(), page
        self.open("do/create-pool")
        assert not self.browser.find("//main//button").is_enabled()
        self.open("cluster")
        self.browser.sees("1 of 3", "What to do")
        self.inspect("no-majority")
        assert "docs/" not in self.browser.text()
        self.browser.press("the manual")
        self.browser.sees("Quartermaster manual", "Rescue a cluster")
        self.browser.driver.close()
        self.browser.driver.switch_to.window(form)
        self.estate.cluster.start_all()
        self.estate.cluster.command("journal", "verify")
        self.browser.press("Create pool")
        self.sign_in()
        self.send({}, "Create pool")
        self.browser.sees("patient")

    def replace_node(self) -> None:
        """removes a node, and promotes the one that takes its place"""
        self.open("cluster")
        self.browser.press("Remove", row="n3")
        self.send({"Type": "n3"}, "Remove node")
        self.estate.nodes[2].kill()
        self.estate.cluster.add_learner()
        wait_until("the learner shows", lambda: "Learner" in self.browser.text(), PAGE_SECONDS, ignore=TRANSIENT)
        self.browser.press("Promote", row="n4")
        self.send({}, "Promote node")
        wait_until("it votes", lambda: "3 of 3" in self.browser.text(), PAGE_SECONDS, ignore=TRANSIENT)

    def end(self) -> None:
        """signs out"""
        (cookie,) = self.browser.driver.get_cookies()
        self.browser.press("Sign out")
        self.browser.sees("User name")
        assert not self.browser.driver.get_cookies()
        assert self.estate.api().raw("GET", "/api/v1/whoami", None, {"Authorization": f"Bearer {cookie['value']}"})[0] == 401


STEPS = [Day.begin, Day.look_around, Day.install, Day.read_previews, Day.edit_pool, Day.watch, Day.release, Day.unlock]
STEPS += [Day.download, Day.read_the_manual, Day.use_a_phone, Day.print_statement, Day.use_menus]
STEPS += [Day.find_the_cause, Day.renew, Day.edit_at_once, Day.go_back, Day.create_tokens]
STEPS += [Day.keep_the_row, Day.see_consequences, Day.visit_as_others, Day.switch_nodes]
STEPS += [Day.odd_names, Day.lose_leader, Day.lose_majority, Day.replace_node, Day.end]


def check(screenshots: Path | None) -> None:
    with temp_dir() as folder, contextlib.ExitStack() as stack:
        clock = Clock(folder / "clock", datetime.now(UTC))
        estate = Estate(stack.enter_context(start_cluster(folder, clock=clock, tls=True)))
        browser = Browser(folder)
        stack.enter_context(browser.driver)

        day = Day(estate, browser, screenshots)
        for step in STEPS:
            say(f"the operator {step.__doc__}")
            step(day)

    day.faults += check_first_day(day.axe, screenshots) + check_month(day.axe, screenshots)
    expect(not day.faults, "\n".join(["no page has a fault", *day.faults]))
    print(f"console: {len(STEPS) + 2} passed, 0 failed")
