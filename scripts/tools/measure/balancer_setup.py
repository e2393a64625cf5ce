"""What a site sets up around the sample configuration: HAProxy itself, its certificate, and the manual's cron jobs."""

import os
import re
from pathlib import Path

from testkit import ROOT
from testkit.checks import expect_equal
from testkit.process import run

MANUAL_PAGE = ROOT / "docs/operate/one-url.md"


def haproxy_commands() -> dict[str, list[object]]:
    """Returns the command for each available version. scripts/soak unpacks the newest one with its own libraries."""
    commands: dict[str, list[object]] = {"system": ["haproxy"]}
    if folder := os.environ.get("QM_HAPROXY"):
        loader = min(Path(folder).glob("usr/lib/*/ld-linux*"))
        commands["newest"] = [loader, "--library-path", loader.parent, Path(folder) / "usr/sbin/haproxy"]
    return commands


class CompanyCa:
    """A certificate authority that is independent of the cluster's."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.certificate = folder / "company.pem"
        self.key = folder / "company-key.pem"
        self.create(self.certificate, self.key, "-subj", "/CN=Company CA", "-addext", "keyUsage=critical,keyCertSign")

    def issue(self, host: str, days: int) -> bytes:
        """Returns a certificate followed by its key."""
        certificate = self.folder / f"{host}.pem"
        key = self.folder / f"{host}-key.pem"
        subject = ["-subj", f"/CN={host}", "-addext", f"subjectAltName=DNS:{host}", "-addext", "basicConstraints=CA:FALSE"]
        self.create(certificate, key, *subject, "-days", days, "-CA", self.certificate, "-CAkey", self.key)
        return certificate.read_bytes() + key.read_bytes()

    @staticmethod
    def create(certificate: Path, key: Path, *options: object) -> None:
        new_key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", key]
        run("openssl", "req", "-x509", *new_key, "-out", certificate, *options)


def cron_mail(ca: Path) -> str:
    """Runs the manual's cron jobs on a machine that trusts `ca`, and returns what cron would mail."""
    jobs = re.findall(r"^ +(?:[\d*/]+ ){5}(.+)$", MANUAL_PAGE.read_text(encoding="utf-8"), re.MULTILINE)
    expect_equal(len(jobs), 2, f"the cron jobs in {MANUAL_PAGE.name}")
    results = [run("sh", "-c", job, env={"CURL_CA_BUNDLE": ca}, check=False) for job in jobs]
    return "".join(result.stdout + result.stderr for result in results).strip()
