"""How a CIB is written: references, sets of values, scores, times and truths."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final
from xml.etree import ElementTree
from xml.etree.ElementTree import Element

from cluster_cli.session import Failed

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
"""Properties of the cluster that nobody has set, and the one that is translated."""
_SECTIONS: Final = {
    "alerts": "set NotifyProgram or NotifyMail of the cluster",
    "acls": "roles come with certificates: cluster admincert NAME /role:ROLE",
}


class Cib:
    """One configuration."""

    def __init__(self, root: Element, resources: Element) -> None:
        self.root = next(root.iter("configuration"), root)
        self.resources = resources
        self._named = {each.get("id"): each for each in self.root.iter() if not each.tag.endswith("_ref")}
        self.nodes = [each.get("uname", "") for each in self.root.iterfind("nodes/node")]
        self.properties = self.values(self.root.find("crm_config"), "cluster_property_set")

    def named(self, name: str | None) -> Element | None:
        """What has that id."""
        return self._named.get(name) if name else None

    def children(self, element: Element | None, tag: str) -> Iterator[Element]:
        """Those of a kind; for one that only refers to another, that other one."""
        for each in () if element is None else element.iterfind(tag):
            meant = self.named(each.get("id-ref"))
            yield each if meant is None else meant

    def values(self, element: Element | None, tag: str) -> dict[str, str]:
        """What its sets of that kind say, but for those with a rule. The set with the highest score counts."""
        found: dict[str, str] = {}
        for one in sorted(self.children(element, tag), key=lambda each: -(score_of(each.get("score", "0")) or 0)):
            for pair in self.children(one, "nvpair") if one.find("rule") is None else ():
                found.setdefault(pair.get("name", ""), pair.get("value", ""))
        return found

    def has_rules(self, element: Element | None) -> bool:
        """Whether some of its values count only at times, or on some nodes."""
        sets = (*self.children(element, "instance_attributes"), *self.children(element, "meta_attributes"))
        return any(each.find("rule") is not None for each in sets)

    def beyond_resources(self) -> Iterator[str]:
        """Sentences on what else it says."""
        if said := [f"{name}={text}" for name, text in self.properties.items() if name not in _BOOKKEEPING]:
            yield f"properties of the cluster ({' '.join(said)}): see 'cluster /quorum' and 'cluster /prop'"
        for section, way in _SECTIONS.items():
            if self.root.find(f"{section}/*") is not None:
                yield f"{section}: {way}"
        for section in ("rsc_defaults", "op_defaults"):
            if self.has_rules(self.root.find(section)):
                yield f"{section}: those with a rule"


def read_cib(text: str) -> Cib:
    """Raises Failed."""
    try:
        if "<!ENTITY" in text:
            raise ValueError("it defines entities")
        root = ElementTree.fromstring(text)  # noqa: S314 -- without entities it is harmless
    except (ElementTree.ParseError, ValueError) as error:
        raise Failed(87, f"This is no XML that can be used: {error}.", "bad-argument") from error
    resources = next(root.iter("resources"), None)
    if resources is None:
        why = "This is no configuration of Pacemaker; 'cibadmin --query' or 'pcs cluster cib' writes one."
        raise Failed(87, why, "bad-argument")
    return Cib(root, resources)


def score_of(text: str) -> int | None:
    """None: that is no score."""
    found = re.fullmatch(r"([+-]?)(infinity|[0-9]{1,18})", text.strip().casefold())
    if found is None:
        return None
    size = INFINITY if found[2] == "infinity" else min(int(found[2]), INFINITY)
    return -size if found[1] == "-" else size


def added(one: int, other: int) -> int:
    """Two scores; "must not" wins over everything."""
    return -INFINITY if -INFINITY in (one, other) else max(1 - INFINITY, min(one + other, INFINITY))


def time_ms(text: str) -> int:
    """0: none, or not understood."""
    found = re.fullmatch(r"([0-9]{1,7}) *([a-z]*)", text.strip().casefold())
    return int(found[1]) * _UNITS_MS[found[2]] if found is not None and found[2] in _UNITS_MS else 0


def is_true(text: str | None, *, default: bool = False) -> bool:
    """In any of the words for it."""
    return default if text is None else text.strip().casefold() in ("true", "yes", "y", "on", "1")
