"""What can be checked of the image and of docker-compose.yml without an engine. package_check.py calls it."""

import os
import re
import tarfile
from pathlib import Path

from testkit import ROOT
from testkit.checks import expect, skip
from testkit.process import run

from packages import image


def check_compose() -> None:
    text = (ROOT / "docker-compose.yml").read_text(encoding="utf-8")

    def each(pattern: str) -> list[str]:
        found = re.findall(pattern, text)
        expect(found, f"docker-compose.yml matches {pattern}")
        return found

    for name in each(r"image: (.*)"):
        expect(re.search(r":(local|v?\d+\.\d+\.\d+)$", name), f"{name} is pinned")
    for ports in each(r"ports:(.*)"):
        expect(re.fullmatch(r' \["127\.0\.0\.1:[^"]*"\]', ports), f"{ports} is one port on loopback")
    for dockerfile in ["Dockerfile", *each(r"dockerfile: (\S+)")]:
        steps = (ROOT / dockerfile).read_text(encoding="utf-8")
        for name in re.findall(r"FROM (\S+[:/]\S+)", steps):
            expect(re.search(r":v?\d+\.\d+", name), f"{name} is pinned")
        for path in re.findall(r"COPY --chown=\S+ (\S+)", steps):
            expect((ROOT / path).is_dir(), f"{path} exists")
    nodes = each(r"--node-name (\S+)")
    expect(set(each(r"--expect (\S+)")) == {",".join(nodes)}, "the nodes expect each other")
    scraped = re.findall(r'"(\w+):8091"', (ROOT / "prometheus/prometheus.yml").read_text(encoding="utf-8"))
    expect(scraped == nodes, f"Prometheus scrapes exactly the nodes: {scraped}")


def check(tarball: Path, work: Path) -> None:
    check_compose()
    version = image.make(tarball, work)["QM_VERSION"]
    steps = (ROOT / "Dockerfile").read_text(encoding="utf-8")
    expect(f"ARG QM_VERSION={version}\n" in steps, f"QM_VERSION in the Dockerfile is {version}")
    with tarfile.open(work / "node.tar") as archive:
        writable = {entry.name for entry in archive if entry.uid != 0 or entry.mode & 0o022}
    expect(writable == {"data", "setup", "backups", "tmp"}, f"the node can only write to its volumes and /tmp: {writable}")
    if os.geteuid() != 0:
        skip("root", "starting the image's programs in a chroot needs root")
        return
    root = work / "root"
    root.mkdir()
    root.chmod(0o755)

    def inside(layer: str, command: str) -> None:
        run("tar", "--numeric-owner", "-xf", work / layer, "-C", root)
        run("chroot", f"--userspec={image.USER}:{image.USER}", root, *command.split(), stdin="a long password")

    init = "cluster init --data-dir /data --operator-dir /setup --name check --zone Asia/Kolkata --admin-password-file -"
    inside("node.tar", f"/usr/bin/quartermaster {init}")
    inside("demo.tar", "/usr/bin/bash -n /usr/bin/demo-load")
