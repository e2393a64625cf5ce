"""Three nodes, Prometheus and Grafana in containers. See docs/operate/containers.md."""

import argparse
import functools
import json
import os
import shlex
import shutil
from typing import Any

from testkit import ROOT
from testkit.checks import Pending, Problem, say, wait_until
from testkit.process import host_environment, run, system
from testkit.tool import run_main, temp_dir
from testkit.web import NoResponse, request

from packages import boards, image

NODES = ("n1", "n2", "n3")
CA_FILE = ROOT / "target/stack/ca.pem"
STEP_SECONDS = 180
"""Seconds that each step of a start may take."""


@functools.cache
def compose_command() -> list[str]:
    chosen = os.environ.get("QM_COMPOSE")
    for words in [shlex.split(chosen)] if chosen else [["docker", "compose"], ["docker-compose"]]:
        if shutil.which(words[0]) and run(*words, "version", env=host_environment(), check=False).returncode == 0:
            return words
    raise Problem(f"{chosen or 'Compose'} is missing: install the package docker-compose-v2 (Ubuntu) or docker-compose")


def compose(*words: str, show: bool = False) -> str:
    return system(*compose_command(), *words, show=show)


def containers() -> dict[str, Any]:
    """What the engine says about each service's container."""
    ids = compose("ps", "--all", "--quiet").split()
    found = [(one["Config"]["Labels"], one) for one in json.loads(system("docker", "inspect", *ids))] if ids else []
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
    with temp_dir() as folder:
        system("docker", "cp", f"{container['Id']}:/setup/{name}", folder / "file")
        return (folder / "file").read_text(encoding="utf-8")


def unwell(found: dict[str, Any]) -> list[str]:
    states = dict.fromkeys(NODES, "missing") | {name: state(one) for name, one in found.items() if name != "demo"}
    return [f"{name} is {word}" for name, word in states.items() if word not in ("healthy", "running")]


def wait_until_serving() -> dict[str, Any]:
    def are_healthy() -> bool | Pending:
        found = containers()
        for name, one in found.items():
            if name != "demo" and state(one) == "restarting" and one["RestartCount"] > 5:
                raise Problem(f"{name} does not start:\n{compose('logs', '--no-color', '--tail', '4', name)}")
        problems = unwell(found)
        return not problems or Pending("; ".join(problems))

    wait_until("the containers are healthy", are_healthy, STEP_SECONDS, interval=2)
    found = containers()
    if "prometheus" in found:
        query = f"quartermaster_raft_voters >= {len(NODES)} and up == 1 and time() - timestamp(up) < 10"
        address = url(found["prometheus"])
        wait_until(
            "Prometheus sees all voters",
            lambda: len(boards.query_values(address, query)) >= len(NODES),
            STEP_SECONDS,
            ignore=(Problem,),
        )
    if "grafana" in found:
        health = functools.partial(request, url(found["grafana"]), "GET", "/api/health")
        wait_until(
            "Grafana is ready", lambda: (health().json() or {}).get("database") == "ok", STEP_SECONDS, ignore=(NoResponse,)
        )
    return found


def wait_for_panels(prometheus: str, minutes: int = 0) -> None:
    def have_data() -> bool | Pending:
        empty = boards.empty_panels(prometheus, minutes)
        return not empty or Pending("; ".join(empty))

    wait_until("these panels have data", have_data, STEP_SECONDS, interval=2, ignore=(Problem,))


def build() -> None:
    say("making the package")
    folder = ROOT / "target/image"
    labels = image.build(folder)
    images = (ROOT / "Dockerfile").read_text(encoding="utf-8").partition("\n# The images.")[2].partition("\n")[2]
    prebuilt = "FROM scratch AS build\nADD node.tar /image/node/\nADD demo.tar /image/demo/\n"
    (folder / "Dockerfile").write_text(prebuilt + images, encoding="utf-8")
    for target, tag in (("node", "quartermaster:local"), ("demo", "quartermaster-demo:local")):
        system(
            "docker",
            "build",
            "--target",
            target,
            "--tag",
            tag,
            *(f"--build-arg={name}={labels[name]}" for name in labels),
            folder,
        )
        say(f"image {tag}: {int(system('docker', 'image', 'inspect', '--format', '{{.Size}}', tag)) / 1e6:.0f} MB")
    compose(
        "build",
        *(name for name in ("prometheus", "alertmanager", "grafana") if name in compose("config", "--services").split()),
    )


def up(demo: bool) -> None:
    compose("up", "--detach", *([] if demo else ["--scale", "demo=0"]), show=True)
    say("waiting for the cluster")
    found = wait_until_serving()
    if demo and "prometheus" in found:
        say("waiting for data on the dashboards")
        try:
            wait_for_panels(url(found["prometheus"]))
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
    compose("down", *(["--volumes"] if volumes else []), show=True)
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
    commands.add_parser("image", help="only build the images")
    options = parser.parse_args()
    if binary := os.environ.get("QUARTERMASTER_BIN"):
        os.environ["QUARTERMASTER_BIN"] = os.path.abspath(binary)
    # What is missing shows before a long build.
    if not shutil.which("docker"):
        raise Problem("docker is missing: install it, such as the package docker.io")
    try:
        system("docker", "version")
    except Problem as problem:
        raise Problem(
            f"{problem}\nhint: start the engine, and join the group docker; `sudo docker compose up` works, too"
        ) from None
    if options.command == "image":
        build()
    elif options.command == "up":
        compose("config", "--quiet")
        if not options.no_build:
            build()
        up(not options.no_demo)
    elif options.command == "down":
        down(options.volumes)
    else:
        status()


if __name__ == "__main__":
    run_main(main)
