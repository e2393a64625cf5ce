"""The entry point of scripts/demo. It passes its parts to scripts/py/demo.py, which must not import from here."""

import os
import sys
from functools import partial

from testkit.legacy import script
from testkit.tool import clean_own_environment

from demos.nodes import ReadmeBuilder
from demos.sample import Sample
from demos.tour import Tour, show_next_step

if __name__ == "__main__":
    if "--once" in sys.argv:
        clean_own_environment()
    script("demo").main(partial(Sample, builder=ReadmeBuilder), Tour)
    show_next_step(os.environ["QUARTERMASTER_BIN"])
