"""The administration API: every request with its arguments, result and role, declared once.

There is one module for each Pyro5 object. Front ends and operations build requests with them::

    rows = client.send(api.group.status("WEB"))
    client.send(api.group.move("WEB", "NODE2"))

A module is imported when it is first used, because imports take most of a command's run time.
"""

from __future__ import annotations

import importlib
from typing import TYPE_CHECKING

from clussvc.api.requests import DECLARED, MODULES, WORDS, Declaration

if TYPE_CHECKING:
    from clussvc.api import cluster as cluster
    from clussvc.api import configuration as configuration
    from clussvc.api import deployment as deployment
    from clussvc.api import event_stream as event_stream
    from clussvc.api import fence as fence
    from clussvc.api import group as group
    from clussvc.api import http_api as http_api
    from clussvc.api import insight as insight
    from clussvc.api import net_interface as net_interface
    from clussvc.api import network as network
    from clussvc.api import nlb as nlb
    from clussvc.api import node as node
    from clussvc.api import operation as operation
    from clussvc.api import patch as patch
    from clussvc.api import resource as resource
    from clussvc.api import resource_type as resource_type
    from clussvc.api import self_fence as self_fence
    from clussvc.api import token as token
    from clussvc.api import upkeep as upkeep

    __all__ = ["declarations", "find"]
else:

    def __getattr__(name: str) -> object:
        for object_, word in WORDS.items():
            if word == name:
                return importlib.import_module(MODULES[object_], __name__)
        raise AttributeError(name)


def find(object_: str, method: str) -> Declaration | None:
    """Return the declaration with these names. That of a package is known only once it is loaded."""
    if object_ in MODULES:
        importlib.import_module(MODULES[object_], __name__)
    return DECLARED.get(object_, {}).get(method)


def declarations() -> list[Declaration]:
    """Return the declarations of all objects except those of packages, in the order of the reference."""
    for module in MODULES.values():
        importlib.import_module(module, __name__)
    return [declaration for object_ in MODULES for declaration in DECLARED[object_].values()]
