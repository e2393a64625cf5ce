"""1,000 sources are read within their minute, although some hang. An expiry in ten days reaches people.

Debian's Prometheus and Alertmanager get the files of prometheus/, with local addresses and without waiting times.
"""

import argparse
import contextlib
import email
import email.policy
import json
import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from nodes import ROOT, Problem, ask, basic, say
from packages.load import expect
from packages.stack import run, wait_for

SOURCES, HANGING = 1_000, 100
EXPIRES_MS = int(time.time() + 10 * 86_400) * 1_000
reads: dict[int, list[float]] = {}
slack: list[str] = []


class Servers(BaseHTTPRequestHandler):
    """Elasticsearch clusters by their numbers, and Slack's webhook."""

    def do_GET(self) -> None:
        number, path = int(self.path.split("/")[1]), self.path
        if number % (SOURCES // HANGING) == 1:
            time.sleep(40)
            return
        terms = {"uid": str(number), "type": "gold", "issued_to": "Search <EU>", "max_nodes": 5}
        if "_license" in path:
            reads.setdefault(number, []).append(time.monotonic())
        expiry = {"expiry_date_in_millis": EXPIRES_MS} if number == 0 else {}
        self.respond(json.dumps({"license": terms | expiry, "nodes": {name: {"roles": ["data"]} for name in "abc"}}))

    def do_POST(self) -> None:
        slack.append(json.loads(self.rfile.read(int(self.headers["content-length"])))["attachments"][0]["text"])
        self.respond("ok")

    def respond(self, body: str) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *_: object) -> None:
        pass


def free_address() -> str:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return f"127.0.0.1:{listener.getsockname()[1]}"


@contextlib.contextmanager
def running(log: Path, command: str) -> Iterator[None]:
    with log.open("wb") as file, subprocess.Popen(command.split(), stdout=file, stderr=file, cwd=log.parent) as process:
        try:
            yield
        except Problem:
            say(f"{log.name}: {log.read_text(encoding='utf-8')[-600:]}")
            raise
        finally:
            process.terminate()


def edit(file: Path, *changes: tuple[str, str]) -> None:
    text = file.read_text(encoding="utf-8")
    for old, new in changes:
        text, count = re.subn(old, new, text)
        expect(count, f"{file.name} has {old}")
    file.write_text(text, encoding="utf-8")


def start_alerting(stack: contextlib.ExitStack, work: Path, api: str, metrics: str, webhook: str) -> None:
    smtp, for_mail, for_slack = free_address(), free_address(), free_address()
    shutil.copytree(ROOT / "prometheus", work, dirs_exist_ok=True)
    (work / "slack.url").write_text(webhook, encoding="utf-8")
    edit(work / "alerts.rules.yml", (r"for: \w+", "for: 0s"))
    edit(work / "alertmanager.slack.yml", ("/run/secrets", str(work)))
    edit(work / "alertmanager.mail.yml", ("mail.example.com:587", f"{smtp}\n        require_tls: false"), (r" +auth_.*\n", ""))
    managers = ('"alertmanager:9093"', f'"{for_mail}", "{for_slack}"')
    edit(work / "prometheus.yml", (r'"n1:8091.*8091"', f'"{metrics}"'), managers, ("https://127.0.0.1:8089", f"http://{api}"))
    manager = "debian/usr/bin/prometheus-alertmanager --cluster.listen-address="
    for name, command in {
        "smtp": f"env PYTHONPATH=python {sys.executable} -m aiosmtpd -n -l {smtp} -c aiosmtpd.handlers.Mailbox mail",
        "mail": f"{manager} --config.file=alertmanager.mail.yml --storage.path=1 --web.listen-address={for_mail}",
        "slack": f"{manager} --config.file=alertmanager.slack.yml --storage.path=2 --web.listen-address={for_slack}",
        "prometheus": f"debian/usr/bin/prometheus --config.file=prometheus.yml --storage.tsdb.path=3"
        f" --web.listen-address={free_address()}",
    }.items():
        if "alertmanager" in command:
            # Debian's build reads its default templates from a fixed place.
            (work / f"{name}.sh").write_text(f"mount --bind debian/usr/share /usr/share && exec {command}", encoding="utf-8")
            command = f"unshare --mount --map-root-user sh {name}.sh"
        stack.enter_context(running(work / f"{name}.log", command))


