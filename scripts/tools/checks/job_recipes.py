"""Runs the recipes in examples/jobs with cocotb, Icarus Verilog and Snakemake, against a node that has one seat."""

import argparse
import os
import re
import shutil
from pathlib import Path

from testkit import ROOT
from testkit.checks import expect, expect_equal, wait_until
from testkit.cluster import Member, start_cluster
from testkit.process import Daemon, Variables
from testkit.tool import run_main, temp_dir


def run_recipe(node: Member, login: Variables, folder: Path, waiting: int, *command: str) -> str:
    """Holds the only seat until `waiting` jobs are in the queue, then lets them finish. Returns the command's output."""
    shutil.copytree(ROOT / "examples/jobs" / folder.name, folder)
    packages = os.environ[f"QM_{folder.name.upper()}"]
    env = {**login, "PYTHONPATH": packages, "PATH": f"{folder.parent}:{packages}/bin:{os.environ['PATH']}"}
    seat = node.request("POST", "sessions", {"type": "sim"}).json()["seat"]

    with Daemon(*command, log=folder.with_suffix(".log"), env=env, cwd=folder) as flow:

        def all_are_waiting() -> bool:
            flow.expect_running()
            return len(node.request("GET", "seats/sim/queue").json()["items"]) == waiting

        wait_until(f"{waiting} jobs wait for the seat", all_are_waiting)
        node.request("DELETE", f"sessions/{seat}")
        wait_until(f"{folder.name} exits", lambda: flow.process.poll() is not None)
        expect_equal(flow.process.returncode, 0, f"exit code of {folder.name}")

    expect_equal(node.request("GET", "sessions").json()["items"], [], "sessions after the run")
    return flow.log.read_text(encoding="utf-8")


def main() -> None:
    argparse.ArgumentParser(description=__doc__).parse_args()
    with temp_dir() as work, start_cluster(work, 1, tls=True) as cluster:
        cluster.command("license", "issue", "--seats", "sim=1")
        login = cluster.add_job_user()
        node = cluster.members[0]
        (work / "quartermaster").symlink_to(cluster.binary)

        output = run_recipe(node, login, work / "cocotb", 1, "make")
        expect(re.search(r"under seat \d", output) and "PASS=1" in output, "cocotb waits for a seat, and passes", show=True)

        outer = [str(cluster.binary), "seat", "run", "sim", "--wait", "30m", "--"]
        output = run_recipe(node, login, work / "outer/cocotb", 1, *outer, "make", "SIM_CMD_PREFIX=")
        expect(re.search(r"under seat \d", output) and "PASS=1" in output, "cocotb passes under an outer seat", show=True)

        run_recipe(node, login, work / "snakemake", 2, "snakemake", "--cores", "3", "--resources", "sim_seats=2")
        seats = {int(file.read_text(encoding="utf-8").split()[-1]) for file in (work / "snakemake/results").iterdir()}
        expect_equal(len(seats), 3, "sessions of Snakemake's three jobs", show=True)


if __name__ == "__main__":
    run_main(main)
