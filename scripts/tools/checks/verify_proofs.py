"""Give the verdicts of several copies of verify_proof.py on many proofs, for tests/in_memory/proofs.

The arguments are the issuer's public key and the copies. Each line of the input is a JSON object with the arguments of
`verify`, and each line of the output is a JSON list with one result for each copy.
"""

import json
import runpy
import sys
from datetime import date
from pathlib import Path


def main() -> None:
    issuers = [Path(sys.argv[1]).read_bytes()]
    verifiers = [runpy.run_path(path)["verify"] for path in sys.argv[2:]]
    for line in sys.stdin:
        arguments = json.loads(line)
        arguments["released"] = date.fromisoformat(arguments["released"])
        print(json.dumps([verify(issuers=issuers, **arguments) for verify in verifiers]), flush=True)


if __name__ == "__main__":
    main()
