"""The entry point ``check_config`` of the types that put an address on a network interface."""

from __future__ import annotations

from collections.abc import Callable, Collection

from clussvc.model.errors import ClusterError
from clussvc.resources.types.trial import Trial


def missing_interface(trial: Trial, properties: Collection[str], find: Callable[[], object]) -> list[str]:
    """A problem if one of the properties is being set and ``find`` raises ClusterError(``no-interface``).

    A link that is merely down is no typing error.
    """
    if not {name.casefold() for name in properties} & {name.casefold() for name in trial.changed}:
        return []
    try:
        find()
    except ClusterError as error:
        if error.code == "no-interface":
            return [error.message.replace("this node", trial.node or "this node", 1)]
    return []
