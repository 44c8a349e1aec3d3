"""The whole configuration as one document, and the changes that make a cluster what a document says.

A document is made of plain values, for a file that people read and edit. What it says is made so; what it does not
mention stays as it is, unless the caller wants to have removed what it does not name (``prune``). None stands for the
default of a common property, and for a private property that is not there.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import Any, Final

from clussvc.admin import values
from clussvc.admin.many import Change
from clussvc.admin.steps import portions, size_of
from clussvc.admin.values import Assigned
from clussvc.codec import to_plain
from clussvc.global_update.object_values import (
    ALTERNATIVES,
    DEPENDENCIES,
    FILES,
    GROUP,
    KEYS,
    NODE,
    POSSIBLE_OWNERS,
    PREFERRED_OWNERS,
    PRIVATE,
    Thing,
    secrets_of,
    values_of,
)
from clussvc.global_update.secret_values import marked_names
from clussvc.model.agents import INSTANCE, OCF_TYPE
from clussvc.model.config import Config, FenceDevice, Group, Resource
from clussvc.model.ids import FenceDeviceId, GroupId, NodeId, ResourceId
from clussvc.model.properties import BadValue, common_values, convert, find_property, kind_of
from clussvc.model.reports import Report
from clussvc.model.resource_type import DWORD_MAX, RegisteredType, TypeDeclaration
from clussvc.model.state_properties import file_may_remove, file_may_set, is_state
from clussvc.resources.checkpoints import tidy_path
from clussvc.resources.known_types import find_type

Plain = dict[str, Any]

CLUSTER: Final = "cluster"
SECTIONS: Final[Mapping[str, str]] = {
    "networks": "Network",
    "nodes": "Node",
    "resource types": "ResourceType",
    "groups": "Group",
    "fence devices": "Fence",
}
"""The sections beside that of the cluster, with the objects of the administration that change what stands there."""
PARAMETERS: Final = PRIVATE.removesuffix("/")
RESOURCES: Final = "Resources"
LEFT_OUT: Final = "SecretsLeftOut"
"""Names the private properties of an object that are in no document; on the way back they stay as they are."""
EVERY_NODE: Final = "*"
TYPE: Final = "Type"
AGENT: Final = "Agent"
SEPARATE: Final = "SeparateMonitor"
WISH: Final = "PersistentState"
_NOT_LINES: Final = "has a single value where 'NAME: VALUE' lines are expected, each with a space after the colon"
"""The value is not quoted, because it may be a password."""
_KEYWORDS: Final = (
    *(PARAMETERS, RESOURCES, LEFT_OUT, TYPE, AGENT, SEPARATE, WISH, NODE),
    *(DEPENDENCIES, ALTERNATIVES, POSSIBLE_OWNERS, PREFERRED_OWNERS, FILES, KEYS),
)


class BadDocument(Exception):
    """The document cannot be meant so; the text says where and why."""


# --- the configuration as a document ----------------------------------------------------------------------------------


def document_of(config: Config, *, reveal: bool = False) -> Plain:
    """All that administrators have said, in an order that only depends on names. ``reveal``: with the secrets."""
    object_ = partial(_object, config, reveal=reveal)
    groups: Plain = {}
    for group in _by_name(each for each in config.groups.values() if each.instance_of is None):
        members = {one.name: object_(one) for one in _by_name(config.resources_of(group.id))}
        groups[group.name] = {**object_(group), RESOURCES: members}
    types = {each.name: object_(each) for each in _by_name(config.types.values())}
    return {
        CLUSTER: object_(config),
        "networks": {each.name: object_(each) for each in config.all_networks},
        "nodes": {each.name: object_(each) for each in _by_name(config.nodes.values())},
        "resource types": {name: said for name, said in types.items() if said},
        "groups": groups,
        "fence devices": {each.name: object_(each) for each in _by_name(config.fence_devices.values())},
    }


def with_secrets(config: Config) -> Plain:
    """The document of a backup."""
    return document_of(config, reveal=True)


def _is_state(thing: Thing, name: str) -> bool:
    return isinstance(thing, Resource) and is_state(thing.type, name)


def _by_name(things: Iterable[Any]) -> list[Any]:
    return sorted(things, key=lambda each: (each.name.casefold(), each.name))


def _object(config: Config, thing: Thing, *, reveal: bool = False) -> Plain:
    """What a document says of one object; its name stands before it."""
    found, private, secrets = {}, {}, frozenset() if reveal else secrets_of(config, thing)
    kind = kind_of(thing.effective if isinstance(thing, RegisteredType) else thing)
    for name, value in values_of(config, thing).items():
        if name in secrets or (name.startswith(PRIVATE) and _is_state(thing, name.removeprefix(PRIVATE))):
            continue
        if name.startswith(PRIVATE):
            private[name.removeprefix(PRIVATE)] = to_plain(value)
            continue
        known = find_property(kind, name)
        if known is None or name in (TYPE, AGENT) or (name == SEPARATE and value):
            found[name] = to_plain(value)
        elif isinstance(thing, RegisteredType) and getattr(thing, known.attribute, None) is None:
            continue  # It is as the type declares it, also when a later release declares something else.
        elif not known.read_only and known.level <= config.level:
            found[name] = -1 if value == DWORD_MAX else to_plain(value)
    if isinstance(thing, Resource):
        del found[GROUP]
        possible = thing.possible_owners
        found[POSSIBLE_OWNERS] = EVERY_NODE if possible is None else [config.node_name(each) for each in possible]
    if private:
        found[PARAMETERS] = dict(sorted(private.items(), key=lambda each: each[0].casefold()))
    if secrets:
        found[LEFT_OUT] = sorted(name.removeprefix(PRIVATE) for name in secrets)
    return found


# --- from a document to changes ---------------------------------------------------------------------------------------


def changes_to(config: Config, document: Plain, *, prune: bool, gone: Iterable[tuple[str, str]] = ()) -> list[Change]:
    """What makes the configuration so, in an order in which it can be made; nothing if it is so already.
    ``gone``: kinds and names of what is to be deleted besides.

    Raises BadDocument for what no document says. Whether values are allowed is for the changes to find out.
    """
    return [*_Planner(config, checked(document), prune=prune, gone={*gone}).changes()]


def checked(document: Plain) -> Plain:
    """A copy of the document with its keywords in their usual case. Raises BadDocument if its structure is wrong."""
    known = (CLUSTER, *SECTIONS)
    found = _spelled(document, known)
    for section, objects in found.items():
        if section not in known:
            raise BadDocument(f"it has a section {section!r}; the sections are: {', '.join(known)}")
        if objects is not None and not isinstance(objects, dict):
            raise BadDocument(f"the section {section!r} names no objects; write one in a line, with a colon")
        if section == CLUSTER:
            found[section] = _spelled(objects or {}, _KEYWORDS)
        else:
            found[section] = {
                name: _checked_object(f"{section}: {name}", said) for name, said in (objects or {}).items()
            }
    for name, group in found.get("groups", {}).items():
        if RESOURCES in group:
            _check_object(f"groups: {name}: {RESOURCES}", group[RESOURCES])
            members = (group[RESOURCES] or {}).items()
            group[RESOURCES] = {each: _checked_object(f"groups: {name}: {each}", said) for each, said in members}
    return found


def _checked_object(where: str, said: Any) -> Plain:
    _check_object(where, said)
    return _spelled(said or {}, _KEYWORDS)


def _spelled(said: Plain, keywords: Iterable[str]) -> Plain:
    usual = {each.casefold(): each for each in keywords}
    return {usual.get(name.casefold(), name): value for name, value in said.items()}


def _check_object(where: str, said: object) -> None:
    if said is not None and not isinstance(said, dict):
        raise BadDocument(f"{where} {_NOT_LINES}")


class _Planner:
    """Compares one document with one configuration."""

    def __init__(self, config: Config, document: Plain, *, prune: bool, gone: set[tuple[str, str]]) -> None:
        self._config = config
        self._document = document
        self._prune = prune
        self._gone = gone

    def _section(self, name: str) -> Mapping[str, Plain]:
        return {each: said or {} for each, said in (self._document.get(name) or {}).items()}

    def changes(self) -> Iterator[Change]:
        """Whatever is needed stands before what needs it: first everything that exists is told apart from what does
        not, then links are made, and only in the end anything is wished online."""
        groups = self._section("groups")
        members = [
            (group, name, said or {})
            for group, of in groups.items()
            for name, said in (of.get(RESOURCES) or {}).items()
        ]
        if CLUSTER in self._document:
            yield from self._values("Cluster", (), self._config, self._document[CLUSTER])
        yield from self._named("networks", self._config.network_named)
        yield from self._named("nodes", self._config.node_named)
        yield from self._named("resource types", lambda name: self._config.types.get(name.casefold()))
        if self._prune and "resource types" in self._document:
            named = {name.casefold() for name in self._section("resource types")}
            for key, known in self._config.types.items():
                if key not in named:
                    yield from self._values("ResourceType", (known.name,), known, {})
        for _, name, said in members:
            yield from self._dependencies(name, said, adding=False)
        yield from self._removed(members)
        at_once, emptied, parallel = self._removed_groups(groups, members)
        yield from at_once
        for name, said in groups.items():
            yield from self._group(name, said)
        for group, name, said in members:
            yield from self._resource(group, name, said)
        yield from emptied
        for _, name, said in members:
            yield from self._dependencies(name, said, adding=True)
            yield from self._links(name, said)
        yield from self._fence_devices()
        for _, name, said in members:
            yield from self._wish("Resource", name, self._config.resource_named(name), said)
        for name, said in groups.items():
            yield from self._wish("Group", name, self._config.group_named(name), said)
        yield from parallel

    # --- objects ------------------------------------------------------------------------------------------------------

    def _named(self, section: str, find: Any) -> Iterator[Change]:
        for name, said in self._section(section).items():
            thing = find(name)
            if thing is None:
                raise BadDocument(
                    f"there is no {name!r} among the {section}, and a document cannot make one; remove it from the file"
                )
            yield from self._values(SECTIONS[section], (name,), thing, said)

    def _removed(self, members: Sequence[tuple[str, str, Plain]]) -> Iterator[Change]:
        """What is to be deleted, dependents before what they need."""
        named = {name.casefold() for _, name, _ in members}
        gone = [one for one in self._config.resources.values() if self._goes("resource", one, named)]
        while gone:
            needed = {provider for one in gone for provider in one.depends_on}
            yield from (("Resource", "delete", [one.name], {}) for one in gone if one.id not in needed)
            gone = [one for one in gone if one.id in needed]
        named = {name.casefold() for name in self._section("fence devices")}
        for device in self._config.fence_devices.values():
            if self._goes("fence", device, named):
                yield "Fence", "delete", [device.name], {}

    def _removed_groups(
        self, groups: Mapping[str, Plain], members: Sequence[tuple[str, str, Plain]]
    ) -> tuple[list[Change], list[Change], list[Change]]:
        """Deletions of groups: those possible at once, after resources have moved out, and after instances stopped."""
        named = {name.casefold() for name in groups}
        kept = {found.group for _, name, _ in members if (found := self._config.resource_named(name)) is not None}
        with_instances = {each.instance_of for each in self._config.groups.values()}
        deletions: tuple[list[Change], list[Change], list[Change]] = [], [], []
        for group in self._config.groups.values():
            if group.id != self._config.default_group and self._goes("group", group, named):
                turn = 2 if group.id in with_instances else 1 if group.id in kept else 0
                deletions[turn].append(("Group", "delete", [group.name], {}))
        return deletions

    def _goes(self, kind: str, thing: Group | Resource | FenceDevice, named: set[str]) -> bool:
        if (kind, thing.name) in self._gone:
            return True
        section = "fence devices" if kind == "fence" else "groups"
        instance = getattr(thing, "instance_of", None) is not None
        return self._prune and section in self._document and not instance and thing.name.casefold() not in named

    def _group(self, name: str, said: Plain) -> Iterator[Change]:
        group = self._config.group_named(name)
        if group is None:
            # A resource can move only between groups on one node.
            moving = (self._config.resource_named(each) for each in said.get(RESOURCES) or {})
            owners = [self._config.groups[each.group].owned for each in moving if each is not None]
            yield "Group", "create", [name, *(self._config.node_name(each) for each in owners[:1] if each)], {}
            group = Group(id=GroupId(""), name=name)
        yield from self._values("Group", (name,), group, _without(said, RESOURCES, PREFERRED_OWNERS, WISH))
        if PREFERRED_OWNERS in said:
            wanted = self._nodes(f"group {name}", said[PREFERRED_OWNERS])
            if wanted != group.preferred_owners:
                yield "Group", "set_owners", [name, [*map(self._config.node_name, wanted)]], {}

    def _resource(self, group: str, name: str, said: Plain) -> Iterator[Change]:
        resource = self._config.resource_named(name)
        own = _without(said, TYPE, SEPARATE, DEPENDENCIES, ALTERNATIVES, POSSIBLE_OWNERS, FILES, KEYS, WISH)
        if resource is None:
            if not said.get(TYPE):
                raise BadDocument(f"the new resource {name!r} has no {TYPE}")
            blank = Resource(id=ResourceId(""), name=name, type=str(said[TYPE]), group=GroupId(""))
            common, private = self._split(blank, own)
            separate = str(said.get(SEPARATE) or 0).casefold() not in ("0", "no", "false", "off")
            first, *later = ([_sent(private[each]) for each in names] for names in _portions(blank, private))
            yield (
                "Resource",
                "create",
                [name, str(said[TYPE]), group, separate, [*map(_sent, common.values())], first],
                {},
            )
            yield from (("Resource", "set_private", [name, given, []], {}) for given in later)
            return
        if said.get(TYPE) and str(said[TYPE]).casefold() != resource.type.casefold():
            why = f"is of type {resource.type}; delete it before it can be made as {said[TYPE]}"
            raise BadDocument(f"resource {name!r} {why}")
        home = self._config.groups[resource.group].name
        if home.casefold() != group.casefold():
            yield "Resource", "move", [name, group], {}
        settable = {SEPARATE: said[SEPARATE]} if SEPARATE in said and self._config.level else {}
        yield from self._values("Resource", (name,), resource, own | settable)

    def _dependencies(self, name: str, said: Plain, *, adding: bool) -> Iterator[Change]:
        if DEPENDENCIES not in said:
            return
        resource = self._config.resource_named(name)
        present = [] if resource is None else [self._config.resources[each].name for each in resource.depends_on]
        wanted = _listed(said[DEPENDENCIES], self._is_resource)
        more, less = (wanted, present) if adding else (present, wanted)
        known = {each.casefold() for each in less}
        method = "add_dependency" if adding else "remove_dependency"
        yield from (("Resource", method, [name, each], {}) for each in more if each.casefold() not in known)

    def _is_resource(self, name: str) -> bool:
        in_document = (group.get(RESOURCES) or {} for group in self._section("groups").values())
        return self._config.resource_named(name) is not None or any(name in members for members in in_document)

    def _links(self, name: str, said: Plain) -> Iterator[Change]:
        """Alternatives, possible owners, and what follows the resource."""
        resource = self._config.resource_named(name)
        former = values_of(self._config, resource) if resource is not None else {}
        either = str(said.get(ALTERNATIVES) or "")
        if (ALTERNATIVES in said or (self._prune and DEPENDENCIES in said)) and either != former.get(ALTERNATIVES, ""):
            yield "Resource", "set_alternatives", [name, either], {}
        if POSSIBLE_OWNERS in said:
            possible = None if resource is None else resource.possible_owners
            now = {*self._config.nodes} if possible is None else {*possible}
            every = said[POSSIBLE_OWNERS] in (EVERY_NODE, [EVERY_NODE], None)
            wanted = {*self._config.nodes} if every else {*self._nodes(f"resource {name}", said[POSSIBLE_OWNERS])}
            for method, nodes in (("add_owner", wanted - now), ("remove_owner", now - wanted)):
                yield from (("Resource", method, [name, self._config.node_name(node)], {}) for node in sorted(nodes))
        yield from _checkpoint_changes(name, said, former)

    def _fence_devices(self) -> Iterator[Change]:
        for name, said in self._section("fence devices").items():
            device = self._config.fence_device_named(name)
            if device is not None:
                yield from self._values("Fence", (name,), device, _without(said, NODE, AGENT))
                continue
            if not said.get(NODE) or not said.get(AGENT):
                raise BadDocument(f"the new fence device {name!r} needs a {NODE} and an {AGENT}")
            blank = FenceDevice(id=FenceDeviceId(""), name=name, node=NodeId(0), agent=str(said[AGENT]))
            given = [[*map(_sent, one.values())] for one in self._split(blank, _without(said, NODE, AGENT))]
            yield "Fence", "create", [name, str(said[NODE]), str(said[AGENT]), *given], {}

    def _wish(self, object_: str, name: str, thing: Group | Resource | None, said: Plain) -> Iterator[Change]:
        """Whether it is to be online. What lacks a secret could not be, and waits for it."""
        given = {name.casefold() for name in said.get(PARAMETERS) or {}}
        lacks = {name.casefold() for name in _texts(said.get(LEFT_OUT))} - given
        if WISH in said and not (thing is None and lacks):
            blank = Group(id=GroupId(""), name=name)
            yield from self._values(object_, (name,), thing or blank, {WISH: said[WISH]}, whole=False)

    def _nodes(self, whose: str, said: object) -> tuple[NodeId, ...]:
        found = [(name, self._config.node_named(name)) for name in _listed(said)]
        for name, node in found:
            if node is None:
                known = ", ".join(each.name for each in self._config.nodes.values())
                raise BadDocument(f"{whose} names the node {name!r}; there are: {known}")
        return tuple(node.id for _, node in found if node is not None)

    # --- values -------------------------------------------------------------------------------------------------------

    def _values(
        self, object_: str, name: Sequence[str], thing: Thing, said: Plain, *, whole: bool = True
    ) -> Iterator[Change]:
        """Set what differs, provided that it still is as it was compared, where the object can be asked for that.
        ``whole``: it is all that the document says of the object."""
        common, private = self._split(thing, said, whole=whole)
        parts = [("set_private", {key: private[key] for key in names}) for names in _portions(thing, private)]
        for method, wanted in (("set_properties", common), *parts):
            given = [_sent(one) for one in wanted.values() if one is not None]
            reset = [key for key, one in wanted.items() if one is None]
            if given or reset:
                yield object_, method, [*name, given, reset], _expected(object_, method, thing, wanted)

    def _split(
        self, thing: Thing, said: Plain, *, whole: bool = True
    ) -> tuple[Mapping[str, Assigned | None], Mapping[str, Assigned | None]]:
        """The common and the private properties that are to be other ones than they are."""
        private = said.get(PARAMETERS) or {}
        if not isinstance(private, dict):
            raise BadDocument(f"{PARAMETERS} of {thing.name!r} {_NOT_LINES}")
        if joined := next((name for name, value in private.items() if value is None and ":" in name), None):
            raise BadDocument(f"{PARAMETERS} of {thing.name!r} needs a space after the colon of {joined.split(':')[0]}")
        shown = thing.effective if isinstance(thing, RegisteredType) else thing
        given = {name: _assigned(name, value) for name, value in _without(said, PARAMETERS, LEFT_OUT).items()}
        common = {name: one for name, one in given.items() if _differs(shown, name, one)}
        if isinstance(thing, RegisteredType) and self._prune:
            common |= dict.fromkeys(_without(_object(self._config, thing), PARAMETERS, LEFT_OUT, *given))
        wanted = self._private(thing, private, {*map(str.casefold, _texts(said.get(LEFT_OUT)))}, whole=whole)
        return common, {name: one for name, one in wanted if _file_decides(thing, name, removing=one is None)}

    def _private(
        self, thing: Thing, said: Plain, hidden: set[str], *, whole: bool
    ) -> Iterator[tuple[str, Assigned | None]]:
        info = find_type(self._config, thing.type) if isinstance(thing, Resource) else None
        present = {name.casefold(): value for name, value in thing.private.items()}
        for name, value in said.items():
            one = _assigned(name, value, private=True)
            if one is None:
                if name.casefold() in present:
                    yield name, None
                continue
            made = values.private_changes("", thing.private, info, [one], [], marked_names(self._config, thing))
            if isinstance(made, Report) or any(present.get(key.casefold()) != each for key, each in made.items()):
                yield name, one
        named = {name.casefold() for name in said} | hidden
        secret = {name.removeprefix(PRIVATE).casefold() for name in secrets_of(self._config, thing)}
        if isinstance(thing, Resource) and thing.type == OCF_TYPE:
            named.add(INSTANCE.casefold())  # It was set at creation; removing it would change the agent's identity.
        if self._prune and whole:
            yield from ((name, None) for name in thing.private if name.casefold() not in named | secret)


def _portions(thing: Thing, wanted: Mapping[str, Assigned | None]) -> list[list[str]]:
    """The names of the private properties to change, in portions that fit into one entry of the Raft log."""
    before = {name.casefold(): value for name, value in thing.private.items()}
    return portions({name: size_of([one and _sent(one), before.get(name.casefold())]) for name, one in wanted.items()})


def _file_decides(thing: Thing, name: str, *, removing: bool) -> bool:
    """Whether a document may change this private property, which the resource itself may have written."""
    if not isinstance(thing, Resource):
        return True
    if removing:
        return file_may_remove(thing.type, name)
    present = next((value for key, value in thing.private.items() if key.casefold() == name.casefold()), None)
    return file_may_set(thing.type, name, present)


def _differs(thing: Any, name: str, one: Assigned | None) -> bool:
    """Whether a common property is to be another one; what cannot be said so is left for the change to refuse."""
    known = find_property(kind_of(thing), name)
    if known is None:
        return True
    value = known.default if one is None else values.common_changes(thing, [one], [])[name]
    if one is None and isinstance(thing, TypeDeclaration):
        return True
    stored = convert(known, known.default if value is None else value)
    return isinstance(stored, BadValue) or stored != getattr(thing, known.attribute)


def _expected(object_: str, method: str, thing: Thing, wanted: Iterable[str]) -> Plain:
    """The values that were compared, as preconditions, for the objects whose changes take such."""
    if object_ not in ("Group", "Resource") or (object_, method) == ("Resource", "set_properties"):
        return {}
    if method == "set_properties":
        assert isinstance(thing, Group)
        known = {definition.name.casefold(): (definition.name, value) for definition, value in common_values(thing)}
        there = [known[name.casefold()] for name in wanted if name.casefold() in known]
        return {"expected": [_sent(_assigned(*each)) for each in there]}
    present = {name.casefold(): (name, value) for name, value in thing.private.items()}
    there = [present[name.casefold()] for name in wanted if name.casefold() in present]
    absent = [name for name in wanted if name.casefold() not in present]
    return {"expected": [_sent(_assigned(*each, private=True)) for each in there], "expected_absent": absent}


def _without(said: Plain, *names: str) -> Plain:
    return {name: value for name, value in said.items() if name not in names}


def _texts(said: object) -> list[str]:
    """A list of names; one alone, or none, is a list as well."""
    if said is None or said == "":
        return []
    return [str(each) for each in said] if isinstance(said, (list, tuple)) else [str(said)]


def _listed(said: object, is_item: Callable[[str], bool] = lambda _: False) -> list[str]:
    """A list that may also be written on one line with commas, unless that line is the name of one item."""
    if isinstance(said, str) and "," in said and not is_item(said):
        return [each.strip() for each in said.split(",") if each.strip()]
    return _texts(said)


def _assigned(name: str, value: object, *, private: bool = False) -> Assigned | None:
    if value is None:
        return None
    if isinstance(value, dict):
        raise BadDocument(f"{name} has lines of its own below it, where one value is expected")
    parts = tuple(_texts(value) if private else _listed(value))
    text = ",".join(parts) if isinstance(value, (list, tuple)) else str(int(value) if value in (True, False) else value)
    kind = "multistring" if isinstance(value, (list, tuple)) else "dword" if isinstance(value, int) else "string"
    return Assigned(name=name, text=text, parts=parts, format=kind if private else None)


def _sent(one: Assigned | None) -> Plain:
    """As a client sends it."""
    assert one is not None
    return {"name": one.name, "text": one.text, "parts": list(one.parts), "format": one.format}


def _checkpoint_changes(name: str, said: Plain, former: Mapping[str, Any]) -> Iterator[Change]:
    """A path that moves between the two lists is only added, which switches it and keeps what was saved."""
    present = {key: _texts(former.get(key, ())) for key in (FILES, KEYS) if key in said}
    wanted = {key: [*map(tidy_path, _listed(said[key], paths.__contains__))] for key, paths in present.items()}
    kept = {path for paths in wanted.values() for path in paths}
    for key, paths in wanted.items():
        for method, some in (
            ("add_checkpoints", [path for path in paths if path not in present[key]]),
            ("remove_checkpoints", [path for path in present[key] if path not in kept]),
        ):
            if some:
                yield "Resource", method, [name, some, key == KEYS], {}
