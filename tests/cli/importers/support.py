"""Comparison of CIBs that different tools have written."""

from pathlib import Path
from xml.etree import ElementTree

SAMPLES = Path(__file__).parent / "samples"
_NAMED = ("primitive", "template", "group", "clone", "master", "resource_ref", "tag", "obj_ref")
_ORDERED = ("primitive", "resource_set", "resource_ref")
_SYNONYMS = {"Master": "Promoted", "Slave": "Unpromoted", "0s": "0", "+INFINITY": "INFINITY"}
_DEFAULTS = {("boolean-op", "and"), ("sequential", "true"), ("interval", "0"), ("rsc-role", "Started")}


def meaning(xml):
    """Return the configuration as lines, without generated ids, defaults, empty sections and arbitrary order."""
    return _lines(next(ElementTree.fromstring(xml).iter("configuration")))


def _lines(element):
    values = {(name, _SYNONYMS.get(text, text)) for name, text in element.items()} - _DEFAULTS
    words = sorted(f"{name}={text!r}" for name, text in values if name != "id" or element.tag in _NAMED)
    ordered = [each for each in element if each.tag in _ORDERED and element.tag != "resources"]
    children = [*map(_lines, ordered), *sorted(_lines(each) for each in element if each not in ordered)]
    inside = [f"  {line}" for lines in children for line in lines]
    return [" ".join([element.tag, *words]), *inside] if words or inside else []
