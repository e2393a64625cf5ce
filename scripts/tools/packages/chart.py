"""Checks the Helm chart without a cluster (`check`), or refreshes its copy of the alert rules (`write`)."""

import argparse
import json
import re
import shutil
import tempfile
from pathlib import Path

from testkit import ROOT
from testkit.checks import expect, skip
from testkit.compat import parse_toml
from testkit.process import run
from testkit.tool import run_main

CHART = ROOT / "packaging/chart"
RULES = ROOT / "prometheus/alerts.rules.yml"
EXAMPLES = ROOT / "tests/chart"
RELEASES = ("0.3", "0.15")
"""The first chart and the latest. With `--reuse-values`, a site that began with the first still lacks every later value."""
JOBS = ("restore", "rescue", "verify", "reset-admin", "cert", "client")
INVALID = {
    "settings.backup_foldr=/backups": "backup_foldr",
    "settings.backup_folder=backups": "backup_folder",
    "settings.connections=many": "connections",
    "settings.connections=0": "connections",
    "settings.metrics_listen=[::]:9000": "metrics_listen",
    "settings.trusted_proxy={proxy.example}": "trusted_proxy",
    "settings.oidc[0].name=ci": "issuer",
    "storage.size=10GB": "size",
    "storage.class=fast": "class",
    "tlsServerName=https://licenses.example": "tlsServerName",
    "replicas=-1": "replicas",
    "job.run=rescue": "set replicas to 0",
    "job.run=client": "job.args",
}
"""Values that must be rejected, and a part of the message."""
RETENTION = {"10Gi": 8 << 30, "20G": 18 * 10**9 - (1 << 30), "1Gi": 1 << 28, "1.5Ti": None, "75Gi": None, "2e10": 16926258176}
"""The initial retention for each size of the claim."""


def render(chart: Path, *flags: object) -> str:
    return run("helm", "template", "example", chart, *flags).stdout


def settings(manifests: str) -> dict[str, str]:
    found = re.findall(r'name: QUARTERMASTER_(\w+), value: (".*")', manifests)
    return {name.lower(): json.loads(value) for name, value in found}


def check_files(binary: Path) -> None:
    expect(not any(path.is_symlink() for path in CHART.rglob("*")), "the chart has no links, so it can be copied")
    is_current = (CHART / RULES.name).read_bytes() == RULES.read_bytes()
    expect(is_current, "the chart's alert rules are current; run `scripts/tool packages.chart write`")
    known = set(json.loads((CHART / "values.schema.json").read_bytes())["properties"]["settings"]["properties"])
    variables = {name.lower() for name in re.findall(r"env: QUARTERMASTER_(\w+)", run(binary, "serve", "--help").stdout)}
    missing = variables - known - {"data_dir", "prepared", "machine"}
    expect(len(variables) > 20 and not missing, f"values.schema.json has every node setting: {missing}")


def check_settings(chart: Path) -> None:
    rendered = settings(render(chart, "-f", EXAMPLES / "everything.yaml"))
    expected = {"trusted_proxy": "10.0.0.0/8,fd00::/8", "drain_timeout_ms": "1000000", "drop_when_full": "false"}
    expected |= {"request_threads": "0", "listen": "[::]:8089", "peer_listen": "[::]:8090", "metrics_listen": "[::]:8091"}
    expected |= {"hold_upgrade": "true"}
    expect(expected.items() <= rendered.items(), f"the settings are rendered: {rendered}")
    for size, retention in RETENTION.items():
        found = settings(render(chart, "--set-string", f"storage.size={size}")).get("initial_retention_bytes")
        expect(found == (retention and str(retention)), f"{size} gets a retention of {retention}: {found}")
    tables = [{"text": 'a "b" \\ <ü>\n', "number": 1000000, "list": ["x"], "inner": {"a.b": True}}, {"text": ""}]
    manifests = render(chart, "--skip-schema-validation", "--set-json", f"settings.tables={json.dumps(tables)}")
    [text] = re.findall(r"quartermaster/config: \|\n(.*)", manifests)
    parsed = json.dumps(parse_toml(text), sort_keys=True)
    expect(parsed == json.dumps({"tables": tables}, sort_keys=True), f"tables are rendered as TOML: {text}")
    for value, message in INVALID.items():
        result = run("helm", "template", chart, "--set", value, check=False)
        expect(result.returncode and message in result.stderr, f"{value} is rejected: {result.stderr}")


