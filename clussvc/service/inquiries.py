"""What only each node knows of itself, asked of several at once. It needs no quorum.

=========  ===========================================================================================================
topic      answer
=========  ===========================================================================================================
machine    what it is, how its disk does, what it lacks, which fence devices do not answer
release    which one ``runs``, and which is ``installed``
keys       see :mod:`clussvc.service.key_keeper`
restart    see :mod:`clussvc.service.succession`
clock      nothing but ``ahead_ms``
sessions   its console ``sessions``, or those that it has ended because their id or name is ``end``
nlb        the ``verdict`` or ``status`` of its load-balancing host; see :mod:`clussvc.balancer.claims`
listen     the ``ports`` at which it sends back, for a while, what begins with a ``word``
ways       how the ``ways`` do to those who are ``listening``
ready      what keeps it from running the resources of ``groups`` (none: all), and their fingerprints
check ...  see :mod:`clussvc.service.config_checks`
paths      which of the ``paths`` exist, and why they cannot be checkpoints
probe      see :mod:`clussvc.service.probes`
log        its ``lines`` from ``since_ms`` to ``until_ms`` after the first ``skip``, and whether there are ``more``
history    its ``entries`` of the event history ``after`` a cursor, up to the first gap
=========  ===========================================================================================================

The topics about the quorum are in :mod:`clussvc.service.quorum_inquiries`.

Each answer has ``ahead_ms``, by how much the clock of that node is ahead of this one's; or only ``silent``, the reason.
"""

from __future__ import annotations

import itertools
import json
import os
import threading
import time
from collections.abc import Callable, Collection, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, Final

from clussvc import codec
from clussvc.comms.asking import ask_member
from clussvc.comms.sounding import sound, start_echo
from clussvc.comms.wire import Kind
from clussvc.eventlog.reading import read_log
from clussvc.groups.networks import on_this_node
from clussvc.insight.ways import ways_of
from clussvc.linux import archives
from clussvc.linux.reserved_disks import tells_reservations
from clussvc.membership.connectivity import told_of
from clussvc.model.config import Node
from clussvc.model.errors import ClusterError
from clussvc.model.probes import PROBE_TOPIC
from clussvc.model.records import GAP
from clussvc.model.states import ResourceState
from clussvc.ports import ClusterAccess
from clussvc.resources.checkpoints import PATHS_TOPIC
from clussvc.service import config_checks
from clussvc.service.keys import tls_of
from clussvc.service.probes import answer_probes
from clussvc.service.type_inspector import TypeInspector
from clussvc.setup.node_file import NodeFile
from clussvc.setup.survey import inventory, releases

AT_ONCE: Final = 4
"""So many are answered, and four times as many nodes asked."""
LOG_CHARS_MAX: Final = 300_000
DEVICE_LIMIT_MS: Final = 8_000
_QUOTING: Final = frozenset({"problems", "unchecked", "mute_devices", "shortcomings", "silent"})
"""The parts of answers that may quote property values or the output of programs."""

Said = Mapping[str, Any]


