"""The decision whether a command without ``--wait``, ``--timeout`` or ``--no-wait`` waits for its result."""

from __future__ import annotations

import os
import re
import sys
from typing import Final

from clussvc.plugin.commands.session import UsageError

VARIABLE: Final = "CLUSSVC_WAIT"
_ANSWERS: Final = {"yes": True, "true": True, "1": True, "no": False, "false": False, "0": False}
_SHELLS: Final = frozenset({"sh", "ash", "bash", "dash", "ksh", "zsh", "fish"})
_COMMAND_OR_INTERACTIVE: Final = re.compile(r"-[a-z]*[ci][a-z]*")


def waits_by_default() -> bool:
    """Return whether the command was typed at a terminal, unless the environment decides. Raises UsageError."""
    answer = os.environ.get(VARIABLE, "")
    if not answer:
        return sys.stdout is not None and sys.stdout.isatty() and not _is_in_shell_script()
    if answer.lower() not in _ANSWERS:
        raise UsageError(f"{VARIABLE} is {answer!r}. Set it to yes or no, or unset it.")
    return _ANSWERS[answer.lower()]


def _is_in_shell_script() -> bool:
    """Return whether the parent is a shell that runs a file. Such a script inherits the terminal of its caller."""
    parent = os.getppid()
    try:
        if os.getpgid(parent) != os.getpgrp():
            return False  # An interactive shell gives each command a process group of its own.
        with open(f"/proc/{parent}/cmdline", "rb") as file:
            command_line = os.fsdecode(file.read())
    except OSError:
        return False
    program, *arguments = command_line.rstrip("\0").split("\0")
    if os.path.basename(program) not in _SHELLS:
        return False
    for argument in arguments:
        if _COMMAND_OR_INTERACTIVE.fullmatch(argument):
            return False
        if not argument.startswith("-"):
            return True
    return False
