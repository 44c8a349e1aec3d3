"""XML elements and name/value pairs that record what the translation has consumed.

Reading a value consumes it, so code may read only what it translates or reports. ``Element.attrib``, ``in`` and
iteration over names do not consume anything.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any
from xml.etree.ElementTree import Element


class TrackedElement(Element):
    """An element that records which of its attributes were read with ``get``."""

    def __init__(self, tag: str, attrib: dict[str, str]) -> None:
        super().__init__(tag, attrib)
        self.consumed: set[str] = set()
        self.visited = False
        self.dismissed = False
        """The element is accounted for with everything in it."""

    def get(self, key: str, default: Any = None) -> Any:
        """Return and consume an attribute."""
        self.visited = True
        self.consumed.add(key)
        return super().get(key, default)


def tracked(element: Element) -> TrackedElement:
    """Narrow the type of an element of a parsed CIB."""
    assert isinstance(element, TrackedElement)
    return element


class Values(Mapping[str, str]):
    """Name/value pairs in order of precedence. Reading a name also consumes the pairs that its value overrides."""

    def __init__(self, sources: Mapping[str, list[tuple[Element, str]]] | None = None) -> None:
        """``sources`` has, for each name, the elements and attributes that hold a value."""
        self._sources = sources or {}

    @classmethod
    def of_attributes(cls, element: Element) -> Values:
        """Return an element's XML attributes."""
        return cls({name: [(element, name)] for name in element.attrib})

    def over(self, defaults: Values) -> Values:
        """Return these values, with ``defaults`` for the missing names."""
        names = (*defaults, *self)
        return Values({name: self._sources.get(name, []) + defaults._sources.get(name, []) for name in names})

    def __getitem__(self, name: str) -> str:
        texts = [element.get(attribute, "") for element, attribute in self._sources[name]]
        return texts[0]

    def __contains__(self, name: object) -> bool:
        return name in self._sources

    def __iter__(self) -> Iterator[str]:
        return iter(self._sources)

    def __len__(self) -> int:
        return len(self._sources)
