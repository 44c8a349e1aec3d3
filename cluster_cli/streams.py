"""Where the programs write: what a terminal cannot show must not end a command, and both streams keep their order."""

from __future__ import annotations

import io
import sys

from cluster_cli.render import printable


def prepare() -> None:
    """Show a question mark for what the terminal's encoding lacks, instead of ending with an error."""
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(errors="replace")


def say(line: str) -> None:
    """A line about what is going on, at once also in a pipe."""
    print(printable(line), flush=True)


def complain(text: str) -> None:
    """Write beside the screen, behind what it showed before."""
    if sys.stdout is not None:
        sys.stdout.flush()
    print(printable(text), file=sys.stderr, flush=True)
