"""In-place restart (hot restart): the service re-executes the installed program and keeps its monitors as children.

See docs/decisions/membership.md.

It allows an in-place upgrade with zero downtime for the resources.
"""

from __future__ import annotations

import contextlib
import os
import subprocess
import sys
import threading
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final, NoReturn

from clussvc.admin.access import ClusterAccess
from clussvc.groups.owner.restart_state import RestartState, on_other_clock, unsupported_reason
from clussvc.migrations.monitors import restart_obstacle
from clussvc.migrations.sentences.translation import as_of_level_4
from clussvc.model.errors import ClusterError, error_text
from clussvc.model.facts.texts import facts_of
from clussvc.model.ports.clock import Clock
from clussvc.model.states import NodePhase
from clussvc.model.tags import tagged
from clussvc.monitor.fencing.self_fence import parse_methods
from clussvc.plugin.monitor_link.connection import MonitorDescriptors
from clussvc.quorum.membership.self_fencing import WATCHDOG_S_MIN
from clussvc.setup.node_config import NodeConfig
from clussvc.system import codec
from clussvc.system.clock import boottime_lead_ms
from clussvc.system.process.installation import installed_prefix, releases
from clussvc.system.syscalls import memfd_create

VARIABLE: Final = "CLUSSVC_HANDOVER"
BYTES_MAX: Final = 1 << 30
REQUEST_EXPIRY_MS: Final = 3_000
"""Lifetime of a restart request. The client must keep repeating it, so that no restart happens unexpectedly later."""
PROBE_TIMEOUT_S: Final = 20
PROBE_VALID_MS: Final = 30_000

PROTOCOL_VERSION: Final = "1"
"""Version of everything that survives an in-place restart: ``Handover``, the monitor protocol, the lease in shared
memory, and the facts given to NLB hosts.

A release can take over the monitors of another only if both have the same version. Raise it when any of these changes
in layout or meaning, except by a new field that has a default; tests/unit/formats detects changes of layout.
"""


@tagged("Handover")
@dataclass(frozen=True, slots=True, kw_only=True)
class Handover:
    """The state handed to the re-executed service."""

    boot: int
    heartbeats: int
    """Number of heartbeats sent in this boot."""
    estate: RestartState
    """The restart state of the node core."""
    ties: Mapping[str, MonitorDescriptors]
    monitors_release: str
    facts: dict[str, Any] | None = None
    """The facts of the texts in ``estate``. Release 0.5.0 has none."""


class HotRestart:
    """Tracks whether an in-place restart is requested and possible. Do not call ``answer`` from the core thread."""

    def __init__(
        self,
        access: ClusterAccess,
        file: NodeConfig,
        clock: Clock,
        previous: Handover | None,
        objection: Callable[[], str],
    ) -> None:
        self._access, self._node_config, self._clock, self._objection = access, file, clock, objection
        self._process = os.urandom(8).hex()
        self._wanted_until_ms = self._probed_until_ms = 0
        self._probe_ms = 0
        """How long the last trial start of the installed program took."""
        self._lent_until_ms = max(previous.estate.leases_until_ms.values(), default=0) if previous else 0
        runs = releases()["runs"]
        self.monitors_release = previous.monitors_release if previous else runs
        old = (
            f"resource monitors keep running release {self.monitors_release} until the service is stopped, so their"
            " resources lack later protection against data loss"
        )
        self.problem = old if runs != self.monitors_release else ""
        self.wait_reason = ""
        """Why the last attempt was postponed."""

    @property
    def wanted(self) -> bool:
        """True while a restart request is valid."""
        return self._clock.now_ms() < self._wanted_until_ms

    def answer(self, question: Mapping[str, Any]) -> Mapping[str, Any]:
        """Answer the node query ``restart``.

        If ``process`` is the id of this process, request a restart. If it is empty, only check whether one is possible.
        The reply's field ``never`` holds the reason why it is not.
        """
        never = self._obstacle() if question["process"] in ("", self._process) else ""
        if question["process"] == self._process and not never:
            self._wanted_until_ms = self._clock.now_ms() + REQUEST_EXPIRY_MS
        view = self._access.view()
        return {
            "process": self._process,
            "never": never,
            "waits": self.wait_reason,
            "incarnation": view.incarnation if view.phase is NodePhase.MEMBER else 0,
            "certain": self._clock.now_ms() > self._lent_until_ms,
            "probe_ms": self._probe_ms,
        }

    def _obstacle(self) -> str:
        if reason := unsupported_reason(self._access.config()) or self._objection():
            return reason
        if any(
            one.kind == "watchdog" and one.timeout_s < WATCHDOG_S_MIN
            for one in parse_methods(self._node_config.self_fence)
        ):
            return f"its watchdog timeout is below {WATCHDOG_S_MIN} s, so the machine might be reset during the restart"
        if self._clock.now_ms() >= self._probed_until_ms:
            if reason := restart_obstacle(releases()["installed"]):
                return reason
            began_ms = self._clock.now_ms()
            try:
                result = subprocess.run([*_program(), "handover"], capture_output=True, timeout=PROBE_TIMEOUT_S)
            except (OSError, subprocess.SubprocessError) as error:
                return f"the installed program does not start ({error_text(error)})"
            if result.returncode:
                reason = result.stderr.decode(errors="replace").strip().rpartition("\n")[2]
                return f"the installed program cannot take over ({reason or f'exit status {result.returncode}'})"
            if result.stdout.decode().strip() != PROTOCOL_VERSION:
                return "the installed release uses another resource monitor protocol"
            self._probe_ms = self._clock.now_ms() - began_ms
            self._probed_until_ms = self._clock.now_ms() + PROBE_VALID_MS
        return ""


