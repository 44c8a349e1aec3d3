"""The stand-in for the class in a package's module ``handler``.

The service checks the role, repeats no change, and assesses and executes the update, as for any other handler. A host
converts the arguments, and runs the package's method.
"""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import Any, ClassVar, Final, cast

from clussvc.admin.access import ClusterAccess
from clussvc.admin.handlers.base import DeferredUpdate, Handler, Refused
from clussvc.admin.handlers.dispatch import converted_arguments, forwards
from clussvc.admin.operations.in_service import HandlerConnection
from clussvc.admin.packages import discovery
from clussvc.admin.packages.handler_class import handler_class
from clussvc.admin.packages.hosted import declarations, remote
from clussvc.admin.packages.hosted.declarations import Described
from clussvc.admin.packages.hosts import pool
from clussvc.admin.packages.hosts.host import Callbacks, Offered
from clussvc.admin.packages.hosts.inside import Parent
from clussvc.admin.packages.manifest import Manifest
from clussvc.admin.roles import Caller, Role
from clussvc.api.engine.cluster import Cluster, Failed
from clussvc.api.requests import DECLARED, Change, ChangeType, Declaration, Plain, StartType
from clussvc.model.config import Config
from clussvc.model.security.risks import Risk
from clussvc.state.updates import Update
from clussvc.system.codec import to_plain


class HostedHandler(Handler):
    """Forwards the requests of an installed package."""

    manifest: ClassVar[Manifest]
    package_base: ClassVar[type[Handler]]
    """The class from which the package's own one derives."""

    @classmethod
    def _call_host(cls, function: Callable[..., Any], *arguments: object, **options: Any) -> Any:
        part = "handler" if discovery.has_part(cls.manifest, "handler") else "requests"
        module = f"{cls.manifest.package}.{part}"
        return pool.call(cls.manifest, module, function, cls.manifest, cls.package_base, *arguments, **options)

    def _forward(self, method: str, arguments: Plain, identifier: str = "") -> Any:
        connection = HandlerConnection(self.access, self.caller, self.kinds, runs_jobs=True)
        requests = {**remote.connection_requests(connection), "batch": self._batch}
        lookups: Offered = {
            **remote.access_lookups(self.access),
            "config": lambda: self.config,
            "handler": functools.partial(remote.call_method, self),
        }
        callbacks = Callbacks(requests=requests, lookups=lookups)
        state = {name: getattr(self, name) for name in ("reason", "accepted", "in_batch")}
        try:
            result, notes, risks = self._call_host(
                run_method, method, arguments, identifier, self.caller, state, callbacks=callbacks
            )
        except Failed as failed:
            raise Refused(failed.report) from None
        self.notes += notes
        self.risks += risks
        return result

    def _batch(self, changes: list[Change], identifier: str) -> Update:
        return self.batch_of(changes).build(identifier)


def hosted_handler_class(manifest: Manifest, package_base: type[Handler]) -> type[Handler]:
    """Return the handler class for an installed package, and declare its requests. Raises ClusterError."""
    attributes = {"manifest": manifest, "package_base": package_base}
    kind = cast("type[HostedHandler]", type(f"{manifest.object}Handler", (HostedHandler,), attributes))
    for described in kind._call_host(describe_requests):
        declared = declarations.stand_in(described)
        declared.convert = functools.partial(kind._call_host, check_arguments, declared.method)
        if not isinstance(declared, StartType):
            setattr(kind, declared.method, _forwarding_method(declared))
    return kind


def _forwarding_method(declared: Declaration) -> Callable[..., Plain]:
    def forward(handler: HostedHandler, /, **arguments: Any) -> Any:
        run = functools.partial(handler._forward, declared.method, arguments)
        return DeferredUpdate(run) if isinstance(declared, ChangeType) else run()

    forward.__name__ = declared.method
    return forwards(declared)(forward)


# --- in the host -----------------------------------------------------------------------------------------------------


class _InHost(Handler):
    """Replaces the parts of a handler that need the service."""

    parent: Parent

    @property
    def config(self) -> Config:
        return self.access.config()

    @property
    def cluster(self) -> Cluster:
        return Cluster(remote.RemoteConnection(self.parent))

    def batch_of(self, changes: list[Change]) -> DeferredUpdate:
        def build(identifier: str) -> Update:
            return cast("Update", self.parent.ask("batch", [*map(remote.with_plain_arguments, changes)], identifier))

        return DeferredUpdate(build)

    def require(self, role: Role) -> None:
        self.parent.ask("handler", "require", (role,), {})

    def require_accepted(self, *risks: Risk) -> None:
        self.parent.ask("handler", "require_accepted", risks, {})


_classes_in_host: Final[dict[Manifest, type[_InHost]]] = {}


def _class_in_host(manifest: Manifest, base: type[Handler]) -> type[_InHost]:
    if manifest not in _classes_in_host:
        _classes_in_host[manifest] = _adapted_class(manifest, base)
    return _classes_in_host[manifest]


def _adapted_class(manifest: Manifest, base: type[Handler]) -> type[_InHost]:
    own = handler_class(manifest, base)
    # The package may override what _InHost replaces, so its class comes first.
    replacing = type(base.__name__, (_InHost, base), {})
    bases = (replacing,) if own is base else (own, replacing)
    return cast("type[_InHost]", type(own.__name__, bases, {"manifest": manifest}))


def describe_requests(_parent: Parent, manifest: Manifest, base: type[Handler]) -> list[Described]:
    """Return the package's requests. Raises ClusterError if its handler does not answer them."""
    _class_in_host(manifest, base)
    return [*map(declarations.describe, DECLARED[manifest.object].values())]


def check_arguments(_parent: Parent, manifest: Manifest, base: type[Handler], method: str, arguments: Plain) -> Plain:
    """Return the arguments in their normal form. Raises Refused if one does not have the declared type."""
    _class_in_host(manifest, base)
    checked: Plain = to_plain(converted_arguments(DECLARED[manifest.object][method], arguments))
    return checked


def run_method(
    parent: Parent,
    manifest: Manifest,
    base: type[Handler],
    method: str,
    arguments: Plain,
    identifier: str,
    caller: Caller,
    state: Plain,
) -> tuple[Any, list[str], list[Risk]]:
    """Return the result of a query or the update of a change, with the notes and risks that the method has added."""
    handler = _class_in_host(manifest, base)(cast("ClusterAccess", remote.RemoteAccess(parent)), caller, {})
    vars(handler).update(state, parent=parent)
    declared = DECLARED[manifest.object][method]
    result = getattr(type(handler), method).__wrapped__(handler, **converted_arguments(declared, arguments))
    if isinstance(result, DeferredUpdate):
        result = result.build(identifier)
    return result if isinstance(declared, ChangeType) else to_plain(result), handler.notes, handler.risks
