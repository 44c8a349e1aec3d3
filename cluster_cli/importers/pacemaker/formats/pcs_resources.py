"""``pcs resource`` and ``pcs stonith`` commands."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final
from xml.etree.ElementTree import Element

from cluster_cli.importers.pacemaker.formats.document import (
    META,
    PARAMETERS,
    RESOURCE_TAGS,
    Document,
    agent_attributes,
    child,
    element,
    operation,
    set_values,
)
from cluster_cli.importers.pacemaker.formats.words import NotUnderstood, Words

OPTIONS: Final[Mapping[str, Sequence[str]]] = {
    "create": ("--group", "--before", "--after", "--disabled", "--no-default-ops"),
    "group": ("--before", "--after"),
}
"""The options of each command that affect the configuration."""
_CLONES: Final = ("clone", "promotable", "master")
_SWITCHES: Final = {
    "disable": {"target-role": "Stopped"},
    "enable": {"target-role": ""},
    "unmanage": {"is-managed": "false"},
    "manage": {"is-managed": ""},
}
_DEFAULT_OPERATIONS: Final = (
    "pcs adds the intervals and timeouts that an agent advises, which the commands do not show. Import the output of "
    "'pcs cluster cib' to keep exactly those."
)


class ResourceCommand:
    """One command that creates or changes resources."""

    def __init__(self, document: Document, words: Words, options: Mapping[str, str], *, stonith: bool) -> None:
        self._document = document
        self._words = words
        self._options = options
        self._stonith = stonith

    def apply(self) -> None:
        """Change the document. Raises NotUnderstood."""
        words = self._words
        verb = words.name("the command")
        if verb == "create":
            self._create()
        elif verb == "update":
            self._update()
        elif verb in _CLONES:
            self._clone_existing(verb)
        elif verb in _SWITCHES:
            self._switch(_SWITCHES[verb])
        elif verb in ("meta", "utilization"):
            resource, values = self._resource(*RESOURCE_TAGS), words.pairs()
            words.end()
            set_values(resource, META if verb == "meta" else verb, values)
        elif verb == "group" and words.accept("add"):
            name, members = words.name("the group"), self._resources("primitive")
            self._add_to_group(name, members)
        elif verb == "op" and words.accept("add"):
            resource, added = self._resource("primitive"), self._operation()
            words.end()
            child(resource, "operations").append(added)
        else:
            raise NotUnderstood("this command is not supported; import its result, the output of 'pcs cluster cib'")

    def _resource(self, *tags: str) -> Element:
        return self._document.find(self._words.name("the resource"), *tags)

    def _resources(self, *tags: str) -> list[Element]:
        found = [self._resource(*tags)]
        while self._words:
            found.append(self._resource(*tags))
        return [*dict.fromkeys(found)]

    def _operation(self) -> Element:
        name, options = self._words.name("the name of the operation"), self._words.pairs()
        if not options:
            raise NotUnderstood("an operation has no options")
        return operation(name, {"interval": "60s" if name == "monitor" else "0s", **options})

    def _settings(self) -> tuple[list[Element], dict[str, str]]:
        """Consume the ``op`` and ``meta`` clauses."""
        words, operations, meta = self._words, [], {}
        while keyword := words.accept("op", "meta"):
            if keyword == "meta":
                meta.update(words.pairs())
            while keyword == "op" and words and words.peek() not in ("op", "meta", "bundle", *_CLONES):
                operations.append(self._operation())
        return operations, meta

    def _create(self) -> None:
        words, document = self._words, self._document
        name, agent = words.name("the id"), words.name("the agent")
        agent = f"stonith:{agent.removeprefix('stonith:')}" if self._stonith else agent
        found = element("primitive", {"id": name, **agent_attributes(agent)})
        set_values(found, PARAMETERS, words.pairs())
        operations, meta = self._settings()
        clone = None
        if kind := words.accept(*_CLONES):
            clone = self._clone(kind, name)
            later, clone_meta = self._settings()
            operations += later
            set_values(clone, META, clone_meta)
            if clone_meta and "--future" not in self._options:
                document.notes.append(f"'meta' after '{kind}' applies to the clone of {name}, as in pcs 0.12.")
        words.end()
        if clone is not None and "--group" in self._options:
            raise NotUnderstood("a clone cannot be a member of a group")
        if not any(each.get("name") == "monitor" for each in operations):
            operations.append(operation("monitor", {"interval": "60s"}))
        if "--no-default-ops" not in self._options and not self._stonith:
            document.notes.append(_DEFAULT_OPERATIONS)
        set_values(found, META, meta)
        child(found, "operations").extend(operations)
        if "--disabled" in self._options:
            set_values(found if clone is None else clone, META, _SWITCHES["disable"])
        document.add("resources", found)
        if clone is not None:
            document.move(found, document.add("resources", clone))
        elif "--group" in self._options:
            self._add_to_group(self._options["--group"], [found])

    def _update(self) -> None:
        found, values = self._resource(*RESOURCE_TAGS), self._words.pairs()
        operations, meta = self._settings()
        self._words.end()
        if found.tag != "primitive" and operations:
            raise NotUnderstood(f"a {found.tag} has no operations")
        set_values(found, PARAMETERS if found.tag == "primitive" else META, values)
        set_values(found, META, meta)
        for new in operations:
            present = child(found, "operations")
            same = [each for each in present if all(each.get(key) == new.get(key) for key in ("name", "role"))]
            present[:] = [new if each is same[0] else each for each in present] if same else [*present, new]

    def _clone(self, kind: str, member: str) -> Element:
        """Consume the optional id and the options of a clone."""
        words, tag = self._words, "master" if kind == "master" else "clone"
        named = words and "=" not in words.peek() and words.peek() not in ("meta", "op")
        found = Element(tag, id=words.name("the id") if named else f"{member}-{tag}")
        set_values(found, META, ({"promotable": "true"} if kind == "promotable" else {}) | words.pairs())
        return found

    def _clone_existing(self, kind: str) -> None:
        words, document = self._words, self._document
        # 'pcs resource master' has the new id first.
        name = words.name("the id") if kind == "master" and not document.has(words.peek()) else ""
        member = self._resource("primitive", "group")
        clone = self._clone(kind, member.attrib["id"])
        clone.set("id", name or clone.attrib["id"])
        if words.accept("meta"):
            set_values(clone, META, words.pairs())
        words.end()
        if (parent := document.parent(member)).tag != "resources":
            raise NotUnderstood(f"{member.get('id')} already belongs to {parent.get('id')}")
        document.move(member, document.add("resources", clone))

    def _switch(self, values: Mapping[str, str]) -> None:
        """Set or clear a meta attribute, on the same related resources as pcs."""
        for resource in self._resources(*RESOURCE_TAGS):
            parent, affected = self._document.parent(resource), [resource]
            if values.get("is-managed"):
                affected = [*resource.iter("primitive")]
            elif "is-managed" in values:
                affected = [*resource.iter()]
                while parent.tag != "resources":
                    affected.append(parent)
                    parent = self._document.parent(parent)
            elif not values["target-role"]:
                clones = [each for each in (resource, parent) if each.tag in _CLONES]
                affected += [each for clone in clones for each in (clone, *clone)]
            for each in affected:
                if each.tag in RESOURCE_TAGS:
                    set_values(each, META, values)

    def _add_to_group(self, name: str, members: Sequence[Element]) -> None:
        document = self._document
        if any(document.parent(each).tag in _CLONES for each in members):
            raise NotUnderstood("a cloned resource cannot be added to a group")
        group = document.find(name, "group") if document.has(name) else Element("group", id=name)
        others = [each for each in group if each not in members]
        names, position = [each.get("id") for each in others], len(others)
        if neighbour := self._options.get("--before") or self._options.get("--after"):
            if neighbour not in names:
                raise NotUnderstood(f"{neighbour} is not a member of {name}")
            position = names.index(neighbour) + ("--before" not in self._options)
        if not document.has(name):
            document.add("resources", group)
        for member in members:
            previous = document.parent(member)
            document.move(member, group)
            if previous.tag == "group" and previous.find("primitive") is None:
                document.remove(previous)
        group[:] = [*others[:position], *members, *others[position:]]
