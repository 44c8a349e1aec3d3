"""A restart in place: the process becomes the installed program, and keeps its monitors as its children.

See docs/decisions/restart-in-place.md.
"""

from __future__ import annotations

import contextlib
import os
import subprocess
import sys
import threading
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final, NoReturn

from clussvc import codec
from clussvc.fencing.means import parse_means
from clussvc.groups.estate import Estate, why_never
from clussvc.model.errors import ClusterError
from clussvc.model.states import NodePhase
from clussvc.model.tags import tagged
from clussvc.ports import Clock, ClusterAccess
from clussvc.resources.monitor.host import Tie
from clussvc.setup.node_file import NodeFile
from clussvc.setup.survey import installed_prefix, releases

VARIABLE: Final = "CLUSSVC_HANDOVER"
BYTES_MAX: Final = 1 << 30
WISH_MS: Final = 3_000
"""Who wants a restart has to go on asking, so that none comes by surprise."""
TRIAL_S: Final = 20
TRIAL_HOLDS_MS: Final = 30_000
WATCHDOG_S_MIN: Final = 15

PROTOCOL_VERSION: Final = "1"
"""The version of everything that survives a restart in place: ``Handover``, the monitor protocol, the lease in shared
memory, and the facts given to NLB hosts. A release can take over the monitors of another only if both have the same
version. Raise it when any of these changes in layout or meaning; tests/unit/formats detects changes of layout."""


@tagged("Handover")
@dataclass(frozen=True, slots=True, kw_only=True)
class Handover:
    """All that the next process is told."""

    boot: int
    heartbeats: int
    """How many were sent in this boot."""
    estate: Estate
    ties: Mapping[str, Tie]
    monitors_release: str


class Succession:
    """Whether a restart is wanted and possible. ``answer`` is for any thread but the core's."""

    def __init__(
        self, access: ClusterAccess, file: NodeFile, clock: Clock, came: Handover | None, objection: Callable[[], str]
    ) -> None:
        self._access, self._file, self._clock, self._objection = access, file, clock, objection
        self._process = os.urandom(8).hex()
        self._wanted_until_ms = self._tried_until_ms = 0
        self._lent_until_ms = max(came.estate.leases_until_ms.values(), default=0) if came else 0
        runs = releases()["runs"]
        self.monitors_release = came.monitors_release if came else runs
        old = f"resource monitors run the release {self.monitors_release} until the service is stopped"
        self.trouble = old if runs != self.monitors_release else ""
        self.waits = ""
        """Why the last attempt was not made."""

    @property
    def wanted(self) -> bool:
        """At this moment."""
        return self._clock.now_ms() < self._wanted_until_ms

    def answer(self, question: Mapping[str, Any]) -> Mapping[str, Any]:
        """Restart if this is the ``process`` that is named; with none, only say whether it can ``never`` be done."""
        never = self._never() if question["process"] in ("", self._process) else ""
        if question["process"] == self._process and not never:
            self._wanted_until_ms = self._clock.now_ms() + WISH_MS
        view = self._access.view()
        return {
            "process": self._process,
            "never": never,
            "waits": self.waits,
            "incarnation": view.incarnation if view.phase is NodePhase.MEMBER else 0,
            "certain": self._clock.now_ms() > self._lent_until_ms,
        }

    def _never(self) -> str:
        if why := why_never(self._access.config()) or self._objection():
            return why
        if any(one.kind == "watchdog" and one.timeout_s < WATCHDOG_S_MIN for one in parse_means(self._file.self_fence)):
            return f"its watchdog waits for less than {WATCHDOG_S_MIN} s, and might reset the machine meanwhile"
        if len(set(releases().values())) > 1 and installed_prefix() == Path(sys.prefix):
            return "another release has replaced the files from which its resource monitors run"
        if self._clock.now_ms() >= self._tried_until_ms:
            try:
                said = subprocess.run([*_program(), "handover"], capture_output=True, timeout=TRIAL_S, check=True)
            except (OSError, subprocess.SubprocessError) as error:
                return f"the installed program does not start ({error})"
            if said.stdout.decode().strip() != PROTOCOL_VERSION:
                return "the installed release speaks to resource monitors in another way"
            self._tried_until_ms = self._clock.now_ms() + TRIAL_HOLDS_MS
        return ""


def _program() -> list[str]:
    """As this one was started, without its arguments."""
    words = [sys.executable, *sys.orig_argv[1 : len(sys.orig_argv) - len(sys.argv) + 1]]
    return [each.replace(sys.prefix, str(installed_prefix()), 1) for each in words]


def hand_over(handover: Handover) -> NoReturn:
    """For the log it is a crash of the process. Raises OSError or ClusterError."""
    memory = os.memfd_create("clussvc-handover", 0)
    with open(memory, "wb", closefd=False) as stream:
        stream.write(codec.encode_value(handover, max_bytes=BYTES_MAX))
    _let_inherit(handover, may=True)
    words = [*_program(), *sys.argv[1:]]
    os.execve(words[0], words, {**os.environ, VARIABLE: f"{memory} {PROTOCOL_VERSION}"})  # noqa: S606 -- this program itself


def take_over() -> Handover | None:
    """What the process before has left, if there was one. Raises ClusterError; the monitors end everything then."""
    memory, _, version = os.environ.pop(VARIABLE, "").partition(" ")
    if not memory:
        return None
    if version != PROTOCOL_VERSION:
        raise ClusterError("handover-failed", "another release was installed during the restart; start the service")
    with open(int(memory), "rb") as stream:
        stream.seek(0)
        handover = codec.decode_value(Handover, stream.read(), BYTES_MAX)
    _let_inherit(handover, may=False)
    with contextlib.suppress(OSError):
        # Other helpers of the process before end by themselves.
        children = set(map(int, Path("/proc/thread-self/children").read_text().split()))
        for pid in children - {each.pid for each in handover.ties.values()}:
            threading.Thread(target=os.waitpid, args=(pid, 0), name="reaper", daemon=True).start()
    return handover


def _let_inherit(handover: Handover, *, may: bool) -> None:
    for tie in handover.ties.values():
        os.set_inheritable(tie.connection, may)
        os.set_inheritable(tie.lease_memory, may)
