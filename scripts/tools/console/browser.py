"""Chromium, used as a person uses it: by labels and by the text of links and buttons."""

import base64
import os
import shutil
from collections.abc import Callable
from pathlib import Path
from typing import Any

from selenium import webdriver
from selenium.common.exceptions import WebDriverException
from selenium.webdriver.common.by import By
from selenium.webdriver.remote.webelement import WebElement
from testkit.checks import Problem, wait_until
from testkit.legacy import local
from testkit.process import environment

PAGE_SECONDS = 90
# A condition raises these if the page or the leader changes while it is evaluated.
TRANSIENT = (WebDriverException, local.Refused)
FLAGS = "headless disable-gpu disable-quic no-first-run disable-background-networking disable-component-update disable-sync"
WIDE, PAPER, PHONE = 1360, 680, 390
# The height of a desktop's window, and of the README's picture.
FIRST_SCREEN = 900
# The default comes last, so that an inspection ends with it.
LOOKS = {"phone-dark": (PHONE, "dark"), "phone-light": (PHONE, "light"), "dark": (WIDE, "dark"), "light": (WIDE, "light")}
# Finds the dates in the console's text whose first and last characters are on different lines.
BROKEN_DATES = r"""
const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT), range = new Range(), broken = [];
while (document.body.matches(".framed") && texts.nextNode()) {
  for (const date of texts.currentNode.data.matchAll(/(?<![^ (])\d{4}-\d\d-\d\d/g)) {
    range.setStart(texts.currentNode, date.index);
    range.setEnd(texts.currentNode, date.index + date[0].length);
    if (new Set([...range.getClientRects()].map(box => box.top)).size > 1) broken.push(date.input);
  }
}
return broken"""


class Browser:
    """One window. It trusts any certificate, and reaches nothing but loopback."""

    def __init__(self, downloads: Path, script: bool = True) -> None:
        program, driver = shutil.which("chromium"), shutil.which("chromedriver")
        if not program or not driver:
            raise Problem("chromium or chromedriver is missing: apt-get install chromium chromium-driver")
        options = webdriver.ChromeOptions()
        options.binary_location = program
        options.accept_insecure_certs = True
        flags = [*FLAGS.split(), "disable-dev-shm-usage", "no-proxy-server", "hide-scrollbars"]
        flags += ["host-resolver-rules=MAP *.example 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE 127.0.0.2"]
        flags += ["no-sandbox"] if os.geteuid() == 0 else []
        for flag in flags:
            options.add_argument(f"--{flag}")
        scripts = {"profile.managed_default_content_settings.javascript": 1 if script else 2}
        options.add_experimental_option("prefs", {"download.default_directory": str(downloads), **scripts})
        options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
        self.driver: Any = webdriver.Chrome(options, webdriver.ChromeService(driver, env=environment()))
        self.driver.set_script_timeout(PAGE_SECONDS)
        self.look(WIDE, "light")

    def look(self, width: int, scheme: str, media: str = "") -> None:
        metrics = {"width": width, "height": 800, "deviceScaleFactor": 1, "mobile": False}
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", metrics)
        features = [{"name": "prefers-color-scheme", "value": scheme}]
        self.driver.execute_cdp_cmd("Emulation.setEmulatedMedia", {"media": media, "features": features})

    def find(self, xpath: str) -> WebElement:
        found: list[WebElement] = self.driver.find_elements(By.XPATH, xpath)
        if not found:
            raise Problem(f"no {xpath} on {self.driver.current_url}:\n{self.text()}")
        return found[0]

    def text(self) -> str:
        return str(self.driver.execute_script("return document.body.innerText"))

    def sees(self, *texts: str) -> None:
        shown = self.text()
        if missing := [text for text in texts if text not in shown]:
            raise Problem(f"no {missing} on {self.driver.current_url}:\n{shown}")

    def sees_without_scrolling(self, *xpaths: str) -> None:
        for xpath in xpaths:
            box = self.find(xpath).rect
            if (bottom := box["y"] + box["height"]) > FIRST_SCREEN:
                raise Problem(f"{xpath} ends at {bottom} pixels on {self.driver.current_url}:\n{self.text()}")

    def field(self, label: str) -> WebElement:
        named = f'//label[starts-with(normalize-space(), "{label}")]'
        return self.find(f"//*[@id={named}/@for] | {named}/input")

    def fill(self, values: dict[str, str]) -> None:
        """Types into fields, chooses files and options, and clicks checkboxes."""
        for label, value in values.items():
            field = self.field(label)
            kind = field.get_property("type")
            if kind == "checkbox":
                field.click()
            elif kind in ("select-one", "date", "datetime-local"):  # which keys these take depends on the language
                self.driver.execute_script("arguments[0].value = arguments[1]", field, value)
            else:
                field.clear()
                field.send_keys(value)

    def leave(self, how: Callable[[], object]) -> None:
        """Does something that leads to another page, and waits for it."""
        loaded = "return document.readyState == 'complete' && performance.timeOrigin"
        before = self.driver.execute_script(loaded)
        how()
        wait_until(
            "the next page has loaded",
            lambda: self.driver.execute_script(loaded) not in (False, before),
            PAGE_SECONDS,
            ignore=TRANSIENT,
        )

    def press(self, text: str, row: str = "") -> None:
        """Follows a link or presses a button, in the row with some text if one is given."""
        within = f'//tr[contains(., "{row}")]' if row else ""
        shown = "[not(ancestor::details[not(@open)])]"
        self.leave(self.find(f'{within}//*[self::a or self::button][normalize-space()="{text}"]{shown}').click)

    def faults(self, axe: str) -> list[str]:
        """What axe finds on the page, faults of its layout, and errors of script or security policy."""
        self.driver.execute_script(f"if (!window.axe) {{ {axe}\n }}")
        found = self.driver.execute_script("return axe.run({resultTypes: ['violations']}).then(all => all.violations)")
        faults = [f"{each['id']} ({each['impact']}): {each['nodes'][0]['html'][:200]}" for each in found]
        if self.driver.execute_script("return document.documentElement.scrollWidth > innerWidth"):
            faults.append("it is wider than the window")
        faults += [f"a date breaks across lines in: {text}" for text in self.driver.execute_script(BROKEN_DATES)]
        log = self.driver.get_log("browser")
        return faults + [line["message"] for line in log if line["source"] in ("javascript", "security")]

    def inspect(self, name: str, axe: str, screenshots: Path | None) -> list[str]:
        """Returns the faults of the open page at both widths and in both themes, and optionally saves screenshots."""
        faults = []
        for look, how in LOOKS.items():
            self.look(*how)
            faults += [f"{name}, {look}: {fault}" for fault in self.faults(axe)]
            if screenshots:
                self.screenshot(screenshots / f"{name}-{look}.png")
        return faults

    def print_to(self, file: Path) -> None:
        """Prints the page as a PDF file on A4 paper, which is narrower than Letter."""
        document = self.driver.execute_cdp_cmd("Page.printToPDF", {"paperWidth": 8.27, "paperHeight": 11.69})
        file.write_bytes(base64.b64decode(document["data"]))

    def screenshot(self, file: Path, first_screen: bool = False) -> None:
        clip = {"clip": {"x": 0, "y": 0, "width": WIDE, "height": FIRST_SCREEN, "scale": 1}} if first_screen else {}
        picture = self.driver.execute_cdp_cmd("Page.captureScreenshot", {"captureBeyondViewport": True, **clip})
        file.write_bytes(base64.b64decode(picture["data"]))
