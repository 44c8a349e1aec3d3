"""Parts of messages. Their length is bounded, so that long lists never displace the remedy that follows them."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from clussvc.model.suggestions import command
from clussvc.model.user_input.phrases import abbreviated

ITEMS_MAX: Final = 10
LIST_LENGTH_MAX: Final = 300
LINE_LENGTH_MAX: Final = 600
"""A longer command to continue with is not shown."""


def listed(names: Sequence[str]) -> str:
    """Join the first names, and count the rest."""
    return abbreviated(names, _fitting(names, LIST_LENGTH_MAX))


def joined(sentences: Sequence[str], length_max: int = 1_500) -> str:
    """Join the first sentences, and count the rest."""
    count = _fitting(sentences, length_max)
    text = " ".join(sentences[:count])
    if count < len(sentences):
        text += f" ({len(sentences) - count} more not shown.)"
    return text


def stays_paused(node: str, stopped: Sequence[str]) -> str:
    """Describe a node that a run has left out of service, with the remedy."""
    state = f"{node} stays paused"
    if stopped:
        state += f", and these stay stopped there: {listed(stopped)}"
    return f"{state}. To return it to service as it is: {command('node', 'resume', node)}."


def how_to_continue(options: Sequence[str] | None, nodes: Sequence[str]) -> str:
    """Give the command that patches these nodes, or all. ``options`` is None if they must not be shown."""
    selection = ["--nodes", ",".join(nodes)] if nodes else []
    if options is not None:
        line = command("patch", *options, *selection)
        if len(line) <= LINE_LENGTH_MAX and line.isprintable():
            return f"To continue: {line}"
    if not nodes:
        return "To continue, repeat the command."
    if len(selection[1]) > LINE_LENGTH_MAX:
        return f"To continue, repeat the command with --nodes for {listed(nodes)}; see 'cluster patch report'."
    return f"To continue, repeat the command with {' '.join(selection)}."


def _fitting(texts: Sequence[str], length_max: int) -> int:
    count = min(len(texts), ITEMS_MAX)
    while count > 1 and sum(map(len, texts[:count])) > length_max:
        count -= 1
    return count
