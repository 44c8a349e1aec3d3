"""Parsing of Pacemaker's CIB: references, attribute sets, scores, durations and booleans."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final
from xml.etree import ElementTree
from xml.etree.ElementTree import Element

from cluster_cli.session import CommandFailed

INFINITY: Final = 1_000_000
_UNITS_MS: Final = {
    **dict.fromkeys(("", "s", "sec"), 1000),
    **dict.fromkeys(("ms", "msec"), 1),
    **dict.fromkeys(("m", "min"), 60_000),
    **dict.fromkeys(("h", "hr"), 3_600_000),
}
_BOOKKEEPING: Final = frozenset(
    {"cluster-infrastructure", "cluster-name", "dc-version", "have-watchdog", "last-lrm-refresh", "symmetric-cluster"}
)
"""Cluster properties that Pacemaker maintains itself, and symmetric-cluster, which is translated."""
_SECTIONS: Final = {
    "alerts": "set the cluster property NotifyProgram or NotifyMail",
    "acls": "roles are assigned with certificates: cluster admincert NAME /role:ROLE",
}


class Cib:
    """A parsed CIB."""

    def __init__(self, root: Element, resources: Element) -> None:
        self.root = next(root.iter("configuration"), root)
        self.resources = resources
        self._named = {each.get("id"): each for each in self.root.iter() if not each.tag.endswith("_ref")}
        self.nodes = [each.get("uname", "") for each in self.root.iterfind("nodes/node")]
        self.properties = self.values(self.root.find("crm_config"), "cluster_property_set")

    def named(self, name: str | None) -> Element | None:
        """Return the element with that id."""
        return self._named.get(name) if name else None

    def children(self, element: Element | None, tag: str) -> Iterator[Element]:
        """Yield the children with that tag, resolving ``id-ref``."""
        for each in () if element is None else element.iterfind(tag):
            target = self.named(each.get("id-ref"))
            yield each if target is None else target

    def values(self, element: Element | None, tag: str) -> dict[str, str]:
        """Merge the attribute sets with that tag, except those with a rule. The set with the highest score wins."""
        found: dict[str, str] = {}
        for one in sorted(self.children(element, tag), key=lambda each: -(score_of(each.get("score", "0")) or 0)):
            for pair in self.children(one, "nvpair") if one.find("rule") is None else ():
                found.setdefault(pair.get("name", ""), pair.get("value", ""))
        return found

    def has_rules(self, element: Element | None) -> bool:
        """Return whether some of the element's attributes depend on a rule (a time or a node)."""
        sets = (*self.children(element, "instance_attributes"), *self.children(element, "meta_attributes"))
        return any(each.find("rule") is not None for each in sets)

    def untranslated_sections(self) -> Iterator[str]:
        """Yield a message for each other section or setting that is not translated."""
        if settings := [f"{name}={text}" for name, text in self.properties.items() if name not in _BOOKKEEPING]:
            yield f"cluster properties ({' '.join(settings)}): see 'cluster /quorum' and 'cluster /prop'"
        for section, remedy in _SECTIONS.items():
            if self.root.find(f"{section}/*") is not None:
                yield f"{section}: {remedy}"
        for section in ("rsc_defaults", "op_defaults"):
            if self.has_rules(self.root.find(section)):
                yield f"{section}: values that have a rule"


def read_cib(text: str) -> Cib:
    """Parse CIB XML. Raises CommandFailed."""
    try:
        if "<!ENTITY" in text:
            raise ValueError("it defines entities")
        root = ElementTree.fromstring(text)  # noqa: S314 -- without entities it is harmless
    except (ElementTree.ParseError, ValueError) as error:
        raise CommandFailed(87, f"The file is not usable XML: {error}.", "bad-argument") from error
    resources = next(root.iter("resources"), None)
    if resources is None:
        reason = "This is not a Pacemaker configuration; 'cibadmin --query' or 'pcs cluster cib' writes one."
        raise CommandFailed(87, reason, "bad-argument")
    return Cib(root, resources)


def score_of(text: str) -> int | None:
    """Parse a score; None if it is invalid."""
    found = re.fullmatch(r"([+-]?)(infinity|[0-9]{1,18})", text.strip().casefold())
    if found is None:
        return None
    size = INFINITY if found[2] == "infinity" else min(int(found[2]), INFINITY)
    return -size if found[1] == "-" else size


def add_scores(one: int, other: int) -> int:
    """Add two scores. -INFINITY overrides everything."""
    return -INFINITY if -INFINITY in (one, other) else max(1 - INFINITY, min(one + other, INFINITY))


def time_ms(text: str) -> int:
    """Parse a duration to milliseconds; 0 if it is empty or invalid."""
    found = re.fullmatch(r"([0-9]{1,7}) *([a-z]*)", text.strip().casefold())
    return int(found[1]) * _UNITS_MS[found[2]] if found is not None and found[2] in _UNITS_MS else 0


def is_true(text: str | None, *, default: bool = False) -> bool:
    """Parse a boolean in any of Pacemaker's spellings."""
    return default if text is None else text.strip().casefold() in ("true", "yes", "y", "on", "1")
