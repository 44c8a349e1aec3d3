"""Network interface check: the entry point ``check_config`` of the types that put an address on an interface."""

from __future__ import annotations

from collections.abc import Callable, Collection

from clussvc.model.errors import ClusterError
from clussvc.model.facts.resources.readiness import NoInterfaceInSubnet, NoSuchInterface
from clussvc.plugin.types.config_check import Trial


def missing_interface(trial: Trial, properties: Collection[str], find: Callable[[], object]) -> list[str]:
    """Report a problem if one of ``properties`` is being set and ``find`` raises ClusterError(``no-interface``).

    An interface that exists but is down is not reported.
    """
    if not {name.casefold() for name in properties} & {name.casefold() for name in trial.changed}:
        return []
    try:
        find()
    except ClusterError as error:
        if isinstance(error.message, NoSuchInterface | NoInterfaceInSubnet):
            return [error.message.with_fields(node=trial.node)]
    return []
