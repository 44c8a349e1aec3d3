"""Runs commands over ssh on machines that are not nodes yet, so nothing has to listen before keys exist."""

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

from clussvc.model.errors import error_text
from clussvc.model.win32 import Win32
from clussvc.plugin.commands.session import CommandFailed

SSH: Final = "ssh -o BatchMode=yes -o ConnectTimeout=10"
TIMEOUT_S: Final = 300.0
LINE_MAX: Final = 1 << 20
COMMAND_NOT_FOUND: Final = 127

SurveyQuery = Callable[[Mapping[str, Any]], dict[str, Any]]


def run(host: str, *args: str, stdin_text: str = "") -> str:
    """Run a command on a host and return its output. Pass secrets as ``stdin_text``, which ``ps`` does not show."""
    with _started(host, args) as process:
        output = process.communicate(stdin_text)[0]
    if process.returncode:
        raise _failed(host, output)
    return output


@contextlib.contextmanager
def open_survey(host: str) -> Iterator[SurveyQuery]:
    """Start ``clussvc survey`` on a host, and yield a function that sends it a request and returns the reply.

    Each reply gets ``ahead_ms``: the smallest offset of the host's clock that is consistent with the round trip.
    """
    with _started(host, ("clussvc", "survey")) as process:

        def query(request: Mapping[str, Any]) -> dict[str, Any]:
            assert process.stdin is not None
            assert process.stdout is not None
            sent_ms, other = time.time() * 1000, deque[str](maxlen=3)
            with contextlib.suppress(BrokenPipeError):
                os.write(process.stdin.fileno(), json.dumps(request).encode() + b"\n")
            while line := process.stdout.readline(LINE_MAX):
                if line.startswith('{"clock_ms"') and line.endswith("}\n"):
                    output = json.loads(line)
                    nearest_ms = min(max(output["clock_ms"], sent_ms), time.time() * 1000)
                    return {**output, "ahead_ms": int(output["clock_ms"] - nearest_ms)}
                other.append(line)  # A login banner, or an error message.
            if process.wait() == COMMAND_NOT_FOUND:
                raise _failed(host, "clussvc is not installed, or not on the PATH. Install the package, and try again.")
            raise _failed(host, "".join(other))

        yield query


@contextlib.contextmanager
def _started(host: str, args: tuple[str, ...]) -> Iterator[subprocess.Popen[str]]:
    if host.startswith("-"):
        raise CommandFailed(Win32.INVALID_PARAMETER, f"{host!r} is not a valid host name.", "bad-argument")
    try:
        process = subprocess.Popen(
            [*shlex.split(os.environ.get("CLUSSVC_SSH") or SSH), host, shlex.join(args)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
        )
    except (OSError, ValueError) as error:
        raise _failed(host, f"ssh cannot be run ({error_text(error)}); install it, or set CLUSSVC_SSH") from error
    limit = threading.Timer(TIMEOUT_S, process.kill)
    limit.start()
    try:
        with process:
            yield process
    finally:
        limit.cancel()


def _failed(host: str, output: str) -> CommandFailed:
    return CommandFailed(
        Win32.RPC_S_SERVER_UNAVAILABLE,
        f"{host}: {' '.join(output.split())[-600:] or 'it does not answer'}",
        "machine-failed",
    )
