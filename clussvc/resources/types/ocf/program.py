"""OCF agent executable: its location, its environment variables, and the meaning of its exit statuses."""

from __future__ import annotations

import functools
import os
import re
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.resources.ocf_agents import RUN_UNPROMOTED, unsupported_reason
from clussvc.plugin import masking
from clussvc.plugin.sdk.run_command import run_command
from clussvc.resources.types.ocf.metadata import TIMEOUT_MS, Metadata, parse_metadata
from clussvc.system.guarded import GuardedPath
from clussvc.system.host.distribution import package_hint

METADATA_TIMEOUT_MS: Final = TIMEOUT_MS
"""Timeout for the ``meta-data`` action. Agents run many programs even for that, and a timeout fails the start."""
STATE_DIRECTORY: Final = GuardedPath("/run/resource-agents")
_REASON: Final = "ocf-exit-reason:"

RUNNING: Final = 0
BAD_ARGUMENTS: Final = 2
NOT_INSTALLED: Final = 5
NOT_CONFIGURED: Final = 6
NOT_RUNNING: Final = 7
PROMOTED: Final = frozenset({8, 191})
ALIVE: Final = frozenset({RUNNING, 8, 190, 191})
"""Running, promoted, and the degraded variant of each."""
CANNOT_RUN: Final = frozenset({BAD_ARGUMENTS, NOT_INSTALLED, NOT_CONFIGURED})
"""Statuses by which the agent reports that its service cannot run on this node."""

_MEANINGS: Final[Mapping[int, str]] = {
    0: "running",
    1: "generic error",
    2: "invalid arguments",
    3: "unimplemented action",
    4: "insufficient privileges",
    5: "not installed",
    6: "not configured",
    7: "not running",
    8: "promoted",
    9: "failed while promoted",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Agent:
    """An OCF agent, identified by its provider and type."""

    provider: str
    type: str

    def __str__(self) -> str:
        return f"ocf:{self.provider}:{self.type}"

    @property
    def path(self) -> Path:
        """The path of the executable, whether or not it exists."""
        return _root() / "resource.d" / self.provider / self.type

    def is_installed(self) -> bool:
        """Return whether this node has the agent."""
        return self.path.is_file() and os.access(self.path, os.X_OK)  # unguarded: an installed agent

    def metadata(self) -> Metadata:
        """Return the agent's metadata. Raises ClusterError: ``agent-not-installed``, ``agent-broken``,
        ``command-stuck``.
        """
        if not self.is_installed():
            raise ClusterError(
                "agent-not-installed",
                f"the agent {self} is not installed: there is no program {self.path}. The agents of the"
                f" distribution are in its package {package_hint('resource-agents')}",
            )
        stat = self.path.stat()
        return _metadata(self, stat.st_mtime_ns, stat.st_size)

    @property
    def needs_promotion(self) -> bool:
        """Whether the agent works only when it is promoted. Raises the errors of ``metadata``."""
        return self.metadata().promotable and self.type not in RUN_UNPROMOTED

    def refusal(self, parameters: Mapping[str, str]) -> str:
        """Return why this cluster cannot use the agent; empty if it can."""
        reason = unsupported_reason(self.type, parameters)
        return f"the agent {self} does not work in this cluster: {reason}" if reason else ""

    def environment(self, instance: str, parameters: Mapping[str, str], node: str, shims: Path) -> dict[str, str]:
        """Return the environment variables that are common to all actions."""
        path = f"{shims}:/usr/sbin:/usr/bin:/sbin:/bin:{os.environ.get('PATH', '')}"
        return {
            "PATH": path.rstrip(":"),
            "HA_SBIN_DIR": str(shims),
            "OCF_ROOT": str(_root()),
            "OCF_RA_VERSION_MAJOR": "1",
            "OCF_RA_VERSION_MINOR": "1",
            "OCF_RESOURCE_INSTANCE": instance,
            "OCF_RESOURCE_PROVIDER": self.provider,
            "OCF_RESOURCE_TYPE": self.type,
            "OCF_EXIT_REASON_PREFIX": _REASON,
            "OCF_RESKEY_crm_feature_set": "3.16.2",
            "OCF_RESKEY_CRM_meta_on_node": node or os.environ.get("CLUSSVC_NODE") or os.uname().nodename,
            **{f"OCF_RESKEY_{name}": value for name, value in parameters.items()},
        }


def find_agent(name: str) -> Agent:
    """Parse ``ocf:heartbeat:pgsql``, ``heartbeat/pgsql`` or ``pgsql``. Raises ClusterError(``bad-property``)."""
    parts = re.split(r"::?|/", name.strip())
    if parts[0] == "ocf":
        parts = parts[1:]
    if len(parts) == 1:
        parts = ["heartbeat", *parts]
    if len(parts) != 2 or not all(re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9_.-]*", part) for part in parts):
        raise ClusterError(
            "bad-property", f"Agent is {name!r}; name an agent as ocf:heartbeat:IPaddr2, heartbeat/IPaddr2 or IPaddr2"
        )
    return Agent(provider=parts[0], type=parts[1])


def action_environment(action: str, timeout_ms: int, *, depth: int = 0, every_ms: int = 0) -> dict[str, str]:
    """Return the environment variables for one action. A monitor with interval 0 is a *probe*.

    The agent is never given a timeout below Pacemaker's default. Agents derive their number of attempts from it, and
    some would make none. An agent that exceeds the real timeout is killed, and called again where that matters.
    """
    return {
        "OCF_CHECK_LEVEL": str(depth),
        "OCF_RESKEY_CRM_meta_name": action,
        "OCF_RESKEY_CRM_meta_timeout": str(max(timeout_ms, TIMEOUT_MS)),
        "OCF_RESKEY_CRM_meta_interval": str(every_ms),
    }


def describe_exit(status: int, output: str) -> str:
    """Describe an exit status, with the reason that the agent printed."""
    reasons = [line.partition(_REASON)[2].strip() for line in output.splitlines() if _REASON in line]
    lines = [line.strip() for line in output.splitlines() if line.strip()]
    reason = "; ".join(dict.fromkeys(filter(None, reasons))) or (lines[-1] if lines and status != NOT_RUNNING else "")
    reason = masking.head(reason, 500)
    if status < 0:
        return f"no status (killed by signal {-status})" + (f": {reason}" if reason else "")
    return f"{status} ({_MEANINGS.get(status, 'not an OCF status')})" + (f": {reason}" if reason else "")


def _root() -> Path:
    return Path(os.environ.get("OCF_ROOT") or "/usr/lib/ocf")  # unguarded: the installed agents


@functools.lru_cache(maxsize=256)
def _metadata(agent: Agent, changed_ns: int, size: int) -> Metadata:
    """Run ``meta-data``. The modification time and size are part of the cache key."""
    environment = {**os.environ, **agent.environment("metadata", {}, "", GuardedPath("/nonexistent"))}
    result = run_command([str(agent.path), "meta-data"], environment, METADATA_TIMEOUT_MS)
    if result.overflowed:
        raise ClusterError("agent-broken", f"the agent {agent} prints endless metadata")
    if result.status != 0:
        detail = describe_exit(result.status, result.errors.decode(errors="replace"))
        raise ClusterError("agent-broken", f"meta-data of the agent {agent} returned {detail}")
    return parse_metadata(str(agent), result.output.decode(errors="replace"))
