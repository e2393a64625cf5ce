"""Access to the modules in scripts/py, which have no type annotations."""

import importlib
import sys
from typing import Any

from testkit import ROOT

sys.path.insert(0, str(ROOT / "scripts" / "py"))


def script(name: str) -> Any:
    return importlib.import_module(name)


local = script("local")
