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
import sys
import time
from pathlib import Path

from packages.debian import unpack_packages
from testkit import ROOT
from testkit.checks import Pending, expect, say, wait_until
from testkit.cluster import Member, start_cluster
from testkit.process import Daemon
from testkit.tool import run_main, temp_dir
from testkit.web import MockServer, Request, Response, free_address, mock_server, request

EXPIRES_MS = int(time.time() + 10 * 86_400) * 1_000
# One source in this many never responds in time.
HANGING_EVERY = 10
ROUND_SECONDS = 60
# The times at which each source's license was read.
reads: dict[int, list[float]] = {}


def elasticsearch(received: Request) -> object:
    """Responds for the cluster whose number starts the path."""
    number = int(received.path.split("/")[1])
    if number % HANGING_EVERY == 1:
        time.sleep(40)
        return 503
    if "_license" in received.path:
        reads.setdefault(number, []).append(time.monotonic())

    terms = {"uid": str(number), "type": "gold", "issued_to": "Search <EU>", "max_nodes": 5}
    expiry = {"expiry_date_in_millis": EXPIRES_MS} if number == 0 else {}
    return {"license": terms | expiry, "nodes": {name: {"roles": ["data"]} for name in "abc"}}


def edit(file: Path, *changes: tuple[str, str]) -> None:
    text = file.read_text(encoding="utf-8")
    for old, new in changes:
        text, count = re.subn(old, new, text)
        expect(count, f"{file.name} has {old}")
    file.write_text(text, encoding="utf-8")


def start_alerting(stack: contextlib.ExitStack, work: Path, node: Member, webhook: str) -> None:
    unpack_packages(work / "debian", "prometheus", "prometheus-alertmanager")

    smtp, for_mail, for_slack = free_address(), free_address(), free_address()
    shutil.copytree(ROOT / "prometheus", work, dirs_exist_ok=True)
    (work / "slack.url").write_text(webhook, encoding="utf-8")
    edit(work / "alerts.rules.yml", (r"for: \w+", "for: 0s"))
    edit(work / "alertmanager.slack.yml", ("/run/secrets", str(work)))
    edit(work / "alertmanager.mail.yml", ("mail.example.com:587", f"{smtp}\n        require_tls: false"), (r" +auth_.*\n", ""))
    managers = ('"alertmanager:9093"', f'"{for_mail}", "{for_slack}"')
    edit(
        work / "prometheus.yml",
        (r'"n1:8091.*8091"', f'"127.0.0.1:{node.metrics_port}"'),
        managers,
        ("https://127.0.0.1:8089", node.api),
    )
    variables = {"PYTHONPATH": os.environ["QM_AIOSMTPD"]}
    manager = "debian/usr/bin/prometheus-alertmanager --cluster.listen-address="
    for name, command in {
        "smtp": f"{sys.executable} -m aiosmtpd -n -l {smtp} -c aiosmtpd.handlers.Mailbox mail",
        "mail": f"{manager} --config.file=alertmanager.mail.yml --storage.path=1 --web.listen-address={for_mail}",
        "slack": f"{manager} --config.file=alertmanager.slack.yml --storage.path=2 --web.listen-address={for_slack}",
        "prometheus": f"debian/usr/bin/prometheus --config.file=prometheus.yml --storage.tsdb.path=3"
        f" --web.listen-address={free_address()}",
    }.items():
        if "alertmanager" in command:
            # Debian's build reads its default templates from a fixed place.
            (work / f"{name}.sh").write_text(f"mount --bind debian/usr/share /usr/share && exec {command}", encoding="utf-8")
            command = f"unshare --mount --map-root-user sh {name}.sh"
        stack.enter_context(Daemon(*command.split(), log=work / f"{name}.log", env=variables, cwd=work))


def check_pace(began: float, node: Member, count: int) -> None:
    hanging = len(range(1, count, HANGING_EVERY))
    healthy = count - hanging

    def all_read_twice() -> bool | Pending:
        twice = sum(len(times) > 1 for times in list(reads.values()))
        return twice == healthy or Pending(f"{twice} of {healthy}")

    wait_until("every healthy source was read twice", all_read_twice, 3 * ROUND_SECONDS)
    first, longest = max(times[0] for times in reads.values()) - began, max(times[1] - times[0] for times in reads.values())
    sources = node.request("GET", "sources?all=true").json()["items"]
    expect(
        sorted(one.get("problem", "") for one in sources) == [""] * healthy + ["timeout"] * hanging, "only those that hang fail"
    )
    say(f"{count} sources, {hanging} of them hanging: the others were read after {first:.1f} s, and again in {longest:.1f} s")


def check_messages(work: Path, api: str, slack: MockServer) -> None:
    def mails() -> list[str]:
        found = [email.message_from_bytes(file.read_bytes(), policy=email.policy.default) for file in work.glob("mail/new/*")]
        texts = [f"{one['subject']}\n\n{body.get_content()}" for one in found if (body := one.get_body())]
        return [text for text in texts if text.startswith("License Search <EU> on s0 expires in 10 days")]

    def is_in_slack() -> bool | Pending:
        texts = [json.loads(received.body)["attachments"][0]["text"] for received in slack.requests]
        return any("Search &lt;EU> on s0 expires in 10 days" in text for text in texts) or Pending(texts)

    wait_until("the mail has arrived", mails, 3 * ROUND_SECONDS)
    wait_until("the Slack message has arrived", is_in_slack, 3 * ROUND_SECONDS)
    [(path, anchor)] = re.findall(rf"{api}(\S+)#(\w+)", mails()[0])
    expect(f'id="{anchor}"' in request(api, "GET", path).text, "the mail's link opens its section of the manual")
    say(f"this mail came, and the same in Slack:\n{mails()[0]}")


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/soak sources", description=__doc__)
    parser.add_argument("--sources", type=int, default=1_000, help="number of sources (default: %(default)s)")
    count = parser.parse_args().sources

    with temp_dir() as work, start_cluster(work, 1) as cluster, contextlib.ExitStack() as stack:
        [node] = cluster.members
        url = stack.enter_context(mock_server(elasticsearch)).url
        slack = stack.enter_context(mock_server({"/": Response(200, "text/plain", "ok")}))
        start_alerting(stack, work, node, slack.url)

        sources = "".join(f'[[source]]\nname = "s{n}"\nkind = "elastic"\nurl = "{url}/{n}"\n' for n in range(count))
        settings = f'state_dir = "agent"\naddr = ["{node.api}"]\ntoken_file = "token"\n{sources}'
        (work / "agent.toml").write_text(settings, encoding="utf-8")
        began = time.monotonic()
        stack.enter_context(Daemon(node.binary, "agent", "--config", "agent.toml", log=work / "agent.log", cwd=work))

        check_pace(began, node, count)
        check_messages(work, node.api, slack)


if __name__ == "__main__":
    run_main(main)
