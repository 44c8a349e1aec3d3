"""Checks and reloads the features and Settings of a File Server."""

from __future__ import annotations

from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.resources.config_check import Remark
from clussvc.plugin.types.base import Resource
from clussvc.plugin.types.config_check import Trial
from clussvc.resources.types.shares.smb_conf import global_section
from clussvc.resources.types.shares.smb_options import checks, lines
from clussvc.resources.types.shares.smb_options.properties import SERVER_PROPERTIES, Values, settings_of
from clussvc.resources.types.shares.smb_server import PORT, SmbServer, running_server

RELOAD_TIMEOUT_MS: Final = 20_000
"""Longer than the timeout for stopping, because a slow smbcontrol on a busy node must not make the resource fail."""


def check_config(values: Values, trial: Trial) -> list[str]:
    """Run ``testparm`` on the Settings. For a running server, also check its modules and remark on a restart."""
    running = running_server(trial, values.get("StateFolder")) if trial.online else None
    if running is not None:
        if lacking := checks.missing_modules(values):
            return lacking
        if lines.needing_restart(running.shares.options(), values):
            trial.remark(Remark.CANNOT_RELOAD)
    if not settings_of(values):
        return []
    checks.remark_on_modules(values, trial)
    head = global_section("check", ["127.0.0.1"], PORT, str(trial.folder), str(trial.folder))
    return checks.run_testparm(trial, head + lines.server_text(values))


def options_of(resource: Resource) -> Values:
    """Return the features and Settings of a File Server. Raises ClusterError if a module is missing."""
    values = {
        each.name: resource.properties[each.name] for each in SERVER_PROPERTIES if each.name in resource.properties
    }
    if lacking := checks.missing_modules(values):
        raise ClusterError("not-ready", "; ".join(lacking))
    return values


def reload(server: SmbServer, resource: Resource) -> bool:
    """Apply the resource's features and Settings. Return False, and apply nothing, if one needs a restart."""
    values = options_of(resource)
    if lines.needing_restart(server.shares.options(), values):
        return False
    server.shares.set_options(values)
    server.reload(lambda argv: resource.run(argv, limit_ms=RELOAD_TIMEOUT_MS))
    return True