def check_pace(began: float, api: str, login: dict[str, str]) -> None:
    healthy = SOURCES - HANGING
    wait_for("two rounds", lambda: [] if sum(len(times) > 1 for times in reads.values()) == healthy else [f"{len(reads)} read"])
    first, longest = max(times[0] for times in reads.values()) - began, max(times[1] - times[0] for times in reads.values())
    sources = ask(f"http://{api}", "GET", "/api/v1/sources?all=true", headers=login).json()["items"]
    expect(sorted(one["problem"] or "" for one in sources) == [""] * healthy + ["timeout"] * HANGING, "only those that hang fail")
    say(f"{SOURCES} sources, {HANGING} of them hanging: the others were read after {first:.1f} s, and again in {longest:.1f} s")


def check_messages(work: Path, api: str) -> None:
    def mails() -> list[str]:
        found = [email.message_from_bytes(file.read_bytes(), policy=email.policy.default) for file in work.glob("mail/new/*")]
        texts = [f"{one['subject']}\n\n{body.get_content()}" for one in found if (body := one.get_body())]
        return [text for text in texts if text.startswith("License Search <EU> of s0 expires in 10 days")]

    wait_for("the mail", lambda: [] if mails() else ["it has not come"])
    wait_for("Slack", lambda: [] if any("Search &lt;EU> of s0 expires in 10 days" in text for text in slack) else [str(slack)])
    [(path, anchor)] = re.findall(rf"http://{api}(\S+)#(\w+)", mails()[0])
    expect(f'id="{anchor}"' in ask(f"http://{api}", "GET", path).text, "the mail's link opens its section of the manual")
    say(f"this mail came, and the same in Slack:\n{mails()[0]}")


def campaign(work: Path, binary: Path) -> None:
    run("env", "-C", work, "apt-get", "download", "prometheus", "prometheus-alertmanager")
    for package in work.glob("*.deb"):
        run("dpkg-deb", "--extract", package, work / "debian")
    run(sys.executable, "-m", "pip", "install", "--quiet", "--target", work / "python", "aiosmtpd")
    ThreadingHTTPServer.request_queue_size = SOURCES
    servers, api, metrics = ThreadingHTTPServer(("127.0.0.1", 0), Servers), free_address(), free_address()
    threading.Thread(target=servers.serve_forever, daemon=True).start()
    url, log = f"http://127.0.0.1:{servers.server_port}", work / "node.log"
    with contextlib.ExitStack() as stack:
        stack.enter_context(running(log, f"{binary} serve --dev --listen {api} --metrics-listen {metrics}"))
        wait_for("the node", lambda: [] if "password" in log.read_text(encoding="utf-8") else ["it has not started"])
        [password] = re.findall(r"password (\w+)", log.read_text(encoding="utf-8"))
        (work / "password").write_text(password, encoding="utf-8")
        sources = "".join(f'[[source]]\nname = "s{n}"\nkind = "elastic"\nurl = "{url}/{n}"\n' for n in range(SOURCES))
        settings = f'state_dir = "agent"\naddr = ["http://{api}"]\nuser = "admin"\npassword_file = "password"\n{sources}'
        (work / "agent.toml").write_text(settings, encoding="utf-8")
        began = time.monotonic()
        stack.enter_context(running(work / "agent.log", f"{binary} agent --config agent.toml"))
        start_alerting(stack, work, api, metrics, url)
        check_pace(began, api, {"Authorization": basic("admin", password)})
        check_messages(work, api)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(prog="scripts/soak sources", description=__doc__)
    parser.add_argument("kind", help=argparse.SUPPRESS)
    parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="quartermaster-sources-") as folder:
        try:
            campaign(Path(folder), Path(os.environ["QUARTERMASTER_BIN"]).resolve())
        except Problem as problem:
            raise SystemExit(f"error: {problem}") from None
