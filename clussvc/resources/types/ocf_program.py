"""The program of an OCF agent: where it is, how it is called, and what its answers mean."""

from __future__ import annotations

import functools
import os
import re
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from clussvc.model.agents import ALSO_ALONE, why_useless
from clussvc.model.errors import ClusterError
from clussvc.resources.types.asked_program import ask_program
from clussvc.resources.types.ocf_metadata import TIMEOUT_MS, Metadata, parse_metadata

ASK_LIMIT_MS: Final = 5_000
"""How long an agent may take to say what it is."""
STATE_FOLDER: Final = Path("/run/resource-agents")
_REASON: Final = "ocf-exit-reason:"

RUNNING: Final = 0
BAD_ARGUMENTS: Final = 2
NOT_INSTALLED: Final = 5
NOT_CONFIGURED: Final = 6
NOT_RUNNING: Final = 7
PROMOTED: Final = frozenset({8, 191})
ALIVE: Final = frozenset({RUNNING, 8, 190, 191})
"""Running; as the promoted one; and both with a service that is worse than it should be."""
CANNOT_RUN: Final = frozenset({BAD_ARGUMENTS, NOT_INSTALLED, NOT_CONFIGURED})
"""The agent sees no service here, and no way to one."""

_MEANINGS: Final[Mapping[int, str]] = {
    0: "running",
    1: "an error",
    2: "bad arguments",
    3: "an action that it does not know",
    4: "no permission",
    5: "something is not installed",
    6: "wrongly configured",
    7: "not running",
    8: "running as the promoted one",
    9: "failed as the promoted one",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Agent:
    """An agent by its provider and type."""

    provider: str
    type: str

    def __str__(self) -> str:
        return f"ocf:{self.provider}:{self.type}"

    @property
    def path(self) -> Path:
        """Where its program is, or would be."""
        return _root() / "resource.d" / self.provider / self.type

    def is_installed(self) -> bool:
        """Whether this node has it."""
        return self.path.is_file() and os.access(self.path, os.X_OK)

    def metadata(self) -> Metadata:
        """What it says of itself. Raises ClusterError: ``agent-not-installed``, ``agent-broken``, ``command-stuck``."""
        if not self.is_installed():
            raise ClusterError(
                "agent-not-installed",
                f"the agent {self} is not installed on this node: there is no program {self.path}. The agents of the"
                " distribution are in its package resource-agents",
            )
        stat = self.path.stat()
        return _metadata(self, stat.st_mtime_ns, stat.st_size)

    @property
    def needs_leader(self) -> bool:
        """Whether it serves only where it is promoted. Raises what ``metadata`` raises."""
        return self.metadata().promotable and self.type not in ALSO_ALONE

    def refusal(self, parameters: Mapping[str, str]) -> str:
        """Why this cluster cannot use it; empty: it can."""
        why = why_useless(self.type, parameters)
        return f"the agent {self} does not work in this cluster: {why}" if why else ""

    def environment(self, instance: str, parameters: Mapping[str, str], node: str, stand_ins: Path) -> dict[str, str]:
        """What is the same for all of its actions."""
        path = f"{stand_ins}:/usr/sbin:/usr/bin:/sbin:/bin:{os.environ.get('PATH', '')}"
        return {
            "PATH": path.rstrip(":"),
            "HA_SBIN_DIR": str(stand_ins),
            "OCF_ROOT": str(_root()),
            "OCF_RA_VERSION_MAJOR": "1",
            "OCF_RA_VERSION_MINOR": "1",
            "OCF_RESOURCE_INSTANCE": instance,
            "OCF_RESOURCE_PROVIDER": self.provider,
            "OCF_RESOURCE_TYPE": self.type,
            "OCF_EXIT_REASON_PREFIX": _REASON,
            "OCF_RESKEY_crm_feature_set": "3.16.2",
            "OCF_RESKEY_CRM_meta_on_node": node or os.uname().nodename,
            **{f"OCF_RESKEY_{name}": value for name, value in parameters.items()},
        }


def find_agent(name: str) -> Agent:
    """``ocf:heartbeat:pgsql``, ``heartbeat/pgsql`` or ``pgsql``. Raises ClusterError(``bad-property``)."""
    words = re.split(r"::?|/", name.strip())
    if words[0] == "ocf":
        words = words[1:]
    if len(words) == 1:
        words = ["heartbeat", *words]
    if len(words) != 2 or not all(re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9_.-]*", word) for word in words):
        raise ClusterError(
            "bad-property", f"Agent is {name!r}; name an agent as ocf:heartbeat:IPaddr2, heartbeat/IPaddr2 or IPaddr2"
        )
    return Agent(provider=words[0], type=words[1])


def of_action(action: str, timeout_ms: int, *, depth: int = 0, every_ms: int = 0) -> dict[str, str]:
    """What an agent is told of a single action. A monitor that is not repeated is a mere look (a *probe*).

    It is told of no less time than Pacemaker gives: from that it reckons how often it tries, and some would not try at
    all. One that uses more than it has is killed, and called again where that matters.
    """
    return {
        "OCF_CHECK_LEVEL": str(depth),
        "OCF_RESKEY_CRM_meta_name": action,
        "OCF_RESKEY_CRM_meta_timeout": str(max(timeout_ms, TIMEOUT_MS)),
        "OCF_RESKEY_CRM_meta_interval": str(every_ms),
    }


def explained(status: int, output: str) -> str:
    """An answer in words: what it means, and the reason that the agent gives."""
    reasons = [line.partition(_REASON)[2].strip() for line in output.splitlines() if _REASON in line]
    lines = [line.strip() for line in output.splitlines() if line.strip()]
    why = "; ".join(dict.fromkeys(filter(None, reasons))) or (lines[-1] if lines and status != NOT_RUNNING else "")
    if status < 0:
        return f"it was ended by signal {-status}" + (f": {why[:500]}" if why else "")
    return f"{status} ({_MEANINGS.get(status, 'no answer that OCF knows')})" + (f": {why[:500]}" if why else "")


def _root() -> Path:
    return Path(os.environ.get("OCF_ROOT") or "/usr/lib/ocf")


@functools.lru_cache(maxsize=256)
def _metadata(agent: Agent, changed_ns: int, size: int) -> Metadata:
    """The file counts as another one when it was changed."""
    environment = {**os.environ, **agent.environment("metadata", {}, "", Path("/nonexistent"))}
    said = ask_program([str(agent.path), "meta-data"], environment, ASK_LIMIT_MS)
    if said.endless:
        raise ClusterError("agent-broken", f"the agent {agent} prints metadata without end")
    if said.status != 0:
        told = explained(said.status, said.errors.decode(errors="replace"))
        raise ClusterError("agent-broken", f"the agent {agent} does not tell its metadata; it answers {told}")
    return parse_metadata(str(agent), said.output.decode(errors="replace"))
