"""Finds the script in the command line of a well-known interpreter, so that each node can check that it has it.

Other arguments may name files that the program creates. After an unknown option, no argument is taken for the script.
"""

from __future__ import annotations

import os
import re
import shutil
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final


@dataclass(frozen=True, slots=True, kw_only=True)
class _Interpreter:
    """The syntax of an interpreter's command line, as regular expressions for whole words."""

    program: str
    flags: str
    """Options that take no further word, and do not change where the script is found."""
    options_with_value: tuple[str, ...] = ()
    script: str = r"[^-+].*"
    searches_path: bool = False


_INTERPRETERS: Final = (
    _Interpreter(program=r"(python|pypy)[\d.]*", flags=r"-[bBEIOPqsSu]+|-[WX].+", options_with_value=("-W", "-X")),
    _Interpreter(program=r"(ba|da)?sh", flags=r"-[eux]+", searches_path=True),
    _Interpreter(program=r"node(js)?", flags=r"--(?!eval|print|run)[\w-]+=.*", script=r"[^-].*\.[cm]?js"),
    _Interpreter(program=r"(perl|ruby)[\d.]*", flags=r"-[wWT]"),
    _Interpreter(program=r"php[\d.]*", flags=r"-f", options_with_value=("-c", "-d")),
    _Interpreter(program=r"java", flags=r"-jar|-server|-[DX].+", script=r"[^-@].*\.[jw]ar"),
)


def script_of(argv: Sequence[str], directory: str, search_path: str | None = None) -> str:
    """Return the absolute path of the script that a command runs in ``directory``; empty if it is not known."""
    program, *arguments = _without_env(argv) or [""]
    name = os.path.basename(program)
    interpreter = next((known for known in _INTERPRETERS if re.fullmatch(known.program, name)), None)
    if interpreter is None:
        return ""
    script = _first_operand(interpreter, arguments)
    if not re.fullmatch(interpreter.script, script):
        return ""
    if interpreter.searches_path and "/" not in script and shutil.which(script, os.F_OK, search_path):
        return ""
    path = os.path.join(directory, script)
    # The parent of a symbolic link is that of its target.
    # unguarded: the name is only reported
    return os.path.realpath(path) if ".." in path.split("/") else os.path.normpath(path)


def _without_env(argv: Sequence[str]) -> Sequence[str]:
    """Remove a leading ``env NAME=VALUE ...``."""
    if not argv or os.path.basename(argv[0]) != "env":
        return argv
    command = list(argv[1:])
    while command and re.match(r"(?!PATH=)\w+=", command[0]):
        del command[0]
    return command


def _first_operand(interpreter: _Interpreter, arguments: Sequence[str]) -> str:
    words = iter(arguments)
    for word in words:
        if word in interpreter.options_with_value:
            next(words, "")
        elif not re.fullmatch(interpreter.flags, word):
            return word
    return ""
