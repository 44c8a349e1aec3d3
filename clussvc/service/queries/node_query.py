"""Node queries: a fan-out RPC for facts that only each node knows about itself. It needs no quorum.

  =========  =========================================================================================================
  topic      reply
  =========  =========================================================================================================
  machine    hardware and system, disk speed, warnings, and the fence devices that do not respond
  host       the ``host_findings`` about the operating system; see :mod:`clussvc.setup.host_check`
  firewall   the ``host_findings`` about blocked ports of the ``groups``
  release    the release that ``runs``, and the one that is ``installed``
  keys       see :mod:`clussvc.service.pki.key_rotation`
  restart    see :mod:`clussvc.service.hot_restart`
  self-fence see :mod:`clussvc.service.self_fencing.manager`
  patch      see :mod:`clussvc.rollouts.patching.node.jobs`
  samples    see :mod:`clussvc.service.workers.sampler`
  figures    see :mod:`clussvc.service.queries.figures`
  metrics    the ``samples`` that resources have published
  clock      only ``ahead_ms``
  sessions   the console ``sessions``, or those that were closed because their id or name is ``end``
  nlb        the ``verdict`` or ``status`` of the NLB host; see :mod:`clussvc.resources.types.nlb.host.claim_relay`
  listen     the ``ports`` on which the node echoes, for a while, datagrams that begin with ``word``
  ways       test results for the network paths (``ways``) to the nodes that are ``listening``
  ready      why the node cannot run the resources of ``groups`` (all if empty), and their fingerprints; a resource
             that runs on the node is checked only if it is listed in ``restarting``
  duties     what the node lacks for optional duties; see :mod:`clussvc.service.resource_types.duties`
  listeners  the ``obstacle`` to a port or a certificate; see :mod:`clussvc.service.queries.listeners`
  check ...  see :mod:`clussvc.service.queries.config_checks`
  check-now  see :mod:`clussvc.plugin.sdk.sockets.check_socket`
  command    see :mod:`clussvc.rollouts.deployment.node.launcher`
  paths      which of the ``paths`` exist, and why they cannot be checkpointed
  probe      see :mod:`clussvc.service.queries.probes`
  suspension see :mod:`clussvc.service.queries.suspension`
  log        see :mod:`clussvc.service.queries.service_log`
  history    ``entries`` of the event history ``after`` a cursor, up to the first gap
  =========  =========================================================================================================

The quorum topics are in :mod:`clussvc.service.queries.quorum`, the jobs of packages in
:mod:`clussvc.service.queries.jobs`, and the logs of resources in :mod:`clussvc.service.queries.resource_logs`.

Each reply has ``ahead_ms``, the offset of that node's clock from this one's. A failed query has ``silent``, the
reason, and ``no_reply`` if the connection failed although the node's heartbeats arrive.
"""

from __future__ import annotations

import itertools
import json
import threading
from collections.abc import Callable, Collection, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, replace
from typing import Any, Final

