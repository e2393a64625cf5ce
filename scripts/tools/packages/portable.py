"""Runs the packages of `scripts/package` and `scripts/package --client` on old libraries, plain CPUs and without root.

Needs root on an x86-64 machine. The arm64 client needs Linux 6.7, where a namespace can have its own binfmt_misc.
"""

import argparse
import json
import os
import shutil
from pathlib import Path

from testkit import ROOT
from testkit.checks import expect, expect_equal, say, skip, wait_until
from testkit.cluster import Member, start_cluster
from testkit.process import Variables, run
from testkit.tool import run_main, temp_dir

NOBODY = 65534
JOB = ["seat", "run", "sim", "--", "sh", "-c", "echo $QUARTERMASTER_SEAT; exit 7"]
BASELINE_CPU = ["qemu-x86_64", "-cpu", "qemu64"]


def only_file(folder: Path, pattern: str) -> Path:
    files = list(folder.resolve().glob(pattern))
    expect_equal(len(files), 1, f"files named {pattern} in {folder}")
    return files[0]


def unpack(tarball: Path, folder: Path) -> Path:
    folder.mkdir(parents=True)
    run("tar", "-xzf", tarball, "-C", folder, "--strip-components=1")
    return folder


def old_glibc() -> list[object]:
    """Returns a command that runs a program with the loader and the libraries of glibc 2.28."""
    prefix = Path(os.environ["QM_GLIBC"])
    libraries = prefix / "x86_64-conda-linux-gnu/sysroot/lib64"
    return [libraries / "ld-2.28.so", "--library-path", f"{libraries}:{prefix}/lib"]


def check_node(node: Member, work: Path) -> None:
    # The loader would reject this file, so the node starts only if it does not look for libstdc++ at all.
    (work / "libstdc++.so.6").touch()
    systems: dict[str, list[object]] = {
        "on glibc 2.28": old_glibc(),
        "on a baseline CPU": [*BASELINE_CPU],
        "with an unusable libstdc++": ["env", f"LD_LIBRARY_PATH={work}"],
    }

    node.stop()
    for name, wrapper in systems.items():
        node.wrapper = wrapper
        node.start(180)
        expect_equal({node.write() for _ in range(20)}, {200}, f"statuses of writes {name}")
        expect_equal(node.stop(), 0, f"exit code {name}")
        say(f"a node starts, takes writes and stops {name}")

    run(node.binary, "journal", "verify", "--data-dir", node.data)
    node.wrapper = []
    node.start()
    expect_equal(node.request("GET", f"slaves/{node.name}").json()["used_bytes"], 20 * len(systems), "bytes of all writes")


def check_job(node: Member, login: Variables, name: str, *client: object) -> None:
    result = run(*client, *JOB, env=login, cwd=node.data.parent, check=False)
    expect(result.returncode == 7 and result.stdout.strip().isdigit(), f"the job has a seat {name}: {result}")
    expect_equal(node.request("GET", "sessions").json()["items"], [], "sessions after the job")
    say(f"the client runs a job {name}")


def check_busybox(node: Member, login: Variables, root: Path) -> None:
    """The root has only BusyBox, the client, its credentials, /proc and /dev/null."""
    shutil.copy(shutil.which("busybox") or "busybox", root / "bin")
    run("chroot", root, "/bin/busybox", "--install", "-s", "/bin")
    inside = dict(login)
    for name in ("QUARTERMASTER_CA", "QUARTERMASTER_TOKEN_FILE"):
        shutil.copy(str(login[name]), root / name)
        inside[name] = f"/{name}"

    script = """cd "$0" && mkdir -p proc dev && touch dev/null && mount -t proc proc proc && mount --bind /dev/null dev/null &&
        exec chroot . /bin/env PATH=/bin quartermaster "$@" """
    client = ["unshare", "--mount", "--pid", "--fork", "sh", "-c", script, root]
    check_job(node, inside, "in a BusyBox root", *client)

    shutil.copy(node.cluster.token_file, root / "QUARTERMASTER_TOKEN_FILE")
    for content in ("", "twelve bytes"):
        (root / "app.log").write_text(content, encoding="utf-8")
        run(*client, "agent", "--state-dir", "/state", "--watch", "/app.log", "--once", env=inside)
    slaves = json.loads(run(*client, "slave", "list", "-o", "json", env=inside).stdout)["items"]
    expect_equal([one["used_bytes"] for one in slaves if one["slave"] != node.name], [12], "the agent's bytes", show=True)

    result = run(*client, "serve", "--dev", check=False)
    expect(result.returncode == 2 and "full quartermaster package" in result.stderr, f"serve names the package: {result}")


