"""Structured arguments of the requests that deployments make."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from clussvc.api.support.arguments import Assigned


@dataclass(frozen=True, slots=True, kw_only=True)
class Source:
    """What is deployed: a document, properties of a resource, or a revision of a group."""

    document: dict[str, Any] | None = None
    resource: str = ""
    common: tuple[Assigned, ...] = ()
    private: tuple[Assigned, ...] = ()
    group: str = ""
    revision: int | None = None
    restore_secrets: bool = False
    """The revision also brings back the secrets that were changed since."""
    revert: bool = False
    """Instead, each group returns to the revision that it had before the running deployment."""
    prune: bool = False
    """The resources that the document's groups lack are deleted."""
    reset: tuple[str, ...] = ()
    """The private properties of the resource that return to their defaults."""


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupPlan:
    """What a deployment does to one group. The lists have names of resources."""

    name: str
    revision: int
    restores: int = 0
    """The revision to which a rollback returns."""
    first: bool = False
    """The group has no revision to return to."""
    running: bool = False
    """The group is set to online before the deployment."""
    rolls: bool = False
    """Its instances are replaced one at a time."""
    min_healthy_s: int = 0
    pending_timeout_s: int = 0
    """The longest PendingTimeout of its resources."""
    changed: tuple[str, ...] = ()
    """The running resources that get other private properties."""
    added: tuple[str, ...] = ()
    deleted: tuple[str, ...] = ()
    start: tuple[str, ...] = ()
    start_first: tuple[str, ...] = ()
    """Those of ``start`` that a resource which stays is going to depend on."""
    stop: tuple[str, ...] = ()
    restore_first: tuple[str, ...] = ()
    """Those of ``stop`` that a revert starts first, because a resource that stays has depended on them."""
