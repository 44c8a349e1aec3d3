"""Private properties as types and scripts see them."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final

from clussvc.model.errors import ClusterError
from clussvc.model.ids import NAME_LENGTH_MAX
from clussvc.model.monitoring import PropertyValue
from clussvc.model.settings import PROPERTY_BYTES_MAX

PROPERTIES_MAX: Final = 256
SAID_MAX: Final = 16
"""Changes of one property that are under way to the cluster and back."""
TEXT_MAX: Final = 4_096


class PropertyView:
    """Private properties by name, whatever the case of its letters."""

    def __init__(self, values: Mapping[str, PropertyValue]) -> None:
        self._values = dict(values)
        self._names = {name.casefold(): name for name in values}

    def __getitem__(self, name: str) -> PropertyValue:
        return self._values[self._names[name.casefold()]]

    def __contains__(self, name: object) -> bool:
        return isinstance(name, str) and name.casefold() in self._names

    def __iter__(self) -> Iterator[str]:
        return iter(tuple(self._values))

    def get(self, name: str, default: PropertyValue | None = None) -> PropertyValue | None:
        """The value, or ``default`` when there is none."""
        known = self._names.get(name.casefold())
        return default if known is None else self._values[known]


class PropertyBag(PropertyView):
    """Those of the resource itself; changes are reported to the cluster."""

    def __init__(
        self, values: Mapping[str, PropertyValue], changed: Callable[[str, PropertyValue | None], None]
    ) -> None:
        super().__init__(values)
        self._changed = changed
        self._heard = deque([values], maxlen=1)
        self._said: dict[str, deque[PropertyValue | None]] = {}
        """What the resource itself has set of late. The cluster says it back, and it may have said more since."""

        self._refused: dict[str, PropertyValue | None] = {}
        """What others have set and the resource could not take over; it is not offered again."""
        self._rejected: dict[str, PropertyValue | None] = {}
        """The change that made a reload fail. It is offered again only as part of a different change."""

    def hear(self, values: Mapping[str, PropertyValue]) -> None:
        """The cluster has these now; what the resource has set comes back so."""
        self._heard.append(values)
        theirs = {name.casefold(): value for name, value in values.items()}
        for folded, said in self._said.items():
            value = theirs.get(folded)
            while value in said and said.popleft() != value:
                pass

    def latest(self, name: str) -> PropertyValue | None:
        """What the cluster has said last."""
        return PropertyView(self._heard[0]).get(name)

    def is_stored(self, name: str) -> bool:
        """Whether the cluster has said back what the resource has set last."""
        return not self._said.get(name.casefold())

    def changed_in(self, values: Mapping[str, PropertyValue]) -> tuple[str, ...]:
        """The names under which the cluster has something else than the resource, by somebody else's doing."""
        theirs = {name.casefold(): (name, value) for name, value in values.items()}
        found = []
        for folded in theirs.keys() | self._names.keys():
            name, value = theirs.get(folded, (self._names.get(folded, folded), None))
            # As long as the resource's own word is under way, it is the newer one.
            if value == self.get(folded) or self._said.get(folded):
                continue
            if folded not in self._refused or value != self._refused[folded]:
                found.append(name)
        if self._rejected == {name: theirs.get(name.casefold(), (name, None))[1] for name in found}:
            return ()
        self._rejected.clear()
        return tuple(sorted(found))

    def reject(self, values: Mapping[str, PropertyValue], changed: Sequence[str]) -> dict[str, PropertyValue | None]:
        """Remember and return the values with which a reload has failed."""
        view = PropertyView(values)
        rejected = {name: view.get(name) for name in changed}
        self._rejected.update(rejected)
        return rejected

    def refuse(self, values: Mapping[str, PropertyValue], changed: Sequence[str]) -> tuple[str, ...]:
        """Those of these names wait for the next online; of which nothing was refused before."""
        theirs = {name.casefold(): value for name, value in values.items()}
        new = tuple(name for name in changed if name.casefold() not in self._refused)
        self._refused |= {name.casefold(): theirs.get(name.casefold()) for name in changed}
        return new

    def taking(self, values: Mapping[str, PropertyValue], changed: Sequence[str]) -> PropertyBag:
        """The same with those of these names as they are in ``values``."""
        folded = {name.casefold() for name in changed}
        kept = {name: value for name, value in self._values.items() if name.casefold() not in folded}
        taken = {name: value for name, value in values.items() if name.casefold() in folded}
        bag = PropertyBag({**kept, **taken}, self._changed)
        bag._said, bag._refused, bag._heard = self._said, self._refused, self._heard
        bag._rejected = self._rejected
        return bag

    def _tell(self, name: str, value: PropertyValue | None) -> None:
        self._said.setdefault(name.casefold(), deque(maxlen=SAID_MAX)).append(value)
        self._changed(name, value)

    def __setitem__(self, name: str, value: PropertyValue) -> None:
        value = _checked_value(name, value)
        if not 0 < len(name) <= NAME_LENGTH_MAX or not name.isprintable():
            raise ClusterError("bad-property", f"{plain_text(name)!r} cannot be the name of a property")
        if name not in self and len(self._values) >= PROPERTIES_MAX:
            raise ClusterError("too-many-properties", f"a resource has at most {PROPERTIES_MAX} private properties")
        known = self._names.setdefault(name.casefold(), name)
        if self._values.get(known) != value:
            self._values[known] = value
            self._tell(known, value)

    def __delitem__(self, name: str) -> None:
        known = self._names.pop(name.casefold())
        del self._values[known]
        self._tell(known, None)


def plain_text(text: object) -> str:
    """Whatever a type says, as a text of bounded length that can be sent."""
    return str(text)[:TEXT_MAX].encode("utf-8", "backslashreplace").decode()


def _checked_value(name: str, value: Any) -> PropertyValue:
    """Scripts are not type-checked, so what they set is looked at here."""
    if isinstance(value, int):
        value = int(value)  # Subclasses, such as bool and the exit status of a command, cannot be encoded.
    if isinstance(value, int) and -(2**31) <= value < 2**32:
        return value
    if isinstance(value, list):
        value = tuple(value)
    texts = value if isinstance(value, tuple) else (value,)
    if all(isinstance(item, str) for item in texts):
        try:
            size = sum(len(item.encode("utf-8")) + 1 for item in texts)
        except UnicodeEncodeError as error:
            raise ClusterError(
                "bad-property", f"property {name} holds what is not valid text: {error.reason}"
            ) from error
        if size > PROPERTY_BYTES_MAX:
            raise ClusterError(
                "property-too-long",
                f"property {name} would take {size} bytes; at most {PROPERTY_BYTES_MAX} are allowed",
            )
        return tuple(texts) if isinstance(value, tuple) else str(value)
    raise ClusterError("bad-property", f"property {name} cannot be {value!r}: use a number, a text or a list of texts")
