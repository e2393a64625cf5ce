"""Three nodes, Prometheus and Grafana in containers. See docs/containers.md."""

import argparse
import functools
import http.client
import io
import json
import os
import shlex
import shutil
import subprocess
import tarfile
import time
from collections.abc import Callable
from typing import Any

from nodes import Problem, say

from packages import boards, image

ROOT = image.ROOT
NODES = ("n1", "n2", "n3")
CA_FILE = ROOT / "target/stack/ca.pem"
PATIENCE = 180
"""Seconds that each step of a start may take."""


def run(*command: object, shown: bool = False) -> bytes:
    """The output of a command that must succeed, unless it is shown."""
    words = [str(word) for word in command]
    done = subprocess.run(words, cwd=ROOT, stdin=subprocess.DEVNULL, capture_output=not shown, check=False)
    if done.returncode != 0:
        why = (done.stderr or b"").decode(errors="replace")
        raise Problem(f"{shlex.join(words)} ended with {done.returncode}\n{why}".strip())
    return done.stdout


@functools.cache
def compose_command() -> list[str]:
    chosen = os.environ.get("QM_COMPOSE")
    for words in [shlex.split(chosen)] if chosen else [["docker", "compose"], ["docker-compose"]]:
        if shutil.which(words[0]) and subprocess.run([*words, "version"], capture_output=True, check=False).returncode == 0:
            return words
    raise Problem(f"{chosen or 'Compose'} is missing: install the package docker-compose-v2 (Ubuntu) or docker-compose")


def compose(*words: str, shown: bool = False) -> bytes:
    return run(*compose_command(), *words, shown=shown)


def containers() -> dict[str, Any]:
    """What the engine says about each service's container."""
    ids = compose("ps", "--all", "--quiet").decode().split()
    found = [(one["Config"]["Labels"], one) for one in json.loads(run("docker", "inspect", *ids))] if ids else []
    return {tags["com.docker.compose.service"]: one for tags, one in found if tags["com.docker.compose.oneoff"] == "False"}


def state(container: Any) -> str:
    about = container["State"]
    return str(about.get("Health", about)["Status"] if about["Status"] == "running" else about["Status"])


def url(container: Any) -> str:
    """Where this machine reaches it; empty if nowhere."""
    for inner, published in (container["NetworkSettings"]["Ports"] or {}).items():
        if published:
            return f"{'https' if inner == '8089/tcp' else 'http'}://127.0.0.1:{published[0]['HostPort']}"
    return ""


def setup_file(container: Any, name: str) -> str:
    with tarfile.open(fileobj=io.BytesIO(run("docker", "cp", f"{container['Id']}:/setup/{name}", "-"))) as archive:
        file = archive.extractfile(archive.getmembers()[0])
        return file.read().decode() if file else ""


def wait_for(what: str, missing: Callable[[], list[str]]) -> None:
    end = time.monotonic() + PATIENCE
    while True:
        try:
            left = missing()
        except (OSError, http.client.HTTPException) as error:
            left = [str(error)]
        if not left:
            return
        if time.monotonic() > end:
            raise Problem(f"waited {PATIENCE} s for {what}: {'; '.join(left)}")
        time.sleep(2)


def unwell(found: dict[str, Any]) -> list[str]:
    states = dict.fromkeys(NODES, "missing") | {name: state(one) for name, one in found.items() if name != "demo"}
    return [f"{name} is {word}" for name, word in states.items() if word not in ("healthy", "running")]


def wait_until_serving() -> dict[str, Any]:
    def starting() -> list[str]:
        found = containers()
        for name, one in found.items():
            if name != "demo" and state(one) == "restarting" and one["RestartCount"] > 5:
                raise Problem(f"{name} does not start:\n{compose('logs', '--no-color', '--tail', '4', name).decode()}")
        return unwell(found)

    wait_for("the containers", starting)
    found = containers()
    if "prometheus" in found:
        query = f"quartermaster_raft_voters >= {len(NODES)} and up == 1 and time() - timestamp(up) < 10"
        address = url(found["prometheus"])
        wait_for("Prometheus", lambda: [] if len(boards.ask(address, query)) >= len(NODES) else ["it sees too few voters"])
    if "grafana" in found:
        health = f"{url(found['grafana'])}/api/health"
        wait_for("Grafana", lambda: [] if boards.get(health)["database"] == "ok" else ["it has no database"])
    return found


