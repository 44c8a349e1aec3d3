"""Machines that are no nodes yet, reached by ssh: nothing of ours has to listen before there are keys."""

from __future__ import annotations

import contextlib
import json
import os
import shlex
import subprocess
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final

from cluster_cli.session import Failed

SSH: Final = "ssh -o BatchMode=yes -o ConnectTimeout=10"
LIMIT_S: Final = 300.0
LINE_MAX: Final = 1 << 20

Ask = Callable[[Mapping[str, Any]], dict[str, Any]]


def run(host: str, *words: str, given: str = "") -> str:
    """What a command prints there; secrets are ``given`` to its input, where no list of processes shows them."""
    with _started(host, words) as process:
        said = process.communicate(given)[0]
    if process.returncode:
        raise _failed(host, said)
    return said


@contextlib.contextmanager
def surveyed(host: str) -> Iterator[Ask]:
    """Asks ``clussvc survey``; each answer has ``ahead_ms``, by how much that clock is ahead at least."""
    with _started(host, ("clussvc", "survey")) as process:

        def ask(question: Mapping[str, Any]) -> dict[str, Any]:
            assert process.stdin is not None
            assert process.stdout is not None
            sent_ms, other = time.time() * 1000, deque[str](maxlen=3)
            with contextlib.suppress(BrokenPipeError):
                os.write(process.stdin.fileno(), json.dumps(question).encode() + b"\n")
            while line := process.stdout.readline(LINE_MAX):
                if line.startswith('{"clock_ms"') and line.endswith("}\n"):
                    said = json.loads(line)
                    nearest_ms = min(max(said["clock_ms"], sent_ms), time.time() * 1000)
                    return {**said, "ahead_ms": int(said["clock_ms"] - nearest_ms)}
                other.append(line)  # A greeting, or the reason.
            raise _failed(host, "".join(other))

        yield ask


@contextlib.contextmanager
def _started(host: str, words: tuple[str, ...]) -> Iterator[subprocess.Popen[str]]:
    if host.startswith("-"):
        raise Failed(87, f"{host!r} is no name of a machine.", "bad-argument")
    try:
        process = subprocess.Popen(
            [*shlex.split(os.environ.get("CLUSSVC_SSH") or SSH), host, shlex.join(words)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
        )
    except (OSError, ValueError) as error:
        raise _failed(host, f"ssh cannot be run ({error}); install it, or set CLUSSVC_SSH") from error
    limit = threading.Timer(LIMIT_S, process.kill)
    limit.start()
    try:
        with process:
            yield process
    finally:
        limit.cancel()


def _failed(host: str, said: str) -> Failed:
    return Failed(1722, f"{host}: {' '.join(said.split())[-600:] or 'it does not answer'}", "machine-failed")
