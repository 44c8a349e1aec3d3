"""Pulls an image with root's logins to its registry.

podman itself finds the logins in root's home directory. A plain ``podman login`` writes to the runtime directory of the
user's session instead, which a service does not know.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from clussvc.resources.types.container.container import PODMAN
from clussvc.rollouts.deployment.node.output import HookOutput
from clussvc.rollouts.deployment.node.supervisor import Supervisor, Unsuccessful
from clussvc.system.guarded import GuardedPath
from clussvc.system.process.launch import Launch
from clussvc.system.process.run_as import RunAs

SESSION_DIRECTORY: Final = "/run/user/0"
LASTING_LOGINS: Final = "/root/.config/containers/auth.json"
_REFUSAL: Final = re.compile(
    r"unauthorized|forbidden|(?<!permission )denied|authentication required|invalid username", re.I
)
"""How podman and the common registries report a missing or wrong login."""


def pull(supervisor: Supervisor, image: str, output: HookOutput) -> None:
    """Pull an image. Raises like ``Supervisor.run``."""
    environments: list[Mapping[str, str]] = [{}]
    if _has_safe_session_logins():
        environments.append({"XDG_RUNTIME_DIR": SESSION_DIRECTORY})
    for environment in environments:
        launch = Launch(argv=[*PODMAN, "pull", "--", image], directory="/", environment=environment)
        try:
            supervisor.run(launch, RunAs(), output, limited=False)
        except Unsuccessful as ended:
            if ended.state.exit_status is None or not _REFUSAL.search(output.last_line):
                raise
            refused = ended.state
        else:
            return
    login = f"podman login --authfile {LASTING_LOGINS} {_registry_of(image)}"
    reason = f"was refused by the registry. Check the image's name, or run '{login}' on every node"
    raise Unsuccessful(replace(refused, reason=reason))


def _has_safe_session_logins() -> bool:
    """Return whether root's session has logins that no other user could have written. They can name a program."""
    logins = GuardedPath(SESSION_DIRECTORY, "containers/auth.json")
    try:
        return not logins.exposure() and logins.is_file()
    except OSError:
        return False


def _registry_of(image: str) -> str:
    """Return the host in the name of an image, or a placeholder for a short name."""
    host, slash, _ = image.partition("/")
    is_host = "." in host or ":" in host or host == "localhost"
    return host if slash and is_host else "REGISTRY"
