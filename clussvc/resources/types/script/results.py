"""Health check results of scripts: detects values that Python would treat as true or false by accident."""

from __future__ import annotations

import inspect
import subprocess
from dataclasses import dataclass
from pathlib import Path, PurePath
from typing import Final

_NEGATIVE_TEXTS: Final = frozenset({"false", "no", "none"})


class ExitStatus(int):
    """The exit status from ``resource.run``. It is a subclass of int, so that a health check that returns it can be
    detected.
    """

    __slots__ = ()


@dataclass(frozen=True, slots=True)
class RunResult:
    """The result that ``resource.run`` returns to a script."""

    status: ExitStatus
    output: str


def shows_health(result: object) -> bool:
    """Return whether the object behind a ``misleading`` result shows a working service."""
    match result:
        case PurePath():
            return _exists(result)
        case RunResult(status=0) | subprocess.CompletedProcess(returncode=0):
            return True
        case subprocess.Popen():
            return result.poll() is None
        case [True, *rest]:
            # A tuple is a verdict with details, whereas a list holds the verdicts of several checks.
            return isinstance(result, tuple) or all(each is not False for each in rest)
    return hasattr(result, "describe_end") and getattr(result, "ended", 0) is None


def _exists(path: PurePath) -> bool:
    return (path if isinstance(path, Path) else Path(path)).exists()  # unguarded: it is the script's own path


def misleading(result: object) -> str:
    """Describe a result whose truth value is unrelated to the service's health, with the remedy; else return ""."""
    match result:
        case RunResult():
            return "the result of resource.run, which is always true; return resource.run(...).status == 0"
        case ExitStatus():
            return f"the exit status {result}, where failure is true and success is false; return status == 0"
        case subprocess.CompletedProcess():
            return "the result of subprocess.run, which is always true; return its returncode == 0"
        case subprocess.Popen():
            return "a process, which is always true; return process.poll() is None"
        case PurePath():
            return "a path, which is always true; return path.exists() or another truth value"
        case str() if result.strip().casefold() in _NEGATIVE_TEXTS:
            return f"the text {result!r}, which is true like any text; return False"
        case [bool(), *_]:
            return f"a {type(result).__name__}, which is true whatever it contains; return only True or False"
    if inspect.iscoroutine(result) or inspect.isgenerator(result):
        result.close()
        return "a coroutine or generator that never ran, which is always true; do not use async or yield"
    if inspect.isroutine(result):
        return f"the function {result.__name__} without calling it, which is always true; add the parentheses"
    if hasattr(result, "describe_end"):
        return "a process, which is always true; return process.ended is None"
    return ""
