"""image.py DIR: the images' file systems, with the package's binary and the libraries of the machine that built it.

The same input gives the same bytes, so that a second build replaces no container.
"""

import io
import json
import re
import shutil
import sys
import tarfile
import tempfile
from pathlib import Path, PurePosixPath

from testkit import ROOT
from testkit.process import run, system
from testkit.tool import run_main

USER = 65532
PUBLIC_CAS = ("usr/share/ca-certificates/mozilla/*.crt", "etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem")
"""On Debian, without the CAs that were added to this machine; and on Fedora."""

Files = dict[str, tuple[bytes, int]]
"""Content and mode by path."""


def program(path: Path) -> Files:
    """A program in /usr/bin, and the libraries that it loads."""
    listed = run("ldd", path, check=False).stdout
    files = {library: (Path("/", library).read_bytes(), 0o755) for library in re.findall(r"\s/(\S+) \(0x", listed)}
    return {**files, f"usr/bin/{path.name}": (path.read_bytes(), 0o755)}


def notices(*packages: str) -> Files:
    paths = [f"usr/share/doc/{package}/copyright" for package in packages]
    return {path: (Path("/", path).read_bytes(), 0o644) for path in paths if Path("/", path).exists()}


def package_list(*packages: str) -> Files:
    """Tells scanners which Debian packages the libraries come from, in the layout of distroless images."""
    if not shutil.which("dpkg-query"):
        return {}
    files = {"etc/os-release": (Path("/etc/os-release").read_bytes(), 0o644)}
    for package in packages:
        status = run("dpkg-query", "--status", package, check=False)
        if status.returncode == 0:
            files[f"var/lib/dpkg/status.d/{package}"] = (status.stdout.encode(), 0o644)
    return files


def write_archive(path: Path, files: Files, writable: tuple[str, ...] = ()) -> None:
    """All belongs to root, except the writable directories. Their group is 0, which OpenShift gives to every user."""
    folders = {str(folder) for name in files for folder in PurePosixPath(name).parents} - {"."}
    with tarfile.open(path, "w") as archive:
        for name in sorted({*folders, *writable, *files}):
            entry = tarfile.TarInfo(name)
            content, entry.mode = files.get(name, (b"", 0o755))
            entry.size = len(content)
            entry.type = tarfile.REGTYPE if name in files else tarfile.DIRTYPE
            if name in writable:
                entry.uid, entry.gid, entry.mode = USER, 0, 0o770
            archive.addfile(entry, io.BytesIO(content))


def node_files(package: Path) -> Files:
    authorities = b"".join(path.read_bytes() for path in sorted(path for place in PUBLIC_CAS for path in Path("/").glob(place)))
    if not authorities:
        raise SystemExit("error: the image needs the package ca-certificates: install it and run this again")
    doc = "share/doc/quartermaster"
    texts = {
        "etc/passwd": f"root:x:0:0::/:/sbin/nologin\nquartermaster:x:{USER}:{USER}::/data:/sbin/nologin\n".encode(),
        "etc/group": f"root:x:0:\nquartermaster:x:{USER}:\n".encode(),
        "etc/nsswitch.conf": b"hosts: files dns\n",
        "etc/ssl/certs/ca-certificates.crt": authorities,
        f"usr/{doc}/LICENSE": (package / "LICENSE").read_bytes(),
        f"usr/{doc}/third-party-licenses.gz": (package / doc / "third-party-licenses.gz").read_bytes(),
    }
    files = program(package / "bin/quartermaster") | notices("libc6", "libstdc++6", "ca-certificates")
    files |= package_list("libc6", "libgcc-s1", "libstdc++6", "ca-certificates")
    return files | {path: (text, 0o644) for path, text in texts.items()}


def demo_files() -> Files:
    files = notices("bash", "coreutils") | {"usr/bin/demo-load": ((ROOT / "packaging/demo-load").read_bytes(), 0o755)}
    for name in ("bash", "cat", "mv", "rm", "sleep"):
        files |= program(Path(shutil.which(name, path="/usr/bin:/bin") or name))
    return files


def make(tarball: Path, out: Path) -> dict[str, str]:
    """Writes node.tar and demo.tar, from the tarball of scripts/package. Returns the build arguments for their labels."""
    with tempfile.TemporaryDirectory() as package:
        run("tar", "-xzf", tarball, "-C", package, "--strip-components=1")
        node = node_files(Path(package))
        about = json.loads(run(Path(package, "bin/quartermaster"), "version", "-o", "json").stdout)
    out.mkdir(parents=True, exist_ok=True)
    write_archive(out / "node.tar", node, writable=("data", "setup", "backups", "tmp"))
    write_archive(out / "demo.tar", {path: file for path, file in demo_files().items() if path not in node})
    return {"QM_VERSION": about["version"], "QM_REVISION": about["revision"]}


def build(out: Path) -> dict[str, str]:
    """Makes the package first."""
    with tempfile.TemporaryDirectory() as folder:
        # The image has its own libraries, so it does not need the portable toolchain.
        system("env", "QM_FORMATS=tarball", "QM_TOOLCHAIN=host", ROOT / "scripts/package", folder, cwd=Path.cwd(), show=True)
        return make(next(Path(folder).glob("*.tar.gz")), out)


def main() -> None:
    build(Path(sys.argv[1]))
    for layer in (Path(sys.argv[1], name) for name in ("node", "demo")):
        layer.mkdir()
        run("tar", "--numeric-owner", "-xf", layer.with_suffix(".tar"), "-C", layer)


if __name__ == "__main__":
    run_main(main)
