"""Relays the arbitration claims of this node's NLB hosts to other nodes, and reports the warnings of the hosts.

The host process has no connection to other nodes. For each host, a thread of the service waits for its claims
(:mod:`clussvc.nlb.protocol.arbitration`), sends them as queries over the cluster's own port, and returns the verdicts.
"""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Final

import structlog

from clussvc.admin.access import ClusterAccess
from clussvc.diagnostics.observed import is_current
from clussvc.model.errors import ClusterError
from clussvc.model.ids import ResourceId
from clussvc.model.monitor_messages import NOTICE_LENGTH_MAX, WARNINGS_MAX
from clussvc.model.objects.nodes import Node
from clussvc.nlb.host_warnings import HEARTBEATS, is_host_warning
from clussvc.nlb.protocol.messages import ClaimVerdict
from clussvc.resources.types.nlb.host.claim_delivery import TOPIC, deliver_claim, verdict_in
from clussvc.resources.types.nlb.host.control_socket import HostConnection
from clussvc.state.updates import SetResourceWarning

RECONNECT_S: Final = 0.2

log = structlog.get_logger()


def verdict_of_local_host(directory: Path, resource: ResourceId, request: Mapping[str, Any]) -> ClaimVerdict:
    """Ask the host process on this node to judge a claim."""
    try:
        with contextlib.closing(HostConnection(directory, resource, limit_s=request["limit_ms"] / 1000)) as connection:
            answer = connection.request(request)
    except ClusterError as error:
        # If there is no host process, there is no filter, so the claim is granted. If the process is stalled, the
        # deadman timer has stopped its filter by now.
        gone = isinstance(error.__cause__, FileNotFoundError | ConnectionRefusedError)
        return ClaimVerdict.GRANTED if gone else ClaimVerdict.UNREACHABLE
    return verdict_in(answer) or ClaimVerdict.UNREACHABLE


class ClaimRelay:
    """The relay of one host on this node. It runs at most one claim and one query per other node, and one report."""

    def __init__(self, access: ClusterAccess, directory: Path, resource: ResourceId, base: ResourceId) -> None:
        """Start the relay. ``base`` identifies the NLB cluster on all nodes, and ``resource`` its local instance."""
        self._access, self._directory, self._resource, self._base = access, directory, resource, base
        self._stopping = threading.Event()
        self._jobs: dict[str, threading.Thread] = {}
        self._reported: Mapping[str, str] | None = None
        """The warnings that are currently set in the cluster, or None if unknown."""
        threading.Thread(target=self._run, name="nlb-claims", daemon=True).start()

    def stop(self) -> None:
        """Stop relaying. Returns immediately."""
        self._stopping.set()

    def _run(self) -> None:
        while not self._stopping.wait(RECONNECT_S):
            with (
                contextlib.suppress(ClusterError),
                contextlib.closing(HostConnection(self._directory, self._resource)) as connection,
            ):
                while not self._stopping.is_set() and "claims" in (answer := connection.request({"ask": "outbox"})):
                    self._process_outbox(answer)
            # A restarted host starts without a warning.
            self._reported = None

    def _process_outbox(self, outbox: Mapping[str, Any]) -> None:
        for sent in outbox["claims"]:
            node = self._access.config().node_named(sent["node"])
            if node is None:
                self._return_verdict(sent, ClaimVerdict.UNREACHABLE)
            else:
                self._start(f"claim to {node.id}", self._deliver, node, sent)
        for name in outbox["query"]:
            self._start(f"query to {name}", self._query_peer, name)
        raised = {HEARTBEATS: outbox["isolation"], **outbox["warnings"]}
        warnings = dict([(key, text[:NOTICE_LENGTH_MAX]) for key, text in raised.items() if text][:WARNINGS_MAX])
        if not self._is_assigned():
            self._reported = None  # The log takes no report about an autonomous host whose node is no member.
        elif warnings != self._reported:
            self._start("report", self._report, warnings)

    def _is_assigned(self) -> bool:
        config = self._access.config()
        resource = config.resources.get(self._resource)
        if resource is None or not config.groups[resource.group].autonomous:
            return True
        return config.groups[resource.group].owned == self._access.node_id() and is_current(self._access.view())

    def _start(self, name: str, job: Callable[..., None], *arguments: object) -> None:
        """Start a job, unless the previous job of that name is still running. The host process resends anything that is
        dropped here.
        """
        if name not in self._jobs or not self._jobs[name].is_alive():
            self._jobs[name] = threading.Thread(target=job, args=arguments, name="nlb-claims", daemon=True)
            self._jobs[name].start()

    def _deliver(self, node: Node, sent: Mapping[str, Any]) -> None:
        verdict = deliver_claim(self._access, self._base, node, sent["question"])
        if verdict is ClaimVerdict.RETRY:
            # The next claim follows immediately, and must find this job finished.
            self._jobs.pop(f"claim to {node.id}", None)
        self._return_verdict(sent, verdict)

    def _query_peer(self, node: str) -> None:
        request = {"topic": TOPIC, "resource": self._base, "question": {"ask": "status"}}
        status = self._access.inquire(request, (node,)).get(node, {}).get("status", {})
        if "hosts" in status:
            self._send({"ask": "peer", "node": node, "status": status})

    def _return_verdict(self, sent: Mapping[str, Any], verdict: ClaimVerdict) -> None:
        self._send({"ask": "verdict", "verdict": verdict.value, **sent["receipt"]})

    def _send(self, request: Mapping[str, Any]) -> None:
        with (
            contextlib.suppress(ClusterError),
            contextlib.closing(HostConnection(self._directory, self._resource)) as connection,
        ):
            connection.request(request)

    def _report(self, warnings: Mapping[str, str]) -> None:
        """Make the resource's warnings equal to the host's. The next outbox repeats the call after a refusal."""
        resource = self._access.config().resources.get(self._resource)
        if resource is None:
            return
        stored = {key: text for key, text in resource.warnings.items() if is_host_warning(key)}
        known = stored if self._reported is None else self._reported
        changes = dict.fromkeys(known.keys() - warnings.keys(), "")
        changes |= {key: text for key, text in warnings.items() if known.get(key) != text}
        for key, text in changes.items():
            update = SetResourceWarning(resource=resource.id, node=self._access.node_id(), key=key, text=text)
            if (refusal := self._access.execute(update)) is not None:
                log.warning("balancer.report_failed", resource=resource.name, because=refusal.message)
                self._reported = None
                return
        self._reported = warnings