def build(pgo: bool) -> None:
    say("making the package")
    folder = ROOT / "target/image"
    labels = image.build(folder, *(["--pgo"] if pgo else []))
    images = (ROOT / "Dockerfile").read_text(encoding="utf-8").partition("\n# The images.")[2].partition("\n")[2]
    prebuilt = "FROM scratch AS build\nADD node.tar /image/node/\nADD demo.tar /image/demo/\n"
    (folder / "Dockerfile").write_text(prebuilt + images, encoding="utf-8")
    for target, tag in (("node", "quartermaster:local"), ("demo", "quartermaster-demo:local")):
        run(
            "docker",
            "build",
            "--target",
            target,
            "--tag",
            tag,
            *(f"--build-arg={name}={labels[name]}" for name in labels),
            folder,
        )
        say(f"image {tag}: {int(run('docker', 'image', 'inspect', '--format', '{{.Size}}', tag)) / 1e6:.0f} MB")
    compose(
        "build",
        *(name for name in ("prometheus", "alertmanager", "grafana") if name in compose("config", "--services").decode().split()),
    )


def up(demo: bool) -> None:
    compose("up", "--detach", *([] if demo else ["--scale", "demo=0"]), shown=True)
    say("waiting for the cluster")
    found = wait_until_serving()
    if demo and "prometheus" in found:
        say("waiting for data on the dashboards")
        try:
            wait_for("data on these panels", lambda: boards.empty_panels(url(found["prometheus"])))
        except Problem as problem:
            # The sample license may have been removed on purpose.
            say(f"{problem}; see `{shlex.join(compose_command())} logs demo`")
    status()


def status() -> None:
    found = containers()
    if not found:
        raise Problem("the stack is down: `scripts/stack up` starts it")
    print()
    for name in sorted(found, key=lambda name: (name not in NODES, name)):
        address = url(found[name])
        console = f"   console {address}/ui/" if address and name in NODES else ""
        print(f"  {name:<11} {state(found[name]):<11} {address}{console}".rstrip(), flush=True)
    node = next((name for name in NODES if name in found and state(found[name]) == "healthy"), None)
    if node:
        CA_FILE.parent.mkdir(parents=True, exist_ok=True)
        CA_FILE.write_text(setup_file(found[node], "operator/ca.pem"), encoding="utf-8")
        print(f"\n  user admin   password {setup_file(found[node], 'admin.password').strip()}   CA {CA_FILE}")
        print(f"\nTry:\n  {shlex.join(compose_command())} exec {node} quartermaster status\n", flush=True)
    if problems := unwell(found):
        raise Problem("; ".join(problems))


def down(volumes: bool) -> None:
    compose("down", *(["--volumes"] if volumes else []), shown=True)
    if volumes:
        CA_FILE.unlink(missing_ok=True)


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/stack", description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)
    start = commands.add_parser("up", help="build the images, start, wait until it serves, print addresses and password")
    start.add_argument("--no-demo", action="store_true", help="without the sample license and the load")
    start.add_argument("--no-build", action="store_true", help="use the images that are there")
    commands.add_parser("status", help="print states, addresses and password; exit code 1 unless all is healthy")
    stop = commands.add_parser("down", help="remove the containers, and keep the data")
    stop.add_argument("-v", "--volumes", action="store_true", help="delete the data, too")
    for command in (start, commands.add_parser("image", help="only build the images")):
        command.add_argument("--pgo", "--release", action="store_true", help="as for scripts/package")
    options = parser.parse_args()
    if binary := os.environ.get("QUARTERMASTER_BIN"):
        os.environ["QUARTERMASTER_BIN"] = os.path.abspath(binary)
    # What is missing shows before a long build.
    if not shutil.which("docker"):
        raise Problem("docker is missing: install it, such as the package docker.io")
    try:
        run("docker", "version")
    except Problem as problem:
        raise Problem(
            f"{problem}\nhint: start the engine, and join the group docker; `sudo docker compose up` works, too"
        ) from None
    if options.command == "image":
        build(options.pgo)
    elif options.command == "up":
        compose("config", "--quiet")
        if not options.no_build:
            build(options.pgo)
        up(not options.no_demo)
    elif options.command == "down":
        down(options.volumes)
    else:
        status()


if __name__ == "__main__":
    try:
        main()
    except Problem as problem:
        raise SystemExit(f"error: {problem}") from None
    except KeyboardInterrupt:
        raise SystemExit(130) from None
