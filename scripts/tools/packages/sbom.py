"""Prints a software bill of materials for a binary that was built from this checkout, in CycloneDX 1.5 format.

sbom.py BINARY >FILE
"""

import hashlib
import json
import os
import subprocess
import sys
import time
import urllib.parse
import uuid
from pathlib import Path
from typing import Any

from testkit.compat import parse_toml

from packages.notices import ROOT, dependencies, read_metadata

Json = dict[str, Any]


def reference(package: Json) -> str:
    return f"{package['name']}@{package['version']}"


def component(package: Json, kind: str, sha256: str | None) -> Json:
    made = {"type": kind, "bom-ref": reference(package), "name": package["name"], "version": package["version"]}
    # This project's crates are not published, so a package URL could name someone else's.
    if package["source"]:
        made["purl"] = f"pkg:cargo/{package['name']}@{urllib.parse.quote(package['version'])}"
    if package["license"]:
        # Older crates separate alternatives with a slash, which is not valid SPDX.
        made["licenses"] = [{"expression": " OR ".join(part.strip() for part in package["license"].split("/"))}]
    if sha256:
        made["hashes"] = [{"alg": "SHA-256", "content": sha256}]
    return made


def sbom(binary: Path, metadata: Json, revision: str) -> Json:
    graph, root = dependencies(metadata), metadata["resolve"]["root"]
    packages = {package["id"]: package for package in sorted(metadata["packages"], key=reference) if package["id"] in graph}
    locked = parse_toml((ROOT / "Cargo.lock").read_text(encoding="utf-8"))["package"]
    checksums = {reference(package): package.get("checksum") for package in locked}
    digest = hashlib.sha256(binary.read_bytes()).hexdigest()
    product = component(packages[root], "application", digest)
    product["properties"] = [{"name": "quartermaster:revision", "value": revision}]
    # Neither the serial number nor the time is random, so that the same commit and binary give the same file.
    made = time.gmtime(int(os.environ.get("SOURCE_DATE_EPOCH") or time.time()))
    return {
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "serialNumber": uuid.uuid5(uuid.NAMESPACE_OID, digest).urn,
        "version": 1,
        "metadata": {"timestamp": time.strftime("%Y-%m-%dT%H:%M:%SZ", made), "component": product},
        "components": [component(one, "library", checksums[reference(one)]) for key, one in packages.items() if key != root],
        "dependencies": [
            {"ref": reference(one), "dependsOn": sorted({reference(packages[other]) for other in graph[key]})}
            for key, one in packages.items()
        ],
    }


if __name__ == "__main__":
    program = Path(sys.argv[1]).resolve()
    about = json.loads(subprocess.check_output([program, "version", "-o", "json"]))
    print(json.dumps(sbom(program, read_metadata(), about["revision"]), indent=1))
