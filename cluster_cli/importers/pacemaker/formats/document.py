"""The CIB that crmsh statements and pcs commands build."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final
from xml.etree.ElementTree import Element, SubElement, tostring

from cluster_cli.importers.pacemaker.formats.words import NotUnderstood

META: Final = "meta_attributes"
PARAMETERS: Final = "instance_attributes"
RESOURCE_TAGS: Final = ("primitive", "group", "clone", "master")
ROLES: Final = ("started", "stopped", "promoted", "unpromoted", "master", "slave")
ACTIONS: Final = ("start", "stop", "promote", "demote")
PROBLEMS_MAX: Final = 200
_PROVIDERS: Final = {
    "drbd": "linbit",
    **dict.fromkeys(("ping", "pingd", "controld", "remote", "attribute", "ifspeed"), "pacemaker"),
    **dict.fromkeys(("HealthCPU", "HealthIOWait", "HealthSMART"), "pacemaker"),
}
"""The providers of well-known agents that heartbeat lacks, for names without a provider."""
_OPERATION_ATTRIBUTES: Final = frozenset(
    {"id", "interval", "timeout", "role", "on-fail", "enabled", "description", "requires"}
    | {"start-delay", "interval-origin", "record-pending"}
)


class Document:
    """A CIB under construction, with the problems found in its source."""

    def __init__(self) -> None:
        self.line = 0
        """The line of the statement that is being read."""
        self.recognized = False
        """Whether any statement tried to configure something."""
        self.notes: list[str] = []
        self._problems: list[tuple[int, str]] = []
        self._root = Element("cib")
        self._configuration = SubElement(self._root, "configuration")
        self._named: dict[str, Element] = {}
        self._parents: dict[Element, Element] = {}
        for tag in ("crm_config", "nodes", "resources", "constraints"):
            self.section(tag)

    def xml(self) -> str:
        """Return the CIB."""
        return tostring(self._root, encoding="unicode")

    def report(self, problem: str) -> None:
        """Record a problem of the current line."""
        self._problems.append((self.line, problem))

    def problems(self) -> list[str]:
        """Return the problems in the order of their lines."""
        found = [f"line {line}: {text}" for line, text in sorted({*self._problems})]
        more = len(found) - PROBLEMS_MAX
        return [*found[:PROBLEMS_MAX], f"{more} more lines that are not understood"] if more > 0 else found

    def section(self, tag: str) -> Element:
        """Return a section of the configuration."""
        return child(self._configuration, tag)

    def add(self, section: str, item: Element) -> Element:
        """Add an element to a section. One without an id is named after its line, so that messages point there."""
        if "id" not in item.attrib:
            stem = f"line-{self.line}"
            item.set("id", f"{stem}-{len(self._named)}" if stem in self._named else stem)
        if self._named.setdefault(item.attrib["id"], item) is not item:
            raise NotUnderstood(f"{item.attrib['id']} is already defined")
        self.move(item, self.section(section))
        return item

    def has(self, name: str) -> bool:
        """Return whether an element has that id."""
        return name in self._named

    def find(self, name: str, *tags: str) -> Element:
        """Return the element with that id, which must have one of these tags."""
        if name not in self._named:
            raise NotUnderstood(f"{name} is not defined")
        if (found := self._named[name]).tag not in tags:
            raise NotUnderstood(f"{name} is a {found.tag}, not a {' or '.join(tags)}")
        return found

    def parent(self, item: Element) -> Element:
        """Return the section, group or clone that contains an added element."""
        return self._parents[item]

    def move(self, item: Element, parent: Element) -> None:
        """Make an added element the last child of another."""
        if item in self._parents:
            self._parents[item].remove(item)
        self._parents[item] = parent
        parent.append(item)

    def remove(self, item: Element) -> None:
        """Remove an added element."""
        self._parents.pop(item).remove(item)
        del self._named[item.attrib["id"]]

    def node(self, name: str) -> Element:
        """Return a node, which is added if it is new."""
        nodes = self.section("nodes")
        found = next((each for each in nodes if each.get("uname") == name), None)
        return SubElement(nodes, "node", id=name, uname=name) if found is None else found


def element(tag: str, attributes: Mapping[str, str]) -> Element:
    """Create an element whose attribute names come from the input. Empty values are left out."""
    for name in attributes:
        if not re.fullmatch(r"(?!xml)[A-Za-z_][A-Za-z0-9_.-]*", name):
            raise NotUnderstood(f"{name[:60]!r} is not a valid option")
    return Element(tag, {name: value for name, value in attributes.items() if value})


def child(parent: Element, tag: str) -> Element:
    """Return the first child with that tag and without a rule, which is added if there is none."""
    found = next((each for each in parent.iterfind(tag) if each.find("rule") is None), None)
    return SubElement(parent, tag) if found is None else found


def set_values(parent: Element, tag: str, values: Mapping[str, str]) -> None:
    """Update the attribute set with that tag. An empty value removes the name."""
    for name, value in values.items():
        pairs = child(parent, tag)
        pairs[:] = [each for each in pairs if each.get("name") != name]
        if value:
            SubElement(pairs, "nvpair", name=name, value=value)


def agent_attributes(agent: str) -> dict[str, str]:
    """Split ``[CLASS:[PROVIDER:]]TYPE`` into the attributes of a primitive."""
    standard, _, rest = agent.partition(":") if ":" in agent else ("ocf", "", agent)
    if standard != "ocf":
        return {"class": standard, "type": rest}
    provider, _, name = rest.rpartition(":")
    return {"class": "ocf", "provider": provider or _PROVIDERS.get(name, "heartbeat"), "type": name}


def operation(name: str, options: Mapping[str, str]) -> Element:
    """Create an operation. Options that are not its attributes, such as OCF_CHECK_LEVEL, become parameters."""
    own = {key: value for key, value in options.items() if key in _OPERATION_ATTRIBUTES}
    found = element("op", {"name": name, **own, "role": own.get("role", "").capitalize()})
    set_values(found, PARAMETERS, {key: value for key, value in options.items() if key not in own})
    return found


def as_score(text: str) -> str:
    """Return a score in the CIB's spelling, or "" if the text is none."""
    text = {"mandatory": "inf", "advisory": "0"}.get(text.lower(), text.lower())
    found = re.fullmatch(r"([+-]?)(?:inf|infinity|([0-9]+))", text)
    return "" if found is None else found[1] + (found[2] or "INFINITY")


def score(text: str) -> str:
    """Return a score in the CIB's spelling."""
    if not (found := as_score(text)):
        raise NotUnderstood(f"{text[:60]!r} is not a score")
    return found
