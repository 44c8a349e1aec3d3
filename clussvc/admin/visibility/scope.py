"""The groups that a deploy token sees, and the removal of all others from sentences."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from functools import cached_property
from typing import Any, Final

from clussvc.model.config import Config
from clussvc.model.facts.fact import Fact, masked_fact
from clussvc.model.ids import GroupId
from clussvc.model.objects.groups import INSTANCE_SIGN, Group
from clussvc.model.objects.resources import Resource
from clussvc.model.security.mask import MASK
from clussvc.model.security.quoted_output import without_output, without_output_fields
from clussvc.model.security.redaction import Redactor
from clussvc.state.constraints.dependencies import providers
from clussvc.state.instances import with_replica_groups

_WORD: Final = re.compile(r"\w+")
_NOT_PROSE: Final = frozenset(
    {"arguments", "code", "id", "kind", "purpose", "required_role", "role", "status", "steps", "values"}
)
"""The keys of an answer that hold fixed words or the token's own values, which may equal the name of another group."""


class Scope:
    """A token's part of one configuration. It sees its own groups with their output, and their providers without."""

    def __init__(self, config: Config, deploys: Collection[str]) -> None:
        self.config = config
        own = [group.id for group in config.groups.values() if group.id in deploys]
        self.own = _with_instances(config, own)
        self.visible = _with_instances(config, _with_providers(config, own))

    def objects(self, groups: Iterable[GroupId]) -> Iterator[Group | Resource]:
        """Yield these groups and their resources."""
        for key in groups:
            yield self.config.groups[key]
            yield from self.config.resources_of(key)

    @cached_property
    def own_resources(self) -> frozenset[str]:
        """The ids of the resources whose output the token may read."""
        return frozenset(resource.id for key in self.own for resource in self.config.resources_of(key))

    @cached_property
    def own_names(self) -> frozenset[str]:
        """The names of the token's groups and their resources."""
        return frozenset(item.name for item in self.objects(self.own))

    @cached_property
    def visible_names(self) -> frozenset[str]:
        """The names of everything that the token sees, including the nodes and the cluster."""
        names = {item.name for item in self.objects(self.visible)}
        return frozenset({*names, *(node.name for node in self.config.nodes.values()), self.config.name})

    @cached_property
    def _provider_names(self) -> frozenset[str]:
        return frozenset(item.name for item in self.objects(self.visible - self.own)) - self.own_names

    @cached_property
    def _hidden(self) -> Mapping[str, list[Group | Resource]]:
        hidden: dict[str, list[Group | Resource]] = {}
        for item in self.objects(self.config.groups.keys() - self.visible):
            if item.name not in self.visible_names:
                hidden.setdefault(item.name.partition(INSTANCE_SIGN)[0], []).append(item)
        return hidden

    @cached_property
    def _names_by_first_word(self) -> Mapping[str, list[str]]:
        index: dict[str, list[str]] = {}
        for name in (*self.visible_names, *self._hidden):
            first = _WORD.search(name)
            index.setdefault(first[0] if first else "", []).append(name)
        return index

    def concealed(self, value: Any, given: Collection[str] = ()) -> Any:
        """Return a sentence, or nested lists and mappings of sentences, without what they say about other groups.

        The names and values of hidden objects are masked, except the texts that the caller has ``given``. A text is
        cut where it may go on to quote the program of another group.
        """
        mentioned = {match[0] for text in _sentences(value) for match in self._mentions(text)}
        hidden = mentioned & self._hidden.keys()
        if not hidden and mentioned.isdisjoint(self._provider_names):
            return value
        values = {text for name in hidden for item in self._hidden[name] for text in _values(item)}
        values -= {text for item in self.objects(self.visible) for text in _values(item)}
        return self._rewritten(value, Redactor(values.difference(given, self.visible_names)), given)

    def _rewritten(self, value: Any, values: Redactor, given: Collection[str]) -> Any:
        if isinstance(value, Mapping):
            prose = (key for key in value if key not in _NOT_PROSE)
            return {**value, **{key: self._rewritten(value[key], values, given) for key in prose}}
        if isinstance(value, list | tuple):
            return [self._rewritten(item, values, given) for item in value]
        if not isinstance(value, str):
            return value
        if isinstance(value, Fact):
            if self._foreign_mentions(value, given):
                value = without_output_fields(value)
            return masked_fact(value, lambda plain: self._rewritten(plain, values, given), MASK)
        text = values.by_value(value)
        foreign = self._foreign_mentions(text, given)
        if foreign:
            text = without_output(text, foreign[0].end())
        for match in reversed(self._foreign_mentions(text, given)):
            if match[0] in self._hidden:
                text = f"{text[: match.start()]}{MASK}{text[match.end() :]}"
        return text

    def _foreign_mentions(self, text: str, given: Collection[str]) -> list[re.Match[str]]:
        mentions = (match for match in self._mentions(text) if match[0] not in given)
        return [match for match in mentions if match[0] in self._hidden or match[0] in self._provider_names]

    def _mentions(self, text: str) -> Iterator[re.Match[str]]:
        """Yield the names in a text. One that is part of a longer name or of a path does not count."""
        index = self._names_by_first_word
        candidates = (name for word in {"", *_WORD.findall(text)} for name in index.get(word, ()))
        names = sorted((name for name in candidates if name in text), key=len, reverse=True)
        if names:
            yield from re.finditer(rf"(?<![\w/-])(?:{'|'.join(map(re.escape, names))})(?![\w-])", text)


def _with_providers(config: Config, groups: list[GroupId]) -> set[GroupId]:
    found: set[GroupId] = set()
    while groups:
        found.update(groups)
        needed = {provider.id for key in groups for provider, _ in providers(config, config.groups[key])}
        groups = [*needed.union(with_replica_groups(config, groups)) - found]
    return found


def _with_instances(config: Config, groups: Collection[GroupId]) -> frozenset[GroupId]:
    return frozenset({*groups, *(instance.id for key in groups for instance in config.instances_of(key))})


def _sentences(value: Any) -> Iterator[str]:
    if isinstance(value, str):
        yield value
        if isinstance(value, Fact):  # Its fields may name more than its text does.
            yield from _sentences(list(value.fields.values()))
    elif isinstance(value, Mapping):
        yield from _sentences([item for key, item in value.items() if key not in _NOT_PROSE])
    elif isinstance(value, list | tuple):
        for item in value:
            yield from _sentences(item)


def _values(item: Group | Resource) -> Iterator[str]:
    yield item.description
    yield from _sentences(list(item.private.values()))


_last: tuple[frozenset[str], Scope] | None = None


def scope_of(config: Config, deploys: frozenset[str]) -> Scope:
    """Return the scope of a token for the groups with these ids. A query asks for the same one many times."""
    global _last
    last = _last
    if last is None or last[0] != deploys or last[1].config is not config:
        last = _last = deploys, Scope(config, deploys)
    return last[1]