def check_arm(node: Member, login: Variables, binary: Path) -> None:
    """`seat run` starts a copy of itself, so the kernel must know the emulator, as it does for a foreign container."""
    namespace = ["unshare", "--map-root-user", "--mount", "sh", "-c"]
    mount = "mount -t binfmt_misc none /proc/sys/fs/binfmt_misc"
    if run(*namespace, mount, check=False).returncode != 0:
        skip("binfmt", "the arm64 client needs binfmt_misc in a user namespace")
        return

    # The ELF header has the machine type at offset 18.
    rule = rf":arm64:M:18:\xb7\x00::{shutil.which('qemu-aarch64')}:"
    client = [*namespace, f'{mount} && printf %s "$0" >/proc/sys/fs/binfmt_misc/register && exec "$@"', rule, binary]
    check_job(node, login, "under qemu-aarch64", *client)

    # Depending on its version, QEMU lets `seat run` adopt the orphan, or makes it fall back to a process group.
    result = run("setsid", "--wait", *client, *JOB[:-1], "sleep 100 >/dev/null 2>&1 & echo $!", env=login)
    orphan = Path("/proc", str(int(result.stdout)), "exe")
    wait_until("the job's orphan is stopped", lambda: not orphan.exists())
    expect("warning" in result.stderr, f"an orphan is stopped with a warning: {result.stderr.strip()}", show=True)


def check_wheel(node: Member, login: Variables, wheel: Path, home: Path) -> None:
    home.mkdir()
    home.parent.chmod(0o711)
    own = {name: shutil.copy(value, home) if isinstance(value, Path) else value for name, value in login.items()}
    shutil.copy(wheel, home)
    run("chown", "-R", f"{NOBODY}:{NOBODY}", home)

    user = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]
    user += ["env", f"HOME={home}", f"PATH={home}/venv/bin:/usr/bin:/bin"]
    run(*user, "python3", "-m", "venv", "venv", cwd=home, timeout=None)
    run(*user, "pip", "install", "--no-index", wheel.name, cwd=home)
    check_job(node, own, "from an unprivileged user's virtual environment", *user, "quartermaster")

    kilobytes = int(run(*user, "quartermaster", *JOB[:-1], "grep VmPeak /proc/$PPID/status", env=own).stdout.split()[1])
    expect(kilobytes < 200_000, f"the supervisor reserves little address space: {kilobytes} kB", show=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--packages", type=Path, default=ROOT / "target/package", help="the full packages")
    parser.add_argument("--clients", type=Path, default=ROOT / "target/package-client", help="the client's packages")
    options = parser.parse_args()

    with temp_dir() as work:
        full = unpack(only_file(options.packages, "*-amd64.tar.gz"), work / "full")
        client = unpack(only_file(options.clients, "*-amd64.tar.gz"), work / "root/bin")
        arm_client = unpack(only_file(options.clients, "*-arm64.tar.gz"), work / "arm")

        with start_cluster(work, 1, binary=full / "bin/quartermaster", tls=True) as cluster:
            cluster.command("license", "issue", "--seats", "sim=1", "--quota", "1GB")
            login = cluster.add_job_user()
            node = cluster.members[0]

            check_node(node, work)
            run(*BASELINE_CPU, client / "quartermaster", "whoami", env=login)
            check_busybox(node, login, client.parent)
            check_arm(node, login, arm_client / "quartermaster")
            check_wheel(node, login, only_file(options.clients, "*x86_64.whl"), work / "home")


if __name__ == "__main__":
    run_main(main)
