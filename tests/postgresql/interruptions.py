"""Runs ``cluster postgresql`` commands, and follows the operations that outlive them.

A command can also run the steps itself, and crash after each recorded phase.
"""

from __future__ import annotations

import json
import subprocess
import sys

from cluster_cli.lab.lab import Node, environment
from tests.waiting import wait_until

CRASHED = 99
TIMEOUT_S = 180
_CRASHING = f"""
import os, runpy
from clussvc.admin.operations import client
from clussvc.resources.types.postgresql.operations.database import Record

left = [int(os.environ["PHASES"])]

def replace(*args, real=Record.replace, **kwargs):
    if not left[0]:
        os._exit({CRASHED})
    left[0] -= 1
    real(*args, **kwargs)

Record.replace = replace
client.perform = lambda *args, real=client.perform, **kwargs: real(*args, **kwargs | {{"in_client": True}})
runpy.run_module("cluster_cli.main", run_name="__main__")
"""


def run(node: Node, *words: str, status: int = 0) -> str:
    """Run a command, check its exit code, and return its output."""
    done = node.cluster("postgresql", *words, timeout_s=TIMEOUT_S)
    assert status == done.returncode, f"{done.stdout}{done.stderr}\n{node.tail()}"
    return done.stdout + done.stderr


def begin(node: Node, *words: str) -> subprocess.Popen[str]:
    """Start a command in the background, with all its output in one pipe."""
    argv = [sys.executable, "-m", "cluster_cli.main", "postgresql", *words]
    variables = environment(CLUSSVC_SOCKET=str(node.socket))
    return subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env=variables)


def last_operation(node: Node) -> dict:
    """Return the row of the latest operation; empty if there is none or the node does not answer."""
    done = node.cluster("operation", "list", "-o", "json")
    return {} if done.returncode else [{}, *json.loads(done.stdout)][-1]


def await_operation(node: Node) -> dict:
    """Wait for the end of the latest operation, and return its row."""
    wait_until(lambda: last_operation(node), "the node answers")
    node.cluster("operation", "wait", str(last_operation(node)["number"]), timeout_s=TIMEOUT_S)
    return last_operation(node)


def run_one_step(node: Node, *words: str, phases: int = 1) -> bool:
    """Let a command record a phase, and crash it before it records the next. Return whether it has crashed."""
    argv, variables = (
        [sys.executable, "-c", _CRASHING, "postgresql", *words],
        environment(CLUSSVC_SOCKET=str(node.socket), PHASES=str(phases)),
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
