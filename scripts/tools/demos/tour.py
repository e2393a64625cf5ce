"""What the demo shows once it runs: a screen of things to try, or with --once, a failover through all five APIs."""

import shlex
import shutil
from contextlib import closing
from pathlib import Path
from typing import Any

from testkit import ROOT
from testkit.checks import expect, expect_equal
from testkit.legacy import local

from demos.nodes import README_PORTS, kill_leader
from demos.sample import Sample
from demos.sample_vendors import create_examples


class Tour:
    def __init__(self, sample: Sample, cluster: dict[str, Any]) -> None:
        self.sample = sample
        self.cluster = cluster
        self.nodes: list[dict[str, Any]] = cluster["nodes"]
        self.admin: dict[str, str] = cluster["admin"]
        self.examples = create_examples(sample)

    def check_failover(self) -> None:
        """Writes through each API on the leader, kills it, and reads the results from the other nodes."""
        vendors = ["splunk", "elastic", "redis", "immuta", "nuix"]
        expect_equal(list(self.licenses_in_use()), vendors, "the vendors whose licenses are in use")

        first, *others = self.nodes
        local.say(f"writing through each vendor's API on {first['name']}")
        before = self.read_all(first)
        for example in self.examples:
            example.write(first["api"], self.admin)
        written = self.read_all(first)
        for example, old, new in zip(self.examples, before, written, strict=True):
            expect(old != new, f"the write through {example.product}'s API changes {old}")

        kill_leader(self.cluster)
        survivors = [self.read_all(node) for node in others]
        columns = [
            ["API", *(example.product for example in self.examples)],
            ["WRITE", *(f"{example.method} {example.path.partition('?')[0]}" for example in self.examples)],
            ["BEFORE", *before],
            [f"ON {first['name']} (KILLED)", *written],
            *([f"ON {node['name']}", *results] for node, results in zip(others, survivors, strict=True)),
        ]
        padded = [[cell.ljust(max(map(len, column))) for cell in column] for column in columns]
        table = "\n".join("  ".join(row).rstrip() for row in zip(*padded, strict=True))
        print(f"\n{table}\n", flush=True)
        for node, results in zip(others, survivors, strict=True):
            expect_equal(results, written, f"the results on {node['name']}")
        expect(table in (ROOT / "README.md").read_text(encoding="utf-8"), "the README shows this table")

        local.wait_ready(first, local.start(first))
        local.wait_alike(self.cluster)

    def licenses_in_use(self) -> dict[str, str]:
        """Returns the use of each vendor's first limit."""
        with closing(self.sample.builder.api(self.nodes[0])) as api:
            rows = api.get("license-use")["items"]

        texts: dict[str, str] = {}
        for row in rows:
            if row["vendor"] and row["used"]:
                texts.setdefault(row["vendor"], row["text"])
        return texts

    def read_all(self, node: dict[str, Any]) -> list[str]:
        return [example.read(node["api"], self.admin) for example in self.examples]

    def show(self) -> None:
        """Writes the files that the README's example uses, and prints the things to try and the addresses."""
        folder = shlex.quote(str(self.sample.folder))
        binary = shlex.quote(self.sample.builder.binary)
        scripts = shlex.quote(str(ROOT / "scripts"))
        self.write_script("kill-leader", f"exec {scripts}/tool demos.nodes {folder}")
        self.write_script("restart", f"QUARTERMASTER_BIN={binary} exec {scripts}/cluster up --dir {folder}")
        shutil.copyfile(ROOT / "examples/sample-splunk.license", self.sample.folder / "splunk.license")

        # ./kill-leader always kills the first node.
        survivor = self.nodes[-1]["api"]
        user = self.admin["username"]
        addresses = ",".join(node["api"] for node in self.nodes)
        console = f"Console: {survivor}/ui/   user {user}   password {self.admin['password']}"
        lines = [
            "",
            console,
            "  Who used up the quota? On Today, open the pool web.",
            f"  Renew the license that expires: open it on Today, press Renew, and choose {self.sample.renewal}",
            "",
            "To follow the README, paste this into another terminal:",
            f"  cd {folder}",
            f"  {alias(self.sample.builder.binary)}",
            f"  {binary} login --user {user} --password-file admin.password \\",
            f"    --addr {addresses}",
            *self.port_notice(),
            "",
            "Then write through each vendor's API, and read the result. This also works after ./kill-leader.",
        ]
        for example in self.examples:
            lines += [f"{example.product}: {example.purpose}", *(f"  {line}" for line in example.curl(survivor, self.admin))]
        lines += [
            "",
            "To change a body, edit its .claims file and sign it again. The format elastic needs issuer/rsa.pem.",
            "  quartermaster license sign --format redis --key issuer/ed25519.pem \\",
            "    --claims redis.claims --request-body --out redis.body",
            "",
            "Licenses in use:",
            *(f"  {vendor:8} {text}" for vendor, text in self.licenses_in_use().items()),
            "",
            "Three nodes are running. The slaves live-01 to live-06 are real agents, and the rest is sample data.",
            *(f"  {node['name']}  {node['api']}   metrics {node['metrics']}/metrics" for node in self.nodes),
            f"The cluster's time zone is {self.sample.fleet.zone}, so its date may differ from yours. It is mid-afternoon there,",
            "which means that today already has usage, and does not end while you look around.",
            "",
            # The first mention has scrolled off a small terminal by now.
            console,
            "The slaves go on reporting. Ctrl-C stops everything.",
        ]
        print("\n".join(lines), flush=True)

    def write_script(self, name: str, command: str) -> None:
        script = self.sample.folder / name
        script.write_text(f"#!/bin/sh\n{command}\n", encoding="utf-8")
        script.chmod(0o700)

    def port_notice(self) -> list[str]:
        if self.nodes[0]["api"].endswith(f":{README_PORTS[0][0]}"):
            return []

        ports = ", ".join(f"{api} and {metrics}" for api, metrics in README_PORTS)
        return [f"The README's ports are not available. In place of {ports}, use those of n1 to n3 below."]


def alias(binary: str) -> str:
    return f"alias quartermaster={shlex.quote(shlex.quote(str(Path(binary).absolute())))}"


def show_next_step(binary: str) -> None:
    """Prints the alias again, because the tutorial starts in the demo's own terminal, which does not have it yet."""
    print(f"\nTo continue with docs/tutorial.md, paste this into both of its terminals:\n  {alias(binary)}")
