"""testkit.run_soak MODULE [ARGUMENT …]: runs a soak test from scripts/py with the test kit's environment and signal handling."""

import sys

from testkit.legacy import script
from testkit.tool import clean_own_environment, run_main

if __name__ == "__main__":
    clean_own_environment()
    run_main(script(sys.argv.pop(1)).main)
