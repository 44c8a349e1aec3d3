"""The ``Resource`` handle as a worker has it: a client of the real one (:mod:`.handle_server`).

The specification and the properties are read from a copy. Functions and descriptors stay in the worker.
"""

from __future__ import annotations

import inspect
from collections import deque
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any, Final, cast

from clussvc.model.monitor_messages import PropertyValue, ResourceSpec
from clussvc.monitor.handle.watched_fds import WatchedFds
from clussvc.monitor.wait import WaitPlan, wait_until
from clussvc.monitor.workers.type_proxy import new_proxy
from clussvc.monitor.workers.values import Reference
from clussvc.plugin.sdk.property_bag import PropertyView
from clussvc.plugin.sdk.provider import ProviderHandle, provider_in, providers_in
from clussvc.plugin.types.base import LocalCopy, Process, Resource
from clussvc.system import masking

HANDLE: Final = 0
PROPERTIES: Final = 1
FIRST_REFERENCE: Final = 2
"""The numbers of the monitor's objects. Processes and replicas get theirs when a worker first sees them."""
PROCESS: Final = "process"
REPLICA: Final = "replica"
INSTANCE: Final = "instance"

_FROM_SPEC: Final = frozenset(
    {"name", "group_name", "node_name", "instance", "instances", "level", "copies", "state_folders"}
)

type Request = Callable[..., Any]
"""Sends a request, given by its name and its arguments, to the monitor."""


@dataclass(frozen=True, slots=True)
class HandleState:
    """The part of a handle of which its worker has a copy."""

    spec: ResourceSpec
    values: Mapping[str, PropertyValue]


class MonitorObjects:
    """Access to the monitor's objects by their numbers. Thread-safe."""

    def __init__(self, request: Request) -> None:
        self._request = request
        self.released: deque[int] = deque()
        """The objects that this worker no longer refers to. The monitor learns of them with the next call."""

    def read(self, number: int, name: str) -> Any:
        """Return an attribute."""
        return self._request("read", number, name)

    def call(self, number: int, name: str, /, *arguments: object, **options: object) -> Any:
        """Call a method."""
        released = []
        while self.released:
            try:
                released.append(self.released.popleft())
            except IndexError:
                break  # Another thread was faster.
        return self._request("call", number, name, arguments, options, released)

    def resolve(self, reference: Reference) -> object:
        """Return the stand-in for a reference."""
        if reference.kind == PROCESS:
            return RemoteProcess(self, reference.number, reference.known)
        if reference.kind == REPLICA:
            return RemoteObject(self, reference.number, LocalCopy)
        original = RemoteObject(self, reference.number, object)

        def invoke(name: str, arguments: tuple[object, ...], options: Mapping[str, object]) -> Any:
            return original._call(name, *arguments, **options)

        return new_proxy(reference.known, cast(Resource, None), invoke)


class RemoteObject:
    """An object of the monitor, with the members of ``interface``."""

    def __init__(self, objects: MonitorObjects, number: int, interface: type) -> None:
        self._objects = objects
        self._interface = interface
        self.number = number

    def __getattr__(self, name: str) -> Any:
        member = None if name.startswith("_") else vars(self._interface).get(name)
        if member is None:
            raise AttributeError(f"a {self._interface.__name__} has no attribute {name!r}")
        if inspect.isfunction(member):
            return partial(self._call, name)
        return self._objects.read(self.number, name)

    def _call(self, name: str, /, *arguments: object, **options: object) -> Any:
        return self._objects.call(self.number, name, *arguments, **options)

    def __del__(self) -> None:
        if self.number >= FIRST_REFERENCE:
            self._objects.released.append(self.number)


class RemoteProcess(RemoteObject):
    """A process that the monitor has started for the resource."""

    def __init__(self, objects: MonitorObjects, number: int, pid: int) -> None:
        super().__init__(objects, number, Process)
        self.pid = pid


class RemoteProperties:
    """The private properties. A change is made in the monitor, whose reply renews the copy."""

    def __init__(self, objects: MonitorObjects) -> None:
        self._call = partial(objects.call, PROPERTIES)
        self.copy = PropertyView({})

    def __getitem__(self, name: str) -> PropertyValue:
        return self.copy[name]

    def __contains__(self, name: object) -> bool:
        return name in self.copy

    def __iter__(self) -> Iterator[str]:
        return iter(self.copy)

    def __setitem__(self, name: str, value: PropertyValue) -> None:
        self._call("__setitem__", name, value)

    def __delitem__(self, name: str) -> None:
        self._call("__delitem__", name)

    def __getattr__(self, name: str) -> Any:
        if name == "get":
            return self.copy.get
        if name in ("latest", "is_stored", "take_latest"):
            return partial(self._call, name)
        raise AttributeError(f"the properties have no attribute {name!r}")


class RemoteResource(RemoteObject):
    """The handle. ``clussvc.plugin.types.base.Resource`` documents the interface."""

    def __init__(self, objects: MonitorObjects, watch: Callable[[int, Callable[[], None] | None], None]) -> None:
        """``watch`` sets or removes the handler of a descriptor."""
        super().__init__(objects, HANDLE, Resource)
        self.properties = RemoteProperties(objects)
        self._fds = WatchedFds(watch, self.raise_warning)
        self._waiter = _RemoteWaiter(objects)
        self._spec: ResourceSpec

    def __getattr__(self, name: str) -> Any:
        return getattr(self._spec, name) if name in _FROM_SPEC else super().__getattr__(name)

    def _note_state(self, state: HandleState) -> None:
        spec = self._spec = state.spec
        self.id = spec.resource
        self.properties.copy = PropertyView(state.values)
        names = (spec.name, spec.base_name, spec.group_name, spec.node_name)
        known = (masking.Properties(private, spec.secret_names, names) for private in (spec.private, state.values))
        masking.know_properties(spec.resource, *known)

    def provider(self, type_name: str) -> ProviderHandle:
        return provider_in(self._spec, type_name)

    def providers(self, type_name: str) -> tuple[ProviderHandle, ...]:
        return providers_in(self._spec, type_name)

    def hand_over_processes(self, successor: object) -> bool:
        return False  # No other resource is in this process.

    def wait_until[T](
        self,
        question: Callable[[], T],
        *,
        limit_ms: int | None = None,
        every_ms: int = 100,
        retry_on: tuple[type[Exception], ...] | None = None,
    ) -> T:
        return wait_until(self._waiter, question, limit_ms, every_ms, retry_on)

    def watch_fd(self, fd: int, handler: Callable[[], None]) -> None:
        self._fds.watch(fd, handler)

    def unwatch_fd(self, fd: int) -> None:
        self._fds.unwatch(fd)


class _RemoteWaiter:
    def __init__(self, objects: MonitorObjects) -> None:
        self._call = partial(objects.call, HANDLE)

    def plan_wait(self, limit_ms: int | None) -> WaitPlan:
        return cast(WaitPlan, self._call("plan_wait", limit_ms))

    def pause(self, pause_ms: int) -> None:
        self._call("pause", pause_ms)

    def still_busy(self) -> None:
        self._call("still_busy")

    def is_loading(self) -> bool:
        return bool(self._call("is_loading"))
