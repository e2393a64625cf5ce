"""Packs the static clients that `scripts/package --client` has built into tarballs and wheels."""

import argparse
import base64
import gzip
import hashlib
import io
import json
import os
import stat
import tarfile
import zipfile
from pathlib import Path

from testkit import ROOT
from testkit.compat import parse_toml

from packages.image import Files
from packages.notices import notices, read_metadata
from packages.sbom import sbom

NAME = "quartermaster-client"
VERSION = parse_toml((ROOT / "Cargo.toml").read_text(encoding="utf-8"))["workspace"]["package"]["version"]
# The tarballs use the same names for architectures as the full packages.
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}


def tarball(top: str, files: Files) -> bytes:
    content = io.BytesIO()
    with tarfile.open(fileobj=content, mode="w", format=tarfile.GNU_FORMAT) as archive:
        for name, (data, mode) in files.items():
            entry = tarfile.TarInfo(f"{top}/{name}")
            entry.size = len(data)
            entry.mode = mode
            entry.mtime = int(os.environ["SOURCE_DATE_EPOCH"])
            archive.addfile(entry, io.BytesIO(data))
    return gzip.compress(content.getvalue(), mtime=0)


def platform_tags(machine: str) -> list[str]:
    """A static binary runs with any C library. RHEL 8's pip 9 knows only manylinux1, which is not defined for ARM."""
    oldest = ["manylinux1"] if machine == "x86_64" else []
    return [f"{platform}_{machine}" for platform in (*oldest, "manylinux2014", "musllinux_1_1")]


def record_line(name: str, data: bytes) -> str:
    digest = base64.urlsafe_b64encode(hashlib.sha256(data).digest()).rstrip(b"=").decode()
    return f"{name},sha256={digest},{len(data)}"


def text_file(*lines: str) -> tuple[bytes, int]:
    return "".join(f"{line}\n" for line in lines).encode(), 0o644


def wheel(stem: str, platforms: list[str], binary: bytes, licenses: Files) -> bytes:
    """The wheel has no Python code. pip installs the files in `scripts` next to the interpreter."""
    info = f"{stem}.dist-info"
    files = {f"{stem}.data/scripts/quartermaster": (binary, 0o755)}
    files |= {f"{info}/{name}": file for name, file in licenses.items()}
    files[f"{info}/METADATA"] = text_file(
        "Metadata-Version: 2.1",
        f"Name: {NAME}",
        f"Version: {VERSION}",
        "Summary: The command line and agent of the Quartermaster license server",
        "License: Apache-2.0",
    )
    tags = [f"Tag: py3-none-{platform}" for platform in platforms]
    files[f"{info}/WHEEL"] = text_file("Wheel-Version: 1.0", "Generator: quartermaster", "Root-Is-Purelib: false", *tags)
    return pack_wheel(info, files)


def pack_wheel(info: str, files: Files) -> bytes:
    """Adds the list of files to the directory `info`, and returns the archive."""
    files[f"{info}/RECORD"] = text_file(*(record_line(name, data) for name, (data, _) in files.items()), f"{info}/RECORD,,")

    content = io.BytesIO()
    with zipfile.ZipFile(content, "w") as archive:
        for name, (data, mode) in files.items():
            entry = zipfile.ZipInfo(name)
            entry.external_attr = (stat.S_IFREG | mode) << 16
            archive.writestr(entry, data, zipfile.ZIP_DEFLATED)
    return content.getvalue()


def packages(binary: Path, target: str, musl_license: str) -> dict[str, bytes]:
    """Returns the files for one target, by name."""
    metadata = read_metadata(ROOT / "standalone", target)
    licenses = {
        "LICENSE": ((ROOT / "LICENSE").read_bytes(), 0o644),
        "third-party-licenses": text_file(notices(metadata, {"musl (MIT)": musl_license})),
    }

    machine = target.partition("-")[0]
    top = f"{NAME}-{VERSION}-{ARCHITECTURES[machine]}"
    stem = f"{NAME.replace('-', '_')}-{VERSION}"
    platforms = platform_tags(machine)
    program = binary.read_bytes()
    return {
        f"{top}.tar.gz": tarball(top, {"quartermaster": (program, 0o755), **licenses}),
        f"{top}.cdx.json": json.dumps(sbom(binary, metadata, os.environ["QUARTERMASTER_REVISION"]), indent=1).encode(),
        f"{stem}-py3-none-{'.'.join(platforms)}.whl": wheel(stem, platforms, program, licenses),
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--builds", type=Path, required=True, help="cargo's target directory")
    parser.add_argument("--musl-license", type=Path, required=True, help="the license of the C library")
    parser.add_argument("--out", type=Path, required=True, help="the directory for the packages")
    parser.add_argument("targets", nargs="+")
    options = parser.parse_args()

    musl_license = options.musl_license.read_text(encoding="utf-8").strip()
    checksums = ""
    for target in options.targets:
        for name, data in packages(options.builds / target / "client/quartermaster", target, musl_license).items():
            (options.out / name).write_bytes(data)
            checksums += f"{hashlib.sha256(data).hexdigest()}  {name}\n"
            print(f"{len(data) / 1e6:5.1f} MB {name}")
    (options.out / "SHA256SUMS").write_text(checksums, encoding="utf-8")


if __name__ == "__main__":
    main()
