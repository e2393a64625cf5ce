"""Isolation for tests that create networks, mount file systems and start servers."""

import os
import sys

from testkit.process import Variables, run


def rerun_isolated(*arguments: object, env: Variables | None = None) -> int:
    """Runs the current tool again in new network, mount and PID namespaces, and returns its exit code. Needs root.

    The tool cannot reach this machine's network from there, and every process that it starts ends with it.
    """
    unshare = ["unshare", "--net", "--mount", "--pid", "--fork", "--mount-proc", "--kill-child"]
    # The shell remains process 1, so that orphans are reaped.
    shell = ["bash", "-c", '"$@"; exit', "bash"]
    variables = {"PYTHONPATH": os.environ["PYTHONPATH"], **(env or {})}
    tool = [sys.executable, "-B", sys.argv[0], *arguments]
    return run(*unshare, *shell, *tool, env=variables, check=False, timeout=None, show=True).returncode