def _program() -> list[str]:
    """Return the command that started this process, without its arguments, in the installed environment."""
    argv = [sys.executable, *sys.orig_argv[1 : len(sys.orig_argv) - len(sys.argv) + 1]]
    return [each.replace(sys.prefix, str(installed_prefix()), 1) for each in argv]


def run_again(arguments: list[str]) -> NoReturn:
    """Replace a stopped service with a new one. It keeps its process id, and therefore its unit."""
    argv = [*_program(), *arguments]
    os.execv(argv[0], argv)  # noqa: S606 -- this program itself


def hand_over(handover: Handover) -> NoReturn:
    """Replace this process with the installed program. For the replicated log this is the same as a crash. Raises
    OSError or ClusterError.
    """
    handover = replace(
        handover, estate=on_other_clock(handover.estate, boottime_lead_ms()), facts=facts_of(handover.estate)
    )
    memory = memfd_create("clussvc-handover", inheritable=True)
    with open(memory, "wb", closefd=False) as stream:
        stream.write(codec.encode_value(handover, max_bytes=BYTES_MAX))
    _set_inheritable(handover, may=True)
    argv = [*_program(), *sys.argv[1:]]
    os.execve(argv[0], argv, {**os.environ, VARIABLE: f"{memory} {PROTOCOL_VERSION}"})  # noqa: S606 -- this program itself


def take_over() -> Handover | None:
    """Return the state handed over by the previous process, if any.

    Raises ClusterError if the state cannot be used. The monitors then terminate all resources.
    """
    memory, _, version = os.environ.pop(VARIABLE, "").partition(" ")
    if not memory:
        return None
    if version != PROTOCOL_VERSION:
        raise ClusterError("handover-failed", "another release was installed during the restart; start the service")
    with open(int(memory), "rb") as stream:
        stream.seek(0)
        handover = codec.decode_value(Handover, stream.read(), BYTES_MAX)
    _set_inheritable(handover, may=False)
    with contextlib.suppress(OSError):
        # Other helpers of the previous process exit by themselves and only need reaping.
        children = set(map(int, Path("/proc/thread-self/children").read_text().split()))
        for pid in children - {each.pid for each in handover.ties.values()}:
            threading.Thread(target=os.waitpid, args=(pid, 0), name="reaper", daemon=True).start()
    estate = on_other_clock(handover.estate, -boottime_lead_ms())
    estate = as_of_level_4(estate) if handover.facts is None else codec.attach_facts(estate, handover.facts)
    return replace(handover, estate=estate)


def _set_inheritable(handover: Handover, *, may: bool) -> None:
    for descriptors in handover.ties.values():
        os.set_inheritable(descriptors.connection, may)
        os.set_inheritable(descriptors.lease_memory, may)
