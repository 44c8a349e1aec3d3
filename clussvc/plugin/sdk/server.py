"""Base class for resource types whose service is a foreground server with a health check."""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Mapping, Sequence
from typing import ClassVar, Final

from clussvc.model.errors import ClusterError
from clussvc.model.facts.resources.readiness import with_remedy
from clussvc.model.monitor_messages import PropertyValue
from clussvc.plugin import masking
from clussvc.plugin.sdk.paths import addresses, remove_runtime_directory
from clussvc.plugin.types.base import ResourceType, values_of
from clussvc.plugin.types.needs import missing
from clussvc.plugin.types.type_info import complete_private
from clussvc.system.host.distribution import package_hint

POLL_INTERVAL_MS: Final = 25
WILDCARD_TEST_ADDRESS: Final = "127.0.0.2"
"""A second loopback address. A port that is in use there is assumed to be bound to the wildcard address."""

Values = Mapping[str, PropertyValue]


class ServerType(ResourceType):
    """A server that is online once ``start`` has run and ``health_check`` succeeds. The exit of its process is a
    failure.
    """

    programs: ClassVar[Mapping[str, str]] = {}
    """The required programs, each with the Debian package that provides it."""

    @abstractmethod
    def start(self) -> None:
        """Start the server's processes."""

    @abstractmethod
    def health_check(self) -> object:
        """Send a cheap request, as a client would. A false result or an exception means that the server is
        unhealthy.
        """

    @classmethod
    def ready(cls, values: Values) -> Sequence[str]:
        """Check that the programs are installed, and that nothing listens on Port at the wildcard address."""
        return cls._missing_prerequisites(values, WILDCARD_TEST_ADDRESS)

    @classmethod
    def _required_programs(cls) -> Mapping[str, str]:
        return cls.programs

    @classmethod
    def _missing_prerequisites(cls, values: Values, address: str) -> list[str]:
        problems = [
            f"{reason}: install the package {package_hint(package)}"
            for program, package in cls._required_programs().items()
            for reason in missing(programs=[program])
        ]
        taken = missing(ports=[int(str(values["Port"]))], address=address) if values.get("Port") else ()
        return problems + [
            with_remedy(reason, ": stop the program that listens there, or set another Port") for reason in taken
        ]

    def online(self) -> None:
        """Start the server, and wait until its health check succeeds."""
        if problems := self._missing_prerequisites(self.values, self.address):
            raise ClusterError("not-ready", "; ".join(problems))
        self.start()
        self.stop_during_start = "offline"
        self.resource.wait_until(self.health_check, every_ms=POLL_INTERVAL_MS)

    def offline(self) -> None:
        """Send SIGTERM, and kill the server if it does not exit in time."""
        self.resource.stop_processes(self.resource.stop_left_ms())
        remove_runtime_directory(self.resource)

    def terminate(self) -> None:
        """Remove the generated configuration, which may hold passwords. The processes are killed afterwards."""
        remove_runtime_directory(self.resource)

    def looks_alive(self) -> bool:
        """Run ``health_check``."""
        return bool(self.health_check())

    def is_alive(self) -> bool:
        """Run ``health_check``."""
        return bool(self.health_check())

    def client_endpoint(self) -> tuple[str, int] | None:
        """Return the group's address and Port, if the type has that property."""
        return (self.address, self.number("Port")) if self.values.get("Port") else None

    @property
    def values(self) -> dict[str, PropertyValue]:
        """All private properties, with defaults filled in."""
        return current_values(self)

    @property
    def address(self) -> str:
        """The nearest address on which the resource depends; loopback if there is none, as in a resource test."""
        return addresses(self.resource, or_local=True)[0]

    def text(self, name: str) -> str:
        """Return a property as text."""
        return str(self.values.get(name, ""))

    def number(self, name: str) -> int:
        """Return a property as a number."""
        return int(self.text(name))

    def run_checked(self, *argv: str) -> str:
        """Run a command and return its output. Raises ClusterError(``command-failed``) with the output if it fails."""
        done = self.resource.run(argv, environment={"LC_ALL": "C"})
        if done.status:
            output = masking.tail(done.output, 500)
            raise ClusterError("command-failed", f"{argv[0]}: {output or f'exit status {done.status}'}")
        return done.output


def listed(values: Values, name: str) -> tuple[str, ...]:
    """Return the entries of a list property as they are stored, also if they came through JSON."""
    value: object = values.get(name)
    return tuple(value) if isinstance(value, tuple | list) else ()


def items(values: Values, name: str) -> tuple[str, ...]:
    """Return the non-empty entries of a list property."""
    return tuple(entry.strip() for entry in listed(values, name) if entry.strip())


def check_single_line(values: Values, *names: str) -> list[str]:
    """Report properties that cannot be written into one line of a configuration file."""
    return [
        f"{name} must have no line breaks and no #"
        for name in names
        if not (text := "".join(items(values, name)) or str(values.get(name) or "")).isprintable() or "#" in text
    ]


def with_port(address: str, port: int | str) -> str:
    """Join an address and a port as in a URL."""
    return f"[{address}]:{port}" if ":" in address else f"{address}:{port}"


def current_values(instance: ResourceType) -> dict[str, PropertyValue]:
    """Return all private properties of a type's resource, with defaults filled in."""
    return complete_private(instance.info, values_of(instance.resource))
