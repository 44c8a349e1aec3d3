"""Redirects what scripts and types print, and the output of processes that they start themselves, to their own logs.

All resources of a monitor share its standard streams, so the calling thread decides whose output it is.
"""

from __future__ import annotations

import contextlib
import os
import subprocess
import sys
from collections.abc import Callable, Iterable
from typing import Any, TextIO

from clussvc.model.ids import ResourceId
from clussvc.monitor.logs.collector import LogCollector

Caller = Callable[[], ResourceId | None]
"""Returns the resource for which the calling thread works."""


class _Stream:
    """A standard stream of the monitor. Everything but writing text is left to the real stream."""

    def __init__(self, stream: TextIO, logs: LogCollector, caller: Caller) -> None:
        self._stream, self._logs, self._caller = stream, logs, caller

    def write(self, text: str) -> int:
        resource = self._caller()
        if not resource or not isinstance(text, str):
            return self._stream.write(text)
        self._logs.log_of(resource).add("output", text)
        return len(text)

    def writelines(self, lines: Iterable[str]) -> None:
        for line in lines:
            self.write(line)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)


def redirect(logs: LogCollector, current: Caller) -> None:
    """Replace ``sys.stdout`` and ``sys.stderr``, and the streams that ``subprocess`` passes on by default."""
    pid, start_process = os.getpid(), subprocess.Popen.__init__

    def caller() -> ResourceId | None:
        return current() if os.getpid() == pid else None  # A forked child has no collector.

    def start(process: Any, args: Any, *positional: Any, **options: Any) -> None:
        resource = None if positional else caller()
        inherited = [name for name in ("stdout", "stderr") if isinstance(options.get(name), _Stream | None)]
        with contextlib.ExitStack() as stack:
            if resource and inherited:
                with contextlib.suppress(OSError):
                    output = logs.open_output(resource)
                    stack.callback(os.close, output)
                    options |= dict.fromkeys(inherited, output)
            start_process(process, args, *positional, **options)

    sys.stdout, sys.stderr = _Stream(sys.stdout, logs, caller), _Stream(sys.stderr, logs, caller)
    subprocess.Popen.__init__ = start  # type: ignore[method-assign, assignment]
