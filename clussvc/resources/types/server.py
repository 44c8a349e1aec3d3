"""What types have in common whose service is a program that stays in the foreground, and can be asked."""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Mapping, Sequence
from typing import ClassVar, Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitoring import PropertyValue
from clussvc.resources.type_info import complete_private
from clussvc.resources.types.base import ResourceType
from clussvc.resources.types.needs import missing
from clussvc.resources.types.places import addresses, remove_runtime_folder

LOOK_EVERY_MS: Final = 25
SOMEWHERE_LOCAL: Final = "127.0.0.2"
"""Whoever has taken a port of this address has taken it of all addresses."""

Values = Mapping[str, PropertyValue]


class Server(ResourceType):
    """Online is ``start`` and the first answer to ``ask``. The end of what was started is a failure anyway."""

    programs: ClassVar[Mapping[str, str]] = {}
    """What it needs, each with the package that brings it."""

    @abstractmethod
    def start(self) -> None:
        """Start its processes."""

    @abstractmethod
    def ask(self) -> object:
        """A cheap question that a client could ask; a false answer or an error: it does not serve."""

    @classmethod
    def ready(cls, values: Values) -> Sequence[str]:
        """Whether its programs are there, and nobody has its Port at every address."""
        return cls._lacks(values, SOMEWHERE_LOCAL)

    @classmethod
    def _lacks(cls, values: Values, address: str) -> list[str]:
        lacking = [
            f"{why}: install the package {package}"
            for program, package in cls.programs.items()
            for why in missing(programs=[program])
        ]
        taken = missing(ports=[int(str(values["Port"]))], address=address) if values.get("Port") else ()
        return lacking + [f"{why}: end what listens there ('ss -ltnp' shows it), or set another Port" for why in taken]

    def online(self) -> None:
        """Start it, and return when it answers."""
        if lacking := self._lacks(self.values, self.address):
            raise ClusterError("not-ready", "; ".join(lacking))
        self.start()
        self.resource.wait_until(self.ask, every_ms=LOOK_EVERY_MS)

    def offline(self) -> None:
        """Ask it to end; it is killed before this call takes too long."""
        self.resource.stop_processes(self.resource.pending_timeout_ms * 3 // 4)
        remove_runtime_folder(self.resource)

    def terminate(self) -> None:
        """Remove its generated configuration, which may hold passwords. Its processes are killed afterwards."""
        remove_runtime_folder(self.resource)

    def looks_alive(self) -> bool:
        """Whether it answers."""
        return bool(self.ask())

    def is_alive(self) -> bool:
        """The same."""
        return bool(self.ask())

    @property
    def values(self) -> dict[str, PropertyValue]:
        """All private properties."""
        return complete_private(self.info, {name: self.resource.properties[name] for name in self.resource.properties})

    @property
    def address(self) -> str:
        """The nearest on which it depends; that of loopback if there is none, as in a trial without a cluster."""
        return addresses(self.resource, or_local=True)[0]

    def text(self, name: str) -> str:
        """A property."""
        return str(self.values.get(name, ""))

    def number(self, name: str) -> int:
        """A property."""
        return int(self.text(name))

    def succeed(self, *words: str) -> str:
        """What a command prints. Raises ClusterError(``command-failed``) with that unless it succeeds."""
        done = self.resource.run(words, environment={"LC_ALL": "C"})
        if done.status:
            raise ClusterError("command-failed", f"{words[0]}: {done.output[-500:] or f'exit status {done.status}'}")
        return done.output


def items(values: Values, name: str) -> tuple[str, ...]:
    """A property that is a list."""
    found = values.get(name)
    return tuple(each.strip() for each in found if each.strip()) if isinstance(found, tuple) else ()


def on_one_line(values: Values, *names: str) -> list[str]:
    """What is wrong with properties that become parts of lines in a file of settings."""
    return [
        f"{name} must have no line breaks and no #"
        for name in names
        if not (text := "".join(items(values, name)) or str(values.get(name) or "")).isprintable() or "#" in text
    ]


def with_port(address: str, port: int | str) -> str:
    """As in a URL."""
    return f"[{address}]:{port}" if ":" in address else f"{address}:{port}"
