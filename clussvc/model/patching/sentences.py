"""Parts of messages. Their length is bounded, so that long lists never displace the remedy that follows them."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from clussvc.model.objects.groups import configured_name
from clussvc.model.suggestions import command
from clussvc.model.user_input.phrases import abbreviated

ITEMS_MAX: Final = 10
LIST_LENGTH_MAX: Final = 300


def listed(names: Sequence[str]) -> str:
    """Join the first names, and count the rest."""
    return abbreviated(names, _fitting(names, LIST_LENGTH_MAX))


def listed_groups(names: Iterable[str]) -> str:
    """Join the names of groups. Instances have the name of their parallel group."""
    return listed([*dict.fromkeys(map(configured_name, names))])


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


def how_to_continue(number: int, *, needs_force: bool) -> str:
    """Give the command that patches the nodes which a run has left unfinished."""
    options = ["--force"] if needs_force else []
    return f"To continue: {command('patch', 'continue', str(number), *options)}"


def _fitting(texts: Sequence[str], length_max: int) -> int:
    count = min(len(texts), ITEMS_MAX)
    while count > 1 and sum(map(len, texts[:count])) > length_max:
        count -= 1
    return count
