"""A Docker engine for one campaign. It has its own network, mounts, processes and data, and reaches no registry."""

import contextlib
import json
import os
import re
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

from testkit import ROOT
from testkit.checks import wait_until
from testkit.legacy import local
from testkit.process import Daemon, host_environment, run, system
from testkit.tool import temp_dir

from packages import image
from packages.debian import bare_debian, unpack_packages
from packages.namespaces import rerun_isolated
from packages.stack import NODES, STEP_SECONDS

INSIDE = "QM_ENGINE_FOLDER"


def isolate(fetch: Callable[[Path], None] = lambda folder: None) -> Path:
    """Restarts this tool in its own namespaces. Only the restarted tool returns, with its working directory."""
    if INSIDE in os.environ:
        return Path(os.environ[INSIDE])

    with temp_dir() as folder:
        # There is no network in the namespaces, so everything is downloaded first.
        system("cargo", "fetch", "--locked")
        unpack_packages(folder / "prometheus", "prometheus")
        unpack_packages(folder / "alertmanager", "prometheus-alertmanager")
        fetch(folder)

        # Packaging needs the caller's Rust toolchain, but the test must not reach the caller's engine.
        variables = {name: value for name, value in host_environment().items() if not name.startswith(("DOCKER_", "COMPOSE_"))}
        sys.exit(rerun_isolated(*sys.argv[1:], env={**variables, INSIDE: folder}))


def stand_ins(folder: Path) -> None:
    """Debian's Prometheus and Alertmanager under the names of the pinned images. Debian has no Grafana, so that is left out."""
    for server, package in (("prometheus", "prometheus"), ("alertmanager", "prometheus-alertmanager")):
        root = folder / server
        templates = {str(path.relative_to(root)): (path.read_bytes(), 0o644) for path in root.rglob("*.tmpl")}
        image.write_archive(folder / f"{server}.tar", image.program(root / "usr/bin" / package) | templates, (server,))
        [name] = re.findall(r"prom/\S+", (ROOT / f"packaging/{server}.Dockerfile").read_text(encoding="utf-8"))
        settings = ["--change", "USER 65534:0", "--change", f'ENTRYPOINT ["/usr/bin/{package}"]']
        system("docker", "import", *settings, folder / f"{server}.tar", name)

    # Compose 1 also lists the services of inactive profiles, so `scripts/stack` builds this one.
    empty = folder / "grafana"
    empty.mkdir()
    (empty / "Dockerfile").write_text("FROM scratch\nLABEL unused=true\n", encoding="utf-8")
    grafana = {"profiles": ["left-out"], "build": {"context": str(empty), "dockerfile": "Dockerfile"}}
    nodes = {node: {"environment": {"QUARTERMASTER_REQUEST_THREADS": str(local.request_threads(node))}} for node in NODES}
    (folder / "override.yml").write_text(json.dumps({"services": {"grafana": grafana, **nodes}}), encoding="utf-8")
    os.environ["COMPOSE_FILE"] = f"{ROOT}/docker-compose.yml:{folder}/override.yml"


def fetch_toolchain(folder: Path) -> None:
    """A bare Debian with this machine's Rust and the crates that it has fetched."""
    root, home = folder / "rust", Path(os.environ.get("CARGO_HOME") or Path.home() / ".cargo")
    bare_debian(root, "g++", "make", "python3", "libclang-dev", "ca-certificates")
    system("cp", "-a", f"{system('rustc', '--print', 'sysroot').strip()}/.", root / "usr/local")
    copy_tool = '. scripts/setup; need_cargo_auditable; cp "$(command -v cargo-auditable)" "$1"'
    system("bash", "-ec", copy_tool, "bash", root / "usr/local/bin")
    (root / "root/.cargo/registry").mkdir(parents=True)
    system("cp", "-a", home / "registry/index", home / "registry/cache", root / "root/.cargo/registry")


def toolchain_stand_in(folder: Path) -> None:
    """That, under the name of the image that the Dockerfile begins with."""
    [name] = re.findall(r"FROM (rust:\S+)", (ROOT / "Dockerfile").read_text(encoding="utf-8"))
    system("tar", "-cf", folder / "rust.tar", "-C", folder / "rust", ".")
    system("docker", "import", "--change", "ENV CARGO_NET_OFFLINE=true", folder / "rust.tar", name)


@contextlib.contextmanager
def running(folder: Path) -> Iterator[None]:
    """The engine that `docker` and Compose talk to meanwhile."""
    system("mount", "-t", "tmpfs", "tmpfs", "/run")
    system("ip", "link", "set", "lo", "up")
    socket, log = f"unix://{folder}/docker.sock", folder / "dockerd.log"
    os.environ.update(DOCKER_HOST=socket, DOCKER_CONFIG=str(folder / "client"), CARGO_NET_OFFLINE="true")
    # The name of a stopped container is asked of nobody outside.
    (folder / "daemon.json").write_text('{"dns": ["127.0.0.1"]}', encoding="utf-8")
    own = [f"--config-file={folder}/daemon.json", f"--pidfile={folder}/dockerd.pid", f"--data-root={folder}/data"]
    with Daemon("dockerd", "--host", socket, *own, log=log) as engine:

        def responds() -> bool:
            engine.expect_running()
            return run("docker", "--host", socket, "version", check=False).returncode == 0

        wait_until("dockerd responds", responds, STEP_SECONDS, interval=1)
        stand_ins(folder)
        yield
