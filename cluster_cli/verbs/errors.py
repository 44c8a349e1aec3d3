"""Exit codes and one-line error messages of the Linux-style commands."""

from __future__ import annotations

import sys
from typing import Final

from clussvc.model.reports import Report
from clussvc.plugin.commands.output import screen
from cluster_cli.exit_codes import ExitCode as ExitCode
from cluster_cli.output import render, terminal

_BY_CODE: Final = {
    "bad-document": ExitCode.USAGE,
    "no-quorum": ExitCode.UNAVAILABLE,
    "not-confirmed": ExitCode.NEEDS_FORCE,
}
_BY_STATUS: Final = {
    0: ExitCode.SUCCESS,
    3: ExitCode.UNHEALTHY,
    5: ExitCode.DENIED,
    87: ExitCode.USAGE,
    259: ExitCode.SUCCESS,
    997: ExitCode.UNFINISHED,
    1223: ExitCode.NEEDS_FORCE,
    1460: ExitCode.UNFINISHED,
    1726: ExitCode.UNAVAILABLE,
    1753: ExitCode.UNAVAILABLE,
    5089: ExitCode.USAGE,
}


def exit_code(report: Report) -> ExitCode:
    """Return the exit code for a failure, by its code or else by its Win32 status."""
    if report.code.endswith("-not-found"):
        return ExitCode.NOT_FOUND
    return _BY_CODE.get(report.code, _BY_STATUS.get(report.status, ExitCode.FAILED))


def one_line(message: str) -> str:
    """Join the lines of a message. Those that are not sentences, such as the items of a list, get a semicolon."""
    *lines, last = [line.strip() for line in screen.printable(message).splitlines() if line.strip()] or [""]
    return " ".join([*(line if line.endswith((".", ":", "?", ";", ",")) else f"{line};" for line in lines), last])


def print_failure(message: str) -> None:
    """Print an error to standard error, as one line, or as the labelled lines of a resource's failure."""
    if sys.stdout is not None:
        sys.stdout.flush()
    for number, line in enumerate(render.labelled_lines(message) or [f"Error: {message}"]):
        label, _, text = line.partition(" ")
        shown = label if number else terminal.painter(sys.stderr)(label, "failed")
        print(shown, one_line(text), file=sys.stderr, flush=True)
