"""Shell tab completion for both syntaxes: ``cluster --complete -- WORD... PREFIX``.

The scripts for bash, zsh and fish call it. It prints one candidate a line. A candidate that ends with ``=`` or ``:``
is to be continued without a space.
"""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Sequence
from typing import Final

from clussvc.plugin.commands.output import screen
from cluster_cli.completion import cluster_exe, linux_style
from cluster_cli.completion.names import FileNames, Names
from cluster_cli.verbs import program
from cluster_cli.verbs.words import has_slash_option, split_words

WANTS_FILES: Final = 10
"""The exit code that tells the shell to complete file names."""


def print_candidates(args: Sequence[str], socket_path: str | None) -> int:
    """Print the completions of the last word, and return the exit code."""
    try:
        sys.stdout.writelines(f"{screen.printable(each)}\n" for each in candidates(args, socket_path))
    except FileNames:
        return WANTS_FILES
    return 0


def candidates(args: Sequence[str], socket_path: str | None) -> list[str]:
    """Return the completions of the last word, which may still have its quotes. Raises FileNames."""
    *before, typed = args or [""]
    prefix = _bare(typed)
    line = program.split(before)
    words = before[len(line.leading) :]
    if before[-1:] in (["--output"], ["-o"]):
        found = ["text", "json", "yaml"]
    else:
        with contextlib.closing(Names(_value(before, "--cluster"), _value(before, "--socket") or socket_path)) as names:
            if line.is_complete and not _has_slash_option(before, prefix):
                found = linux_style.arguments(line, prefix, names)
            else:
                found = [*linux_style.commands(line, prefix), *cluster_exe.candidates(words, prefix, names)]
    return [each for each in dict.fromkeys(found) if _bare(each).casefold().startswith(prefix.casefold())]


def _has_slash_option(before: Sequence[str], prefix: str) -> bool:
    """Apply the router's rule. A slash alone counts as the beginning of an option."""
    line = split_words(before)
    return has_slash_option(line._replace(rest=(*line.rest, "/?" if prefix == "/" else prefix)))


def _bare(word: str) -> str:
    return word.replace("\\", "").replace('"', "").replace("'", "")


def _value(words: Sequence[str], option: str) -> str | None:
    """Return the value of ``--option VALUE``, ``--option=VALUE`` or ``/option:VALUE``."""
    for before, word in zip(["", *words], words, strict=False):
        if before == option:
            return word
        if word.startswith((f"{option}=", f"/{option[2:]}:")):
            return word[len(option) + word.startswith("-") :]
    return None