from clussvc.admin.access import ClusterAccess
from clussvc.admin.handlers.support import missing_events
from clussvc.admin.handlers.support.node_questions import DISK_CHECK_TOPIC, JOB_TOPIC
from clussvc.api.engine.typed_state import from_json
from clussvc.api.requests import plain
from clussvc.consensus.transport.net_probe import probe_paths, start_echo
from clussvc.consensus.transport.request import query_member
from clussvc.consensus.transport.wire import FrameKind
from clussvc.diagnostics.observed import was_stopped
from clussvc.diagnostics.validate.network_paths import paths_from
from clussvc.groups.providers import host_mounts, readiness_values
from clussvc.migrations.history.replies import with_event_facts
from clussvc.migrations.sentences.resources import READINESS_PROBLEM
from clussvc.migrations.sentences.translation import read_text
from clussvc.model.errors import ClusterError, error_text, exception_text
from clussvc.model.facts.resources.details import Waiting
from clussvc.model.facts.texts import facts_of, with_texts
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.records import GAP
from clussvc.model.resources.duties import DUTIES_TOPIC
from clussvc.model.resources.figures import FIGURES_TOPIC, METRICS_TOPIC
from clussvc.model.resources.probes import PROBE_TOPIC
from clussvc.model.service_log.resource_logs import RESOURCE_LOG_TOPIC
from clussvc.model.states import ResourceState
from clussvc.model.view import Channel
from clussvc.monitor.displaced_files import former_checkpoints
from clussvc.monitor.fencing.armed_record import read_armed
from clussvc.quorum.membership.links.description import describe_faults
from clussvc.rollouts.deployment.handler.node_queries import (
    CHECK_NOW,
    PREFLIGHT,
    CheckAnswer,
    CheckQuestion,
    PreflightAnswer,
    PreflightQuestion,
)
from clussvc.service.agents.installed import answer_agents
from clussvc.service.pki.key_files import load_tls_contexts
from clussvc.service.queries import config_checks
from clussvc.service.queries.figures import answer_figures
from clussvc.service.queries.jobs import answer_disk_check, answer_job
from clussvc.service.queries.probes import answer_probes
from clussvc.service.queries.service_log import answer_log
from clussvc.service.queries.suspension import answer_suspension
from clussvc.service.resource_types.duties import answer_duties, find_unmet
from clussvc.service.resource_types.inspector import TypeInspector
from clussvc.setup.node_config import NodeConfig
from clussvc.setup.survey import inventory
from clussvc.state.nodes.connectivity import reported_interface
from clussvc.state.resources.alternatives import idle_if_owned
from clussvc.state.resources.checkpoints import FORMER_TOPIC, PATHS_TOPIC
from clussvc.system import archives, codec
from clussvc.system.net.link_timers import link_timer_facts
from clussvc.system.process.installation import releases
from clussvc.system.storage.mounts import mount_problems
from clussvc.system.storage.multipath.gate import path_problems
from clussvc.system.storage.reserved_disks import reports_reservations
from clussvc.system.syscalls import wall_ms

CONCURRENT_MAX: Final = 4
"""Maximum number of queries that a node answers at once. It sends queries to four times as many nodes at once."""
DEVICE_TIMEOUT_MS: Final = 8_000
_QUOTING: Final = frozenset({"problems", "obstacles", "unchecked", "mute_devices", "shortcomings", "silent"})
"""The reply fields that may quote property values or the output of programs."""

Payload = Mapping[str, Any]


