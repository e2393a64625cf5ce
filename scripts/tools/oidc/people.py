"""Chromium signs in through npm's oidc-provider."""

import os
import secrets
from pathlib import Path

from console.browser import Browser
from testkit.checks import expect, say, wait_until
from testkit.client import PASSWORD
from testkit.cluster import Cluster, Member
from testkit.legacy import local
from testkit.process import Daemon

from oidc.site import Site, items


def start_provider(site: Site, cluster: Cluster[Member]) -> Daemon:
    # On another address, the provider is another site, so the browser applies its cross-site rules to cookies.
    issuer, redirect = f"http://127.0.0.2:{local.free_ports(1)[0]}", f"{cluster.members[1].api}/ui/oidc/callback"
    secret, file = f"{secrets.token_hex(16)}+:%", site.home / "client.secret"
    local.write_secret(file, secret)
    site.configure(cluster, name="corp", issuer=issuer, client_id="quartermaster", client_secret_file=file, redirect=redirect)
    expect(
        cluster.members[0].command("oidc", "check", check=False).returncode == 5,
        "the nodes start before the provider does",
        show=True,
    )
    program = Path(__file__).with_name("provider.mjs")
    provider = site.start("provider", "node", program, os.environ["QM_OIDC_PROVIDER"], issuer, redirect, secret)
    wait_until("`oidc check` passes", lambda: cluster.members[0].command("oidc", "check", check=False).returncode == 0)
    return provider


def sign_in(browser: Browser, login: str) -> None:
    """Fills in the provider's pages."""
    browser.find('//input[@name="login"]').send_keys(login)
    browser.find('//input[@name="password"]').send_keys("anything")
    browser.press("Sign-in")
    browser.press("Continue")


def begin(browser: Browser, url: str) -> None:
    browser.driver.execute_cdp_cmd("Network.clearBrowserCookies", {})
    browser.driver.get(url)


def check(site: Site) -> None:
    cluster = site.cluster()
    first, second, _ = cluster.members
    provider = start_provider(site, cluster)
    cluster.command("user-group", "put", "operators", "--role", "operator")
    cluster.command("user-group", "link", "operators", "--provider", "corp", "--group", "license-admins")
    browser = Browser(site.home)
    site.stack.enter_context(browser.driver)

    begin(browser, f"{first.api}/ui/oidc/start?provider=corp&next=/ui/pools")
    first.kill()
    sign_in(browser, "alice")
    browser.sees("alice", "Pools")
    expect(
        browser.driver.current_url == f"{second.api}/ui/pools",
        "alice starts on n1, which is killed, and finishes on n2",
        show=True,
    )
    first.start()
    browser.driver.get(f"{first.api}/ui/user?name=alice")
    browser.sees("operators")
    expect(
        len(items(cluster, "journal?kind=sign_in")) == 1, "her session works on n1, and the journal has her sign-in", show=True
    )

    for login, reason in [("bob", "not in any group"), ("admin", "belongs to another account")]:
        begin(browser, f"{first.api}/ui/")
        axe = Path(os.environ["QM_AXE"]).read_text(encoding="utf-8")
        faults = browser.faults(axe)
        browser.press("Sign in with corp")
        sign_in(browser, login)
        browser.sees("Sign-in failed", reason)
        faults += browser.faults(axe)
        expect(not faults, " ".join([f"{login} is refused, and the pages have no faults", *faults]), show=True)
    expect({user["name"] for user in items(cluster, "users")} == {"admin", "alice"}, "only alice has got an account", show=True)

    provider.kill()
    second.stop()
    second.start()
    begin(browser, f"{second.api}/ui/")
    browser.press("Sign in with corp")
    browser.sees("corp is unavailable")
    browser.press("Back to sign-in")
    browser.fill({"User": "admin", "Password": PASSWORD})
    browser.press("Sign in")
    browser.sees("Today")
    say("without the provider, a node restarts and a password works")
