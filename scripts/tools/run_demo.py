"""The entry point of scripts/demo. It passes the sample data to scripts/py/demo.py, which must not import from here."""

import sys

from sample import Sample
from testkit.legacy import script
from testkit.tool import clean_own_environment

if __name__ == "__main__":
    if "--once" in sys.argv:
        clean_own_environment()
    script("demo").main(Sample)
