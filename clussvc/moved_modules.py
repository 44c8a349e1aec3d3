"""Keeps a process of release 0.4.0 working after pip has replaced its files by those of this release.

Such a process imports some modules on first use, by their former names. Each of these names is a file that only calls
:func:`forward`. Later releases need none of this; see :mod:`clussvc.linux.process.own_sources`.
"""

from __future__ import annotations

import functools
import importlib
import sys
from typing import Final

MOVED: Final = {
    "clussvc.admin.deployment": "clussvc.deployment.handler",
    "clussvc.api.deployment": "clussvc.deployment.requests",
    "clussvc.api.patch": "clussvc.patching.requests",
    "clussvc.api.support.deployments": "clussvc.deployment.arguments",
    "clussvc.operations.kinds.deployment": "clussvc.deployment.operations",
    "clussvc.operations.kinds.patching": "clussvc.patching.operations",
    "clussvc.resources.cloud": "clussvc.resource_manager.cloud",
    "clussvc.resources.hooks": "clussvc.resource_manager.hooks",
    "clussvc.resources.known_types": "clussvc.resource_manager.known_types",
    "clussvc.resources.replicas": "clussvc.replication.rules",
    "clussvc.resources.sdk.replication": "clussvc.replication.sdk",
    "clussvc.resources.sdk.switchover": "clussvc.replication.sdk.switchover",
    "clussvc.resources.types.replica_type": "clussvc.replication.replica_type",
    "clussvc.resources.types.replication": "clussvc.replication",
    "clussvc.service.patching": "clussvc.patching.node",
}
"""The present names of the modules and packages that 0.4.0 imports late, or whose classes it shares with those."""
EXTENDED: Final = (
    "clussvc.admin.redaction",
    "clussvc.linux.clock",
    "clussvc.model.security.redaction",
    "clussvc.model.security.secrets",
    "clussvc.resources.sdk.paths",
    "clussvc.resources.sdk.server_checks",
    "clussvc.resources.types.application.settings",
    "clussvc.resources.types.network.keytab",
)
"""Modules from which late modules import names that 0.4.0 lacks. They keep no state, so both versions can be loaded."""


def present_name(former: str) -> str | None:
    """Return the name to which a module has moved."""
    for old, new in MOVED.items():
        if former == old or former.startswith(f"{old}."):
            return new + former.removeprefix(old)
    return None


def forward(former: str) -> None:
    """Make the module that is being imported under a former name the same as the present one."""
    present = present_name(former)
    assert present is not None
    sys.modules[former] = importlib.import_module(present)


@functools.cache
def adapt_earlier_process() -> None:
    """In a process of an earlier release, prepare the loaded modules for those of this one.

    A moved module gets its present name too, so that no class exists twice. Such a process has already imported
    ``clussvc`` itself, so this is called by new modules that the late ones import first.
    """
    if "clussvc.resources.monitor" not in sys.modules:
        return
    for name in EXTENDED:
        sys.modules.pop(name, None)
    for former, module in sys.modules.copy().items():
        present = present_name(former)
        is_own = not hasattr(module, "__path__") and not hasattr(module, "forward")
        if present is not None and is_own:
            sys.modules.setdefault(present, module)