class NodeQueries:
    """Client and server of node queries on one node. Must not be used from the core thread."""

    def __init__(
        self,
        access: ClusterAccess,
        file: NodeConfig,
        inspector: TypeInspector,
        more: Mapping[str, Callable[[Payload], Payload]],
        readiness_changed: Callable[[], None] = lambda: None,
    ) -> None:
        """``readiness_changed`` is called if a query finds that this node's stored readiness report is out of date."""
        self._access, self._node_config, self._inspector = access, file, inspector
        self._more, self._readiness_changed = more, readiness_changed
        self._slots = threading.Semaphore(CONCURRENT_MAX)

    def inquire(self, question: Payload, nodes: Collection[str] = ()) -> dict[str, Payload]:
        """Query these nodes, or all; see ``ClusterAccess.inquire``."""
        asked = [each for each in self._access.config().nodes.values() if not nodes or each.name in nodes]
        with ThreadPoolExecutor(4 * CONCURRENT_MAX, "inquiry") as pool:
            return dict(pool.map(lambda node: (node.name, self._query_node(node, question)), asked))

    def _query_node(self, node: Node, question: Payload) -> Payload:
        view, sent = self._access.view(), [0]

        def build_reply() -> bytes:
            sent[0] = wall_ms()
            return json.dumps({**question, "sent_ms": sent[0], "index": view.index}).encode()

        if node.id == view.node:
            return {**_decoded(self.answer(build_reply())), "ahead_ms": 0}
        peer = view.peers.get(node.id)
        faults = [fault for fault in view.links if fault.link == {view.node, node.id}]
        # Lost heartbeats in either direction may be a cut that TCP has not noticed yet.
        if any(fault.channel is Channel.HEARTBEATS or fault.sender == view.node for fault in faults):
            return {"silent": f"it is unreachable: {describe_faults(self._access.config(), faults)}"}
        if peer is None or peer.silent_ms is None or peer.silent_ms > self._access.config().timing.silence_ms():
            if was_stopped(node):
                return {"silent": "its service is stopped"}
            return {"silent": f"it is unreachable: {peer.problem}" if peer and peer.problem else "it is unreachable"}
        try:
            reply = query_member(
                node.id,
                self._address(node),
                node.port,
                load_tls_contexts(self._node_config.keys)[1],
                FrameKind.NODE_QUERY,
                build_reply,
                self._access.config().timing.waits,
            )
            back_ms, answer = wall_ms(), _decoded(reply)
        except (OSError, ValueError, ClusterError) as error:
            if was_stopped(node):
                return {"silent": "its service is stopped"}
            reason = f"it sends heartbeats, but does not answer on TCP port {node.port} ({error_text(error)})"
            return {"silent": reason, "no_reply": isinstance(error, OSError)}
        if question["topic"] == "history":
            answer = dict(with_event_facts(answer))
        least_ms, most_ms = answer["left_ms"] - back_ms, answer["came_ms"] - sent[0]
        # Report no offset if the clocks may agree, since one direction of the round trip may have been slower.
        return {**answer, "ahead_ms": 0 if least_ms <= 0 <= most_ms else (least_ms + most_ms) // 2}

    def _address(self, node: Node) -> str:
        """Return the node's address on the first internal network on which it is reachable."""
        config = self._access.config()
        me = config.nodes.get(self._access.node_id(), node)
        shared = (at for at in config.internal_positions if at < min(len(me.addresses), len(node.addresses)))
        works = (
            at
            for at in shared
            if node.id not in reported_interface(me, at).silent and not reported_interface(me, at).trouble
            if not reported_interface(node, at).trouble
        )
        return node.addresses[next(works, 0)]

    def answer(self, asked: bytes) -> bytes:
        """Answer a query. Never raises."""
        received_ms, reply = wall_ms(), {"silent": "it is busy with other queries", "busy": True}
        topics: dict[str, Callable[[Payload], Payload]] = {
            "release": lambda _: releases(),
            **self._more,
            "clock": lambda _: {},
            "sessions": self._access.console_sessions().answer,
            "listen": self._listen,
            "ways": self._test_paths,
            "machine": self._machine,
            "host": self._host,
            "firewall": self._firewall,
            "agents": answer_agents,
            "ready": self._ready,
            DUTIES_TOPIC: answer_duties,
            PREFLIGHT.name: lambda question: PREFLIGHT.reply(question, self._preflight),
            CHECK_NOW.name: lambda question: CHECK_NOW.reply(question, self._check_now),
            PROBE_TOPIC: lambda question: answer_probes(self._access, self._inspector, self._node_config.run, question),
            config_checks.TOPIC: lambda question: config_checks.answer_check(self._inspector, question),
            PATHS_TOPIC: lambda question: {"paths": archives.describe(question["paths"])},
            FORMER_TOPIC: lambda question: {"changes": former_checkpoints(self._node_config.run, question["ids"])},
            "suspension": lambda question: answer_suspension(self._access, self._inspector, question),
            **dict.fromkeys(
                (JOB_TOPIC, "database job", "domain job"),  # Release 0.5.0 asks with the last two.
                lambda question: answer_job(self._access, self._node_config.run, question),
            ),
            METRICS_TOPIC: lambda _: {"samples": plain(self._access.published_metrics())},
            FIGURES_TOPIC: lambda _: answer_figures(self._node_config.run),
            DISK_CHECK_TOPIC: lambda question: answer_disk_check(self._node_config.addresses, question),
            "command": self._command,
            "log": self._log,
            RESOURCE_LOG_TOPIC: self._resource_log,
            "history": self._history,
            missing_events.TOPIC: lambda question: missing_events.answer_missing_events(self._access, question),
        }
        is_masked_later = False
        if self._slots.acquire(timeout=5):
            try:
                question = json.loads(asked)
                is_masked_later = question["topic"] == PREFLIGHT.name and question.get("masked_by_asker") is True
                reply = dict(topics[question["topic"]]({**question, "ahead_ms": received_ms - question["sent_ms"]}))
            except ClusterError as error:
                reply = {"silent": f"it cannot answer ({error.message})"}
            except Exception as error:  # noqa: BLE001 -- a query must not crash the service
                reply = {"silent": f"it cannot answer ({exception_text(error)})"}
            finally:
                self._slots.release()
        quoting = reply.keys() & _QUOTING
        if quoting and not is_masked_later:
            reply |= {name: self._access.redactor().redact_nested(reply[name]) for name in quoting}
        return json.dumps({**reply, "facts": facts_of(reply), "came_ms": received_ms, "left_ms": wall_ms()}).encode()

    def _machine(self, question: Payload) -> Payload:
        disks = self._disks() if question.get("devices") else ()
        return {
            **inventory(self._node_config.run),
            **link_timer_facts(self._node_config.addresses),
            "disks": {each: reports_reservations(each) for each in disks},
            "lost_paths": self._lost_paths(),
            "self_fence": bool(self._self_fence_entries()),
            "shortcomings": self._access.shortcomings(),
            "worst_stall_ms": self._access.view().worst_stall_ms,
            "mute_devices": self._unresponsive_devices() if question.get("devices") else {},
        }

    def _host(self, _question: Payload) -> Payload:
        from clussvc.setup.host_check import check_node

        config = self._access.config()
        file = replace(self._node_config, self_fence=self._self_fence_entries())
        return check_node(config, config.nodes[self._access.node_id()], file, self._access.call_hook)

    def _self_fence_entries(self) -> tuple[str, ...]:
        return self._node_config.self_fence or read_armed(self._node_config.run).entries

    def _firewall(self, question: Payload) -> Payload:
        from clussvc.setup.host_check import check_group_ports

        config = self._access.config()
        node = config.nodes[self._access.node_id()]
        return check_group_ports(config, node, question["groups"], self._access.call_hook)

    def _disks(self) -> set[str]:
        config = self._access.config()
        of_groups = {str(each.private["Disk"]) for each in config.resources.values() if "Disk" in each.private}
        return of_groups | {config.quorum.disk}

    def _lost_paths(self) -> list[str]:
        """Return the path problems of the disks that are not online here. The others report theirs as warnings."""
        config, me = self._access.config(), self._access.node_id()
        idle = (
            str(each.private["Disk"])
            for each in config.resources.values()
            if "Disk" in each.private and not (config.groups[each.group].owned == me and _is_running(each))
        )
        return sorted(set(filter(None, map(path_problems, idle))))

    def _listen(self, question: Payload) -> Payload:
        return {"ports": start_echo(question["word"], self._node_config.addresses)}

    def _test_paths(self, question: Payload) -> Payload:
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
        return {"ways": probe_paths(question["word"], paths_from(me, networks, question["listening"]))}

    def _unresponsive_devices(self) -> dict[str, str]:
        """Test the fence devices of the node that precedes this one among the nodes that are up, and return the errors
        by device.

        Only one node tests each device, because devices allow few sessions. It is another node, because no node fences
        itself with a device.
        """
        config, mute = self._access.config(), {}
        up = sorted({self._access.node_id(), *(each.id for each in config.nodes.values() if each.up)})
        for device in config.fence_devices.values():
            if device.enabled and device.node == up[up.index(self._access.node_id()) - 1]:
                try:
                    self._access.use_fence_device(device, "monitor", DEVICE_TIMEOUT_MS)
                except ClusterError as error:
                    mute[device.name] = error.message
        return mute

    def _ready(self, question: Payload) -> Payload:
        self._access.wait_for_index(question["index"], self._access.config().timing.waits.peer_reply_ms)
        config, me = self._access.config(), self._access.node_id()
        here = (each for each in config.resources.values() if config.groups[each.group].owned == me)
        runs = {each.instance_of or each.id for each in here if _is_running(each)}
        runs -= set(question.get("restarting", ()))
        groups = set(question["groups"] or config.groups)
        asked = [
            each
            for each in config.resources.values()
            if each.instance_of is None
            and me in (config.nodes if each.possible_owners is None else each.possible_owners)
            and each.group in groups
        ]
        found = self._inspector.validate(
            [(each.type, readiness_values(config, each, me), each.id in runs) for each in asked],
            all_paths="restarting" in question,
        )
        found = [
            (mount_problems(host_mounts(config, resource)) + problems, fingerprint, paths)
            for resource, (problems, fingerprint, paths) in zip(asked, found, strict=True)
        ]
        unused = idle_if_owned(config, me, {each.id: one[0] for each, one in zip(asked, found, strict=True)})
        found = [one for each, one in zip(asked, found, strict=True) if each.id not in unused]
        asked = [each for each in asked if each.id not in unused]
        named = list(zip((each.name for each in asked), found, strict=True))
        reported = {
            config.resources[key].instance_of or key for key in config.nodes[me].unready if key in config.resources
        }
        failing = {each.id for each, (problems, *_) in zip(asked, found, strict=True) if problems}
        unmet = find_unmet(config, me, question["groups"])
        has_changed = failing != reported & {each.id for each in asked} or unmet != config.nodes[me].unmet_duties
        if "restarting" not in question and has_changed:
            self._readiness_changed()
        sound = (each for each, (problems, *_) in zip(asked, found, strict=True) if not problems)
        rejected, unsafe, unchecked = config_checks.check_stored(self._inspector, config, sound, me)
        wrong = {name: problems for name, (problems, *_) in named if problems} | rejected
        return {
            "problems": dict([(name, problems[:3]) for name, problems in wrong.items()][:200]),
            "unsafe": dict(list(unsafe.items())[:200]),
            "unchecked": unchecked[:200],
            "unmet": [asdict(lack) for lack in unmet],
            "fingerprints": {name: mark[:16] for name, (_, mark, _) in named if mark},
            "unexamined": sorted({path for _, (_, _, paths) in named for path in paths})[:20],
        }

    def _preflight(self, question: PreflightQuestion) -> PreflightAnswer:
        """Run the readiness checks with values that are not stored yet."""
        own = question.resources[self._access.config().node_name(self._access.node_id())]
        results = self._inspector.validate([(type_name, values, False) for type_name, values in own])
        return PreflightAnswer(
            problems=[tuple(result[0]) for result in results], unexamined=[tuple(result[2]) for result in results]
        )

    def _check_now(self, question: CheckQuestion) -> CheckAnswer:
        from clussvc.plugin.sdk.sockets.check_socket import check_now

        own = question.resources[self._access.config().node_name(self._access.node_id())]
        return from_json(CheckAnswer, check_now(self._node_config.run, own, question.ticket))

    def _command(self, question: Payload) -> Payload:
        from clussvc.rollouts.deployment.node.launcher import answer_command

        return answer_command(self._access, self._node_config.run, question)

    def _log(self, question: Payload) -> Payload:
        return answer_log(self._node_config.data / "service.log", self._access.redactor(), question)

    def _resource_log(self, question: Payload) -> Payload:
        from clussvc.service.queries.resource_logs.page import answer_page

        return answer_page(self._access, self._node_config.run, question)

    def _history(self, question: Payload) -> Payload:
        oldest = self._access.history(after=0, limit=1)
        reaches = oldest and (oldest[0].cursor <= question["after"] or oldest[0].record.name == "cluster.formed")
        entries = self._access.history(after=question["after"], limit=200) if reaches else []
        known = list(itertools.takewhile(lambda each: each.record.name != GAP, entries))
        is_newest = reaches and not entries and self._access.view().index >= question["index"]
        return {"entries": codec.to_plain(known), "entry_facts": facts_of(known), "whole": bool(known or is_newest)}


def _is_running(resource: Resource) -> bool:
    """Return whether a resource may be using its own port, which is not so if it keeps failing to start."""
    has_failed = resource.detail and not isinstance(resource.detail, Waiting)
    failing = has_failed or any(not each.recovered for each in resource.failures)
    return resource.state is ResourceState.ONLINE or (resource.state.pending and not failing)


def _decoded(reply: bytes) -> dict[str, Any]:
    """Return a node's reply with the facts of its texts. Raises ValueError."""
    answer: dict[str, Any] = json.loads(reply)
    if "facts" not in answer and "problems" in answer:  # The node runs release 0.5.0.
        answer["problems"] = with_texts(answer["problems"], lambda text, _: read_text(text, READINESS_PROBLEM))
    return codec.attach_facts(answer, answer.pop("facts", {}))
