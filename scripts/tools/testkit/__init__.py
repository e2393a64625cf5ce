"""The test kit of scripts/tools.

checks    `expect`, `wait_until` and `skip`
process   `run` and `Daemon`, which start programs in a clean environment
web       `request` and `mock_server`
clock     fake clocks and time zones
node      a single `quartermaster serve`
cluster   `start_cluster`
haproxy   `start_haproxy`, which accepts only the test's own backends
client    a client that collects unexpected responses instead of stopping at the first
manual    the code blocks of the manual's pages
tool      `run_main` and `temp_dir`, for a tool's entry point
legacy    access to the untyped modules in scripts/py
run_soak  the entry point of the soak tests in scripts/py
compat    what Python 3.10 lacks
"""

from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
