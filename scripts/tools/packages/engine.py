"""A Docker engine for one campaign. It has its own network, mounts, processes and data, and reaches no registry."""

import contextlib
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from packages import image
from packages.stack import ROOT, Problem, run, wait_for

INSIDE = "QM_ENGINE_FOLDER"


def isolate() -> Path:
    """Runs this program again in namespaces of its own; all that it starts there ends with it. Returns a folder."""
    if INSIDE in os.environ:
        return Path(os.environ[INSIDE])
    if os.geteuid() != 0:
        raise Problem("an engine needs root")
    with tempfile.TemporaryDirectory(prefix="qm-engine-") as folder:
        # What needs the network comes first.
        run("cargo", "fetch", "--locked")
        run("env", "-C", folder, "apt-get", "download", "prometheus")
        unshare = ["unshare", "--net", "--mount", "--pid", "--fork", "--mount-proc", "--kill-child"]
        # The shell stays process 1, and reaps the engine's orphans.
        again = ["bash", "-c", '"$@"; exit', "bash", sys.executable, "-B", *sys.argv]
        environment = {name: value for name, value in os.environ.items() if not name.startswith(("DOCKER_", "COMPOSE_"))}
        raise SystemExit(subprocess.run([*unshare, *again], env={**environment, INSIDE: folder}, check=False).returncode)


def stand_ins(folder: Path) -> None:
    """Debian's Prometheus under the name of the pinned image. Debian has no Grafana, so that is left out."""
    run("dpkg-deb", "--extract", next(folder.glob("prometheus_*.deb")), folder / "prometheus")
    image.write_archive(folder / "prometheus.tar", image.program(folder / "prometheus/usr/bin/prometheus"), ("prometheus",))
    [name] = re.findall(r"prom/prometheus:\S+", (ROOT / "docker-compose.yml").read_text(encoding="utf-8"))
    settings = ["--change", f"USER {image.USER}", "--change", 'ENTRYPOINT ["/usr/bin/prometheus"]']
    run("docker", "import", *settings, folder / "prometheus.tar", name)
    (folder / "override.yml").write_text("services: { grafana: { profiles: [left-out] } }\n", encoding="utf-8")
    os.environ["COMPOSE_FILE"] = f"{ROOT}/docker-compose.yml:{folder}/override.yml"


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
