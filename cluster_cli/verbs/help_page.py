"""The text of ``cluster --help``. It imports no command."""

from __future__ import annotations

import textwrap
from collections.abc import Mapping
from typing import Final

from cluster_cli.commands import EVERY_DAY, MORE, SECTIONS, installed_subjects
from cluster_cli.verbs.aliases import is_reserved

COLUMNS: Final = 80
_TITLE_COLUMNS: Final = 10
_USAGE: Final = "Usage: cluster COMMAND [ARGS]..."
_LOGS: Final = "Show the output of a group or a resource, from all nodes."

TASKS: Final = {
    "Create a cluster": "cluster create DEMO --hosts node1,node2,node3",
    "Run a web app with a database": "cluster deploy --help",
    "Run a load-balanced farm": "cluster template show farm",
    "Patch the nodes": "cluster patch --help",
}

_EPILOG: Final = (
    "'cluster COMMAND --help' describes a command. The usual verbs of systemctl, kubectl, docker and pcs work too, as"
    " in 'cluster restart WEB' or 'cluster get nodes'. 'man cluster' describes the syntax of Windows' cluster.exe."
)


def first_screen() -> str:
    """Return the help that fits a terminal of 24 lines."""
    sections = _sections()
    lines = [_USAGE, *_section(EVERY_DAY, sections.pop(EVERY_DAY)), *_section("Common tasks", TASKS), ""]
    del sections[MORE]
    for title, rows in sections.items():
        lines.append(f"{title + ':':<{_TITLE_COLUMNS}}{textwrap.shorten(' '.join(rows), COLUMNS - _TITLE_COLUMNS)}")
    lines += ["", "'cluster COMMAND --help' describes a command; 'cluster --help --all' lists all."]
    return "\n".join(lines)


def all_subjects() -> str:
    """Return the help with every subject, also those of plug-ins."""
    lines = [_USAGE]
    for title, rows in _sections().items():
        lines += _section(title, rows)
    return "\n".join([*lines, "", *textwrap.wrap(_EPILOG, COLUMNS)])


def _sections() -> dict[str, dict[str, str]]:
    """Return the summaries by section. ``logs`` is an alias, but is listed like a subject."""
    sections = {title: {word: subject.help for word, subject in rows.items()} for title, rows in SECTIONS.items()}
    status, *others = sections[EVERY_DAY].items()
    sections[EVERY_DAY] = dict([status, ("logs", _LOGS), *others])
    installed = {word: subject.help for word, subject in installed_subjects().items() if not is_reserved(word)}
    if installed:
        sections["Plug-ins"] = installed
    return sections


def _section(title: str, rows: Mapping[str, str]) -> list[str]:
    width = max(map(len, rows))
    lines = ["", f"{title}:"]
    for name, text in rows.items():
        label = f"  {name:<{width}}  "
        lines += textwrap.wrap(text, COLUMNS, initial_indent=label, subsequent_indent=" " * len(label))
    return lines
