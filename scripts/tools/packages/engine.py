"""A Docker engine for one campaign. It has its own network, mounts, processes and data, and reaches no registry."""

import contextlib
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

from nodes import Problem

from packages import image
from packages.debian import bare_debian
from packages.stack import ROOT, run, wait_for

INSIDE = "QM_ENGINE_FOLDER"


def isolate(fetch: Callable[[Path], None] = lambda folder: None) -> Path:
    """Runs this program again in namespaces of its own; all that it starts there ends with it. Returns a folder."""
    if INSIDE in os.environ:
        return Path(os.environ[INSIDE])
    if os.geteuid() != 0:
        raise Problem("an engine needs root")
    with tempfile.TemporaryDirectory(prefix="qm-engine-") as folder:
        # What needs the network comes first.
        run("cargo", "fetch", "--locked")
        run("env", "-C", folder, "apt-get", "download", "prometheus", "prometheus-alertmanager")
        fetch(Path(folder))
        unshare = ["unshare", "--net", "--mount", "--pid", "--fork", "--mount-proc", "--kill-child"]
        # The shell stays process 1, and reaps the engine's orphans.
        again = ["bash", "-c", '"$@"; exit', "bash", sys.executable, "-B", *sys.argv]
        environment = {name: value for name, value in os.environ.items() if not name.startswith(("DOCKER_", "COMPOSE_"))}
        raise SystemExit(subprocess.run([*unshare, *again], env={**environment, INSIDE: folder}, check=False).returncode)


def stand_ins(folder: Path) -> None:
    """Debian's Prometheus and Alertmanager under the names of the pinned images. Debian has no Grafana, so that is left out."""
    for server, package in (("prometheus", "prometheus"), ("alertmanager", "prometheus-alertmanager")):
        root = folder / server
        run("dpkg-deb", "--extract", next(folder.glob(f"{package}_*.deb")), root)
        templates = {str(path.relative_to(root)): (path.read_bytes(), 0o644) for path in root.rglob("*.tmpl")}
        image.write_archive(folder / f"{server}.tar", image.program(root / "usr/bin" / package) | templates, (server,))
        [name] = re.findall(r"prom/\S+", (ROOT / f"packaging/{server}.Dockerfile").read_text(encoding="utf-8"))
        settings = ["--change", "USER 65534:0", "--change", f'ENTRYPOINT ["/usr/bin/{package}"]']
        run("docker", "import", *settings, folder / f"{server}.tar", name)
    (folder / "override.yml").write_text("services: { grafana: { profiles: [left-out] } }\n", encoding="utf-8")
    os.environ["COMPOSE_FILE"] = f"{ROOT}/docker-compose.yml:{folder}/override.yml"


def fetch_toolchain(folder: Path) -> None:
    """A bare Debian with this machine's Rust and the crates that it has fetched."""
    root, home = folder / "rust", Path(os.environ.get("CARGO_HOME") or Path.home() / ".cargo")
    bare_debian(root, "g++", "make", "python3", "libclang-dev", "ca-certificates")
    run("cp", "-a", f"{run('rustc', '--print', 'sysroot').decode().strip()}/.", root / "usr/local")
    copy_tool = '. scripts/setup; need_cargo_auditable; cp "$(command -v cargo-auditable)" "$1"'
    run("bash", "-ec", copy_tool, "bash", root / "usr/local/bin")
    (root / "root/.cargo/registry").mkdir(parents=True)
    run("cp", "-a", home / "registry/index", home / "registry/cache", root / "root/.cargo/registry")


def toolchain_stand_in(folder: Path) -> None:
    """That, under the name of the image that the Dockerfile begins with."""
    [name] = re.findall(r"FROM (rust:\S+)", (ROOT / "Dockerfile").read_text(encoding="utf-8"))
    run("tar", "-cf", folder / "rust.tar", "-C", folder / "rust", ".")
    run("docker", "import", "--change", "ENV CARGO_NET_OFFLINE=true", folder / "rust.tar", name)


@contextlib.contextmanager
def running(folder: Path) -> Iterator[None]:
    """The engine that `docker` and Compose talk to meanwhile."""
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    run("ip", "link", "set", "lo", "up")
    socket, log = f"unix://{folder}/docker.sock", folder / "dockerd.log"
    os.environ.update(DOCKER_HOST=socket, DOCKER_CONFIG=str(folder / "client"), CARGO_NET_OFFLINE="true")
    # The name of a stopped container is asked of nobody outside.
    (folder / "daemon.json").write_text('{"dns": ["127.0.0.1"]}', encoding="utf-8")
    own = [f"--config-file={folder}/daemon.json", f"--pidfile={folder}/dockerd.pid", f"--data-root={folder}/data"]
    with log.open("wb") as file, subprocess.Popen(["dockerd", "--host", socket, *own], stdout=file, stderr=file) as engine:

        def starting() -> list[str]:
            if engine.poll() is not None:
                raise Problem(f"dockerd has ended:\n{log.read_text(encoding='utf-8')[-2000:]}")
            return ["no answer"] if subprocess.run(["docker", "version"], capture_output=True, check=False).returncode else []

        try:
            wait_for("dockerd", starting)
            stand_ins(folder)
            yield
        finally:
            engine.terminate()
