"""Parsing of Pacemaker's CIB: references, attribute sets, scores, durations and booleans."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final
from xml.etree import ElementTree
from xml.etree.ElementTree import Element

from clussvc.model.user_input.pacemaker_durations import duration_ms
from clussvc.model.win32 import Win32
from clussvc.plugin.commands.session import CommandFailed
from cluster_cli.importers.expansion import Expansion
from cluster_cli.importers.pacemaker.tracking import TrackedElement, Values, tracked

INFINITY: Final = 1_000_000
DEPTH_MAX: Final = 50
COPIES_MAX: Final = 200_000
"""The number of elements that references may add."""


class Cib:
    """A parsed CIB whose elements record what was read from them."""

    def __init__(self, root: Element, resources: Element) -> None:
        self.document = root
        self.root = next(root.iter("configuration"), root)
        self.resources = resources
        # The ids of nodes are not XML ids, and may equal that of a resource.
        self._named = {
            each.attrib.get("id"): each for each in self.root.iter() if not each.tag.endswith(("_ref", "node"))
        }
        self._copies = 0
        self._expansion = Expansion("id-ref attributes and templates")
        self._resolve_references(root, 0)
        for primitive in resources.iter("primitive"):
            template = self.named(primitive.attrib.get("template"))
            for element in () if template is None else template.iter():
                self._count(element)
        self.nodes = [each.attrib.get("uname", "") for each in self.root.iterfind("nodes/node")]
        """The nodes of the Pacemaker cluster, spelled as in the file."""
        self.properties = self.values(self.root.find("crm_config"), "cluster_property_set")

    def _resolve_references(self, element: Element, depth: int) -> None:
        """Replace each ``id-ref`` with a copy of its target, so that every use is tracked separately."""
        if depth > DEPTH_MAX or self._copies > COPIES_MAX:
            reason = "The configuration is nested too deeply, or its id-ref attributes form a loop. Run crm_verify."
            raise CommandFailed(Win32.INVALID_PARAMETER, reason, "bad-argument")
        target = self.named(element.attrib.get("id-ref"))
        if target is not None and target.tag == element.tag:
            self._count(target)
            element.extend([self._copy(each, depth) for each in target])
            del element.attrib["id-ref"]
            element.attrib = target.attrib | element.attrib
        for child in element:
            self._resolve_references(child, depth + 1)

    def _copy(self, element: Element, depth: int) -> Element:
        self._copies += 1
        self._count(element)
        copy = TrackedElement(element.tag, element.attrib)
        copy.extend([self._copy(each, depth + 1) for each in element if depth <= DEPTH_MAX])
        return copy

    def _count(self, element: Element) -> None:
        """Count another use of an element, without its children."""
        self._expansion.add(len(element.tag) + sum(len(name) + len(value) for name, value in element.attrib.items()))

    def named(self, name: str | None) -> Element | None:
        """Return the element with that id."""
        return self._named.get(name) if name else None

    def children(self, element: Element | None, tag: str) -> Iterator[Element]:
        """Yield the children with that tag. Their attributes and children remain to be consumed."""
        for each in () if element is None else element.iterfind(tag):
            tracked(each).visited = True
            yield each

    def dismiss(self, element: Element) -> None:
        """Consume an element with everything in it, because it was reported as a whole or has no effect."""
        tracked(element).dismissed = True

    def values(self, element: Element | None, tag: str) -> Values:
        """Merge the attribute sets with that tag, except those with a rule. The set with the highest score wins."""

        def precedence(one: Element) -> tuple[bool, int]:
            return one.get("id") != "cib-bootstrap-options", -(score_of(one.get("score", "0")) or 0)

        found: dict[str, list[tuple[Element, str]]] = {}
        sets = [] if element is None else [each for each in element.iterfind(tag) if each.find("rule") is None]
        for pair in (each for one in sorted(sets, key=precedence) for each in one.iterfind("nvpair[@name]")):
            name = pair.get("name", "")
            if pair.attrib.get("value", "#default") == "#default":
                pair.get("value")  # Pacemaker treats such a pair as absent.
            else:
                found.setdefault(name, []).append((pair, "value"))
        return Values(found)


def read_cib(text: str) -> Cib:
    """Parse CIB XML. Raises CommandFailed."""
    try:
        if "<!ENTITY" in text:
            raise ValueError("it defines entities")
        if "<!ATTLIST" in text:
            raise ValueError("it defines default attributes")
        parser = ElementTree.XMLParser(target=ElementTree.TreeBuilder(TrackedElement))  # noqa: S314
        root = ElementTree.fromstring(text, parser)  # noqa: S314 -- without entities it is harmless
    except (ElementTree.ParseError, ValueError) as error:
        raise CommandFailed(Win32.INVALID_PARAMETER, f"The file is not usable XML: {error}.", "bad-argument") from error
    resources = next(root.iter("resources"), None)
    if root.tag in ("crm_mon", "pacemaker-result") and root.find(".//configuration") is None:
        reason = "This is Pacemaker's status, not its configuration. Use the output of 'cibadmin --query'."
        raise CommandFailed(Win32.INVALID_PARAMETER, reason, "bad-argument")
    if resources is None:
        reason = "This is not a Pacemaker configuration; 'cibadmin --query' or 'pcs cluster cib' writes one."
        raise CommandFailed(Win32.INVALID_PARAMETER, reason, "bad-argument")
    return Cib(root, resources)


def score_of(text: str) -> int | None:
    """Parse a score; None if it is invalid."""
    found = re.fullmatch(r"([+-]?)(infinity|[0-9]{1,18})(?:\.0*)?", text.strip().casefold())
    if found is None:
        return None
    size = INFINITY if found[2] == "infinity" else min(int(found[2]), INFINITY)
    return -size if found[1] == "-" else size


def add_scores(one: int, other: int) -> int:
    """Add two scores. -INFINITY overrides everything."""
    return -INFINITY if -INFINITY in (one, other) else max(1 - INFINITY, min(one + other, INFINITY))


def time_ms(text: str) -> int:
    """Parse a duration to milliseconds; 0 if it is empty or invalid."""
    return duration_ms(text) or 0


def is_true(text: str | None, *, default: bool = False) -> bool:
    """Parse a boolean in any of Pacemaker's spellings."""
    return default if text is None else text.strip().casefold() in ("true", "yes", "y", "on", "1")


def flag(source: Element | Values, name: str, *, default: bool = False) -> bool:
    """Consume a boolean. An invalid one gives the default, as in Pacemaker."""
    text = source.get(name) or ""
    return is_true(text) or (default and text.strip().casefold() not in ("false", "no", "n", "off", "0"))


def label(element: Element) -> str:
    """Return the name of an element in messages."""
    name = element.attrib.get("uname" if element.tag == "node" else "id", "")
    return f"{element.tag} {name}".strip()


def role_of(text: str | None) -> str:
    """Return a role in lower case and by its current name. The default is ``started``."""
    role = (text or "started").casefold()
    return {"master": "promoted", "slave": "unpromoted"}.get(role, role)