def check_providers(chart: Path, binary: Path) -> None:
    """Renders the commented examples in values.yaml, and has the binary validate them."""
    [example] = re.findall(r"  # oidc:\n(?:  #  .*\n)+", (chart / "values.yaml").read_text(encoding="utf-8"))
    values, config = chart.with_name("oidc.yaml"), chart.with_name("oidc.toml")
    values.write_text("settings:\n" + re.sub(r"(?m)^  # ", "  ", example), encoding="utf-8")
    manifests, mounts = render(chart, "-f", values), "automountServiceAccountToken: true"
    expect(manifests.count(mounts) == render(chart).count(mounts) + 1, "the nodes get a token only if a provider needs it")
    [text] = re.findall(r"quartermaster/config: \|\n(.*)", manifests)
    expect(len(parse_toml(text)["oidc"]) == 4, f"all providers are rendered: {text}")
    # `connections` is validated after the providers. The invalid value keeps the node from starting and contacting them.
    serve = [str(binary), "serve", "--config", str(config), "--dev", "--connections", "0"]
    for settings_text, message in ((text, "must be at least 1"), (text.replace('"github"', '"gitlab"'), "same name")):
        config.write_text(settings_text, encoding="utf-8")
        result = run(*serve, check=False)
        expect(message in result.stderr, f"the binary validates the providers: {result.stderr}")


def check_templates(chart: Path) -> None:
    run("helm", "lint", "--strict", chart)
    default = render(chart)
    expect("WARNING" not in default, "every value in values.yaml is known")
    expect('unknown value "replicaCount"' in render(chart, "--set", "replicaCount=5"), "an unknown value causes a warning")
    expect("NetworkPolicy" not in default, "the NetworkPolicy is opt-in")
    expect("relabelings" not in render(chart, "--set", "serviceMonitor.enabled=true").lower(), "relabeling is opt-in")
    expect("helm.sh/hook" not in default, "nothing depends on hooks")
    for flags, strategy, has_rollout in (("replicas=0", "OnDelete", True), ("rollout.enabled=false", "RollingUpdate", False)):
        manifests = render(chart, "--set", flags)
        is_right = f"type: {strategy}\n" in manifests and ("kind: Deployment" in manifests) == has_rollout
        expect(is_right, f"{flags} selects the right kind of rollout")
    images = re.findall(r'image: "(.*)"', render(chart, "--set", "image=nodes,rollout.image=rollout"))
    expect(images == ["rollout", "nodes"], f"the rollout pod can have its own image: {images}")
    for job in JOBS:
        expect("kind: Job" in render(chart, "--set", f"replicas=0,job.run={job},job.args={{--help}}"), f"{job} is a Job")


def check_conventions(chart: Path) -> None:
    manifests = render(chart, "-f", EXAMPLES / "everything.yaml", "-n", "team", "--set", "replicas=0,job.run=restore")
    expect(manifests.count('\n  namespace: "team"\n') == manifests.count("\nkind: "), "every object has a namespace")
    expect(manifests.count("linkerd.io/inject: disabled") == 2, "the rollout pod and the Job have their annotations")
    keys = re.findall(r"topologyKey: (\S+)", manifests)
    is_added = keys == ["example.com/rack", "kubernetes.io/hostname"] and "preferredDuring" not in manifests
    expect(is_added, f"separate machines are required in addition to the user's rules: {keys}")


def check_released_values(chart: Path, release: str) -> None:
    # `helm upgrade --reuse-values` provides only the values of the installed version.
    shutil.copy(EXAMPLES / f"released-{release}.yaml", chart / "values.yaml")
    manifests = render(chart)
    expect("kind: Deployment" in manifests, f"the values of {release} get a rollout pod")
    expect(settings(manifests)["trusted_proxy"] == "10.0.0.0/8,192.168.0.0/16", f"a list can be given as in {release}")
    unknown = set(re.findall(r'unknown value "([^"]+)"', manifests)) - {"replicaCount"}
    expect(not unknown, f"every value of {release} is still known: {unknown}")


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/tool packages.chart", description=__doc__)
    parser.add_argument("action", choices=("check", "write"))
    parser.add_argument("--binary", type=Path, default=ROOT / "target/debug/quartermaster")
    options = parser.parse_args()
    if options.action == "write":
        shutil.copyfile(RULES, CHART / RULES.name)
        return
    check_files(options.binary.resolve())
    if not shutil.which("helm"):
        skip("helm", "the chart is not rendered without Helm, which `scripts/test chart` installs with micromamba")
        return

    with tempfile.TemporaryDirectory() as folder:
        chart = Path(shutil.copytree(CHART, Path(folder, "chart"), symlinks=True))
        check_settings(chart)
        check_providers(chart, options.binary.resolve())
        check_templates(chart)
        check_conventions(chart)
        for release in RELEASES:
            check_released_values(chart, release)


if __name__ == "__main__":
    run_main(main)
