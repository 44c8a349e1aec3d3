"""Carries the claims of this node's load-balancing hosts to other nodes, and reports hosts that have lost heartbeats.

The host process has no connection to other nodes. For each host, a thread of the service waits for its claims
(:mod:`clussvc.nlb.arbitration`), sends them as inquiries over the cluster's own port, and hands the verdicts back.
"""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Final

import structlog

from clussvc.global_update.forms import allowed
from clussvc.global_update.update import SetResourceWarning, TellTrouble
from clussvc.model.config import Node
from clussvc.model.errors import ClusterError
from clussvc.model.ids import ResourceId
from clussvc.nlb.messages import Verdict
from clussvc.ports import ClusterAccess
from clussvc.resources.types.balancer_socket import Connection

TOPIC: Final = "nlb"
"""The topic of inquiries that are addressed to a load-balancing host."""
WARNING_KEY: Final = "heartbeats"
RECONNECT_S: Final = 0.2
POLL_S: Final = 0.02
"""How often the node that was asked is checked for silence while its answer is awaited."""
LATE_MS_MAX: Final = 250
"""A node counts as unreachable when its cluster heartbeat is late by two intervals, or by this much at most."""

log = structlog.get_logger()


def verdict_of_local_host(folder: Path, resource: ResourceId, question: Mapping[str, Any]) -> Verdict:
    """Ask the host process on this node to judge a claim."""
    try:
        with contextlib.closing(Connection(folder, resource, limit_s=question["limit_ms"] / 1000)) as connection:
            answer = connection.ask(question)
    except ClusterError as error:
        # Without a process there is no filter. The filter of a stalled process has stopped by now.
        gone = isinstance(error.__cause__, FileNotFoundError | ConnectionRefusedError)
        return Verdict.GRANTED if gone else Verdict.UNREACHABLE
    return _verdict_in(answer)


def _verdict_in(answer: Mapping[str, Any]) -> Verdict:
    """A node or host process of an earlier release gives no verdict, and is treated as it was then."""
    if answer.get("busy"):
        return Verdict.RETRY
    return next((each for each in Verdict if each.value == answer.get("verdict")), Verdict.UNREACHABLE)


class ClaimRelay:
    """The relay of one host on this node. It runs at most one job for each other node, and one report."""

    def __init__(self, access: ClusterAccess, folder: Path, resource: ResourceId, pattern: ResourceId) -> None:
        """``pattern`` identifies the load-balanced cluster on all nodes, ``resource`` its instance here."""
        self._access, self._folder, self._resource, self._pattern = access, folder, resource, pattern
        self._stopping = threading.Event()
        self._jobs: dict[str, threading.Thread] = {}
        self._reported: str | None = None
        """The warning that the cluster has; None: unknown."""
        threading.Thread(target=self._run, name="nlb-claims", daemon=True).start()

    def stop(self) -> None:
        """Relay nothing more. Returns at once."""
        self._stopping.set()

    def _run(self) -> None:
        while not self._stopping.wait(RECONNECT_S):
            with (
                contextlib.suppress(ClusterError),
                contextlib.closing(Connection(self._folder, self._resource)) as connection,
            ):
                while not self._stopping.is_set() and "claims" in (answer := connection.ask({"ask": "outbox"})):
                    self._take(answer)
            # A host that was restarted begins without a warning.
            self._reported = None

    def _take(self, outbox: Mapping[str, Any]) -> None:
        for sent in outbox["claims"]:
            node = self._access.config().node_named(sent["node"])
            if node is None or self._is_unreachable(node):
                self._hand_back(sent, Verdict.UNREACHABLE)
            else:
                self._start(f"claim to {node.id}", self._deliver, node, sent)
        if outbox["isolation"] != self._reported:
            self._start("report", self._report, outbox["isolation"])

    def _start(self, name: str, job: Callable[..., None], *arguments: object) -> None:
        """Start a job unless its predecessor still runs. The host repeats whatever is dropped here."""
        if name not in self._jobs or not self._jobs[name].is_alive():
            self._jobs[name] = threading.Thread(target=job, args=arguments, name="nlb-claims", daemon=True)
            self._jobs[name].start()

    def _is_unreachable(self, node: Node) -> bool:
        peer, interval_ms = self._access.view().peers.get(node.id), self._access.config().timing.heartbeat_interval_ms
        limit_ms = interval_ms + min(2 * interval_ms, LATE_MS_MAX)
        return peer is None or peer.silent_ms is None or peer.silent_ms > limit_ms

    def _deliver(self, node: Node, sent: Mapping[str, Any]) -> None:
        question = {"topic": TOPIC, "resource": self._pattern, "question": sent["question"]}
        answers: dict[str, Mapping[str, Any]] = {}
        asking = threading.Thread(
            target=lambda: answers.update(self._access.inquire(question, (node.name,))), name="nlb-claims", daemon=True
        )
        asking.start()
        while asking.is_alive() and not self._is_unreachable(node):
            asking.join(POLL_S)
        verdict = _verdict_in(answers.get(node.name, {}))
        if verdict is Verdict.RETRY:
            # The next claim follows at once, and must find this job finished.
            self._jobs.pop(f"claim to {node.id}", None)
        self._hand_back(sent, verdict)
        asking.join()

    def _hand_back(self, sent: Mapping[str, Any], verdict: Verdict) -> None:
        with (
            contextlib.suppress(ClusterError),
            contextlib.closing(Connection(self._folder, self._resource)) as connection,
        ):
            connection.ask({"ask": "verdict", "verdict": verdict.value, **sent["receipt"]})

    def _report(self, text: str) -> None:
        """Raise or clear the resource's warning. Below functional level 2 it is only an event of the node."""
        config, node = self._access.config(), self._access.node_id()
        resource = config.resources.get(self._resource)
        if resource is None:
            return
        warning = SetResourceWarning(resource=resource.id, node=node, key=WARNING_KEY, text=text)
        event = TellTrouble(node=node, because=f"Resource {resource.name} on {config.node_name(node)}: {text[:-1]}")
        refusal = None
        if allowed(config, warning):
            refusal = (
                self._access.execute(warning) if text or WARNING_KEY in resource.warnings or self._reported else None
            )
        elif text and allowed(config, event):
            refusal = self._access.execute(event)
        if refusal is None:
            self._reported = text
        else:
            log.warning("balancer.report_failed", resource=resource.name, because=refusal.message)
