"""How long the console's pages take on three nodes with many slaves and pools."""

import argparse
import statistics
import tempfile
import time

from nodes import Problem, script

scale = script("scale")

PAGES = """/ /messages /licenses /pools /pools?slaves.search=nobody&pools.search=nothing /pools?slaves.state=violating
/pool?name=auto_generated_pool_enterprise /pool?name=pool-00001 /usage /usage?by=slave /usage?by=host /seats /journal
/journal?bulk=true /journal?journal.object=nothing /cluster /people /do/create-pool /do/delete-pool?name=pool-00001""".split()
ROUNDS = 11


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/campaign pages", description=__doc__)
    parser.add_argument("--slaves", type=int, default=100_000)
    parser.add_argument("--pools", type=int, default=9_990, help="besides the automatic ones; 10,000 in all is the limit")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="quartermaster-pages-") as folder:
        cluster = scale.Scale(options, folder, options.slaves)
        try:
            cluster.up()
            cluster.make_pools()
            cluster.fill()
            cluster.quiet()
            print("median ms  slowest ms  page")
            for page in PAGES:
                times = []
                for _ in range(ROUNDS):
                    began = time.perf_counter()
                    status, _, _ = cluster.api.raw("GET", f"/ui{page}", None, {"Cookie": f"qm={cluster.api.token}"})
                    times.append(1000 * (time.perf_counter() - began))
                    if status != 200:
                        raise Problem(f"/ui{page} answers {status}")
                print(f"{statistics.median(times):9.1f}  {max(times):10.1f}  /ui{page}", flush=True)
        finally:
            cluster.down()


if __name__ == "__main__":
    main()
