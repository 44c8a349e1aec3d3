"""Pytest plugin that gives each pytest-xdist worker a network namespace and a session of its own."""

from __future__ import annotations

import os
import shlex
import subprocess
import sys

import pytest


def namespace_command() -> list[str]:
    """Return the prefix that runs a command, with unchanged privileges, in a network that has only a loopback."""
    enable_loopback = ["sh", "-ec", 'ip link set lo up; exec "$@"', "worker"]
    if os.geteuid() == 0:
        return ["unshare", "--net", *enable_loopback]
    drop_capabilities = ["setpriv", "--ambient-caps=-all", "--inh-caps=-all"]
    return ["unshare", "--map-current-user", "--keep-caps", "--net", *enable_loopback, *drop_capabilities]


def pytest_xdist_setupnodes(config: pytest.Config, specs) -> None:
    trial = subprocess.run([*namespace_command(), "true"], capture_output=True, text=True, check=False)
    if trial.returncode:
        # tests/ports.py still keeps their ports apart.
        config.get_terminal_writer().line(f"The workers share this machine's loopback: {trial.stderr.strip()}")
        return
    for spec in specs:
        spec.python = shlex.join([*namespace_command(), sys.executable])


def pytest_configure(config: pytest.Config) -> None:
    """Start the worker's session.

    Linux shares the processor between sessions first. In a single session, the services of one test, which raise their
    priority, would starve all other tests.
    """
    if hasattr(config, "workerinput"):
        os.setsid()