class Inquiries:
    """Both ends, on one node; for any thread but the core's."""

    def __init__(
        self,
        access: ClusterAccess,
        file: NodeFile,
        inspector: TypeInspector,
        more: Mapping[str, Callable[[Said], Said]],
    ) -> None:
        self._access, self._file, self._inspector = access, file, inspector
        self._more = more
        self._places = threading.Semaphore(AT_ONCE)

    def inquire(self, question: Said, nodes: Collection[str] = ()) -> dict[str, Said]:
        """See ports.ClusterAccess."""
        asked = [each for each in self._access.config().nodes.values() if not nodes or each.name in nodes]
        with ThreadPoolExecutor(4 * AT_ONCE, "inquiry") as pool:
            return dict(pool.map(lambda node: (node.name, self._of(node, question)), asked))

    def _of(self, node: Node, question: Said) -> Said:
        view, sent = self._access.view(), [0]

        def made() -> bytes:
            sent[0] = _wall_ms()
            return json.dumps({**question, "sent_ms": sent[0], "index": view.index}).encode()

        if node.id == view.node:
            return {**json.loads(self.answer(made())), "ahead_ms": 0}
        peer = view.peers.get(node.id)
        if peer is None or peer.silent_ms is None or peer.silent_ms > self._access.config().timing.silence_ms():
            return {"silent": f"it is not heard: {peer.trouble}" if peer and peer.trouble else "it is not heard"}
        try:
            said = ask_member(node.id, self._address(node), node.port, tls_of(self._file.keys)[1], Kind.INQUIRY, made)
            back_ms, answer = _wall_ms(), json.loads(said)
        except (OSError, ValueError, ClusterError) as error:
            return {"silent": f"it does not answer, or has an earlier release ({error})"}
        if "lines" in answer and not answer.get("redacted"):
            # An earlier release recognises fewer secrets.
            answer["lines"] = [*map(self._access.redactor().log_line, answer["lines"])]
        least_ms, most_ms = answer["left_ms"] - back_ms, answer["came_ms"] - sent[0]
        # Clocks that may agree are taken to agree: one of the two ways may have been the slower.
        return {**answer, "ahead_ms": 0 if least_ms <= 0 <= most_ms else (least_ms + most_ms) // 2}

    def _address(self, node: Node) -> str:
        """On the first internal network on which it is heard."""
        config = self._access.config()
        me = config.nodes.get(self._access.node_id(), node)
        shared = (at for at in config.internal_positions if at < min(len(me.addresses), len(node.addresses)))
        works = (at for at in shared if node.id not in told_of(me, at).silent and not told_of(me, at).trouble)
        return node.addresses[next(works, 0)]

    def answer(self, asked: bytes) -> bytes:
        """Never raises."""
        came_ms, said = _wall_ms(), {"silent": "it is busy with other questions", "busy": True}
        topics: dict[str, Callable[[Said], Said]] = {
            "release": lambda _: releases(),
            **self._more,
            "clock": lambda _: {},
            "sessions": self._access.console_sessions().answer,
            "listen": self._listen,
            "ways": self._ways,
            "machine": self._machine,
            "ready": self._ready,
            PROBE_TOPIC: lambda question: answer_probes(self._access, self._inspector, self._file.run, question),
            config_checks.TOPIC: lambda question: config_checks.answer_check(self._inspector, question),
            PATHS_TOPIC: lambda question: {"paths": archives.describe(question["paths"])},
            "log": self._log,
            "history": self._history,
        }
        if self._places.acquire(timeout=5):
            try:
                question = json.loads(asked)
                said = dict(topics[question["topic"]]({**question, "ahead_ms": came_ms - question["sent_ms"]}))
            except Exception as error:  # noqa: BLE001 -- a question must not end the service
                said = {"silent": f"it cannot answer ({type(error).__name__}: {error})"}
            finally:
                self._places.release()
        if quoting := said.keys() & _QUOTING:
            said |= {name: self._access.redactor().within(said[name]) for name in quoting}
        return json.dumps({**said, "came_ms": came_ms, "left_ms": _wall_ms()}).encode()

    def _machine(self, question: Said) -> Said:
        return {
            **inventory(self._file.run),
            "disks": {each: tells_reservations(each) for each in self._disks() if question.get("devices")},
            "self_fence": bool(self._file.self_fence),
            "shortcomings": self._access.shortcomings(),
            "mute_devices": self._mute_devices() if question.get("devices") else {},
        }

    def _disks(self) -> set[str]:
        config = self._access.config()
        of_groups = {str(each.private["Disk"]) for each in config.resources.values() if "Disk" in each.private}
        return of_groups | {config.quorum.disk}

    def _listen(self, question: Said) -> Said:
        return {"ports": start_echo(question["word"], self._file.addresses)}

    def _ways(self, question: Said) -> Said:
        config = self._access.config()
        networks = {
            each.name: {
                one.name: one.addresses[each.position]
                for one in config.nodes.values()
                if one.addresses[each.position :]
            }
            for each in config.all_networks
            if each.role
        }
        me = config.node_name(self._access.node_id())
        return {"ways": sound(question["word"], ways_of(me, networks, question["listening"]))}

    def _mute_devices(self) -> dict[str, str]:
        """Those of the node before this one: devices bear few sessions, and none is used by its own node."""
        config, mute = self._access.config(), {}
        up = sorted({self._access.node_id(), *(each.id for each in config.nodes.values() if each.up)})
        for device in config.fence_devices.values():
            if device.node == up[up.index(self._access.node_id()) - 1]:
                try:
                    self._access.use_fence_device(device, "monitor", DEVICE_LIMIT_MS)
                except ClusterError as error:
                    mute[device.name] = error.message
        return mute

    def _ready(self, question: Said) -> Said:
        self._access.wait_for_index(question["index"], 2_000)
        config, me = self._access.config(), self._access.node_id()
        here = (each for each in config.resources.values() if config.groups[each.group].owned == me)
        runs = {
            each.instance_of or each.id for each in here if each.state is ResourceState.ONLINE or each.state.pending
        }
        asked = [
            each
            for each in config.resources.values()
            if each.instance_of is None
            and me in (config.nodes if each.possible_owners is None else each.possible_owners)
            and each.group in (question["groups"] or config.groups)
        ]
        found = self._inspector.drill([(each.type, on_this_node(config, each, me), each.id in runs) for each in asked])
        named = list(zip((each.name for each in asked), found, strict=True))
        sound = (each for each, (problems, _) in zip(asked, found, strict=True) if not problems)
        rejected, unchecked = config_checks.check_stored(self._inspector, config, sound, me)
        wrong = {name: problems for name, (problems, _) in named if problems} | rejected
        return {
            "problems": dict([(name, problems[:3]) for name, problems in wrong.items()][:200]),
            "unchecked": unchecked[:200],
            "fingerprints": {name: mark[:16] for name, (_, mark) in named if mark},
        }

    def _log(self, question: Said) -> Said:
        # In whole seconds, so that all parts of a long answer begin at one line.
        since_ms, until_ms = (question[name] + round(question["ahead_ms"], -3) for name in ("since_ms", "until_ms"))
        found = read_log(self._file.data / "service.log", since_ms, until_ms, question.get("cursors"))
        lines, room = [], LOG_CHARS_MAX
        for line in itertools.islice(found, question.get("skip", 0), None):
            if (room := room - len(line)) < 0:
                break
            lines.append(line)
        return {"lines": [*map(self._access.redactor().log_line, lines)], "more": room < 0, "redacted": True}

    def _history(self, question: Said) -> Said:
        oldest = self._access.history(after=0, limit=1)
        reaches = oldest and (oldest[0].cursor <= question["after"] or oldest[0].record.name == "cluster.formed")
        entries = self._access.history(after=question["after"], limit=200) if reaches else []
        known = list(itertools.takewhile(lambda each: each.record.name != GAP, entries))
        is_newest = reaches and not entries and self._access.view().index >= question["index"]
        return {"entries": codec.to_plain(known), "whole": bool(known or is_newest)}


def machine_up_ms() -> int:
    """Since its first process began, which also holds of a container."""
    try:
        ticks = int(Path("/proc/1/stat").read_text().rpartition(")")[2].split()[19])
    except OSError:
        ticks = 0
    return round(1000 * (time.clock_gettime(time.CLOCK_BOOTTIME) - ticks / os.sysconf("SC_CLK_TCK")))


def _wall_ms() -> int:
    return time.time_ns() // 1_000_000
