"""Runs ``cluster postgresql`` commands, also with a crash of the command after each of its steps."""

from __future__ import annotations

import subprocess
import sys

from cluster_cli.lab.lab import Node, environment

CRASHED = 99
TIMEOUT_S = 180
_CRASHING = f"""
import os, runpy
from cluster_cli.postgresql.procedure import Record

def update(*args, real=Record.update, **kwargs):
    Record.update = lambda *_, **__: os._exit({CRASHED})
    real(*args, **kwargs)

Record.update = update
runpy.run_module("cluster_cli.main", run_name="__main__")
"""


def run(node: Node, *words: str, status: int = 0) -> str:
    """Run a command, check its exit code, and return its output."""
    done = node.cluster("postgresql", *words, timeout_s=TIMEOUT_S)
    assert status == done.returncode, f"{done.stdout}{done.stderr}\n{node.tail()}"
    return done.stdout + done.stderr


def run_one_step(node: Node, *words: str) -> bool:
    """Let a command record one step, and crash it before it records the next. Return whether it has crashed."""
    argv, variables = (
        [sys.executable, "-c", _CRASHING, "postgresql", *words],
        environment(CLUSSVC_SOCKET=str(node.socket)),
    )
    done = subprocess.run(argv, capture_output=True, text=True, timeout=TIMEOUT_S, env=variables)
    assert done.returncode in (0, CRASHED), f"{done.stdout}{done.stderr}\n{node.tail()}"
    return done.returncode == CRASHED


def run_with_crashes(node: Node, *words: str) -> int:
    """Repeat a crashing command until it ends, so that its steps run twice. Return the number of crashes."""
    return next(count for count in range(20) if not run_one_step(node, *words))


def shell(node: Node, script: str) -> str:
    """Run a shell script on a node as root."""
    done = node.run("sh", "-ec", f"cd /; {script}", timeout_s=TIMEOUT_S)
    assert not done.returncode, done.stdout + done.stderr
    return done.stdout.strip()
