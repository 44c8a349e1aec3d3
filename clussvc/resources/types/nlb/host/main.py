"""The NLB host process: makes this node a host of an NLB cluster for as long as the process runs.

It is started by the resource type Network Load Balancing. One thread waits for the next event: a heartbeat, an ARP or
neighbour request, a request or facts on the Unix socket, a link change, or a timer. The convergence machine makes all
decisions, and :mod:`clussvc.resources.types.nlb.host.host` carries them out.

The host takes no traffic until the service has sent the facts (see :mod:`clussvc.resources.types.nlb.host.manager`). It
starts in an order that never lets unfiltered traffic in: first the filter, then the virtual addresses, then the ARP
responder. It stops in the reverse order, and the exit of the process ends everything at once.

On SIGTERM the host leaves cleanly. It announces that it is leaving, so that the others take over its share immediately.
"""

from __future__ import annotations

import argparse
import contextlib
import gc
import json
import os
import selectors
import signal
import socket
import sys
import time
from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import asdict
from pathlib import Path
from typing import Any, Final

if __name__ == "__main__":
    # Imports create almost no garbage, and searching for it would take a tenth of the start-up time.
    gc.disable()

from clussvc.model.errors import ClusterError
from clussvc.model.ids import ResourceId
from clussvc.nlb.protocol.messages import ClaimVerdict
from clussvc.nlb.roster import Roster
from clussvc.resources.types.nlb.host.control_socket import LINE_BYTES_MAX, listen, socket_name
from clussvc.resources.types.nlb.host.host import NlbHost
from clussvc.system.net import rtnetlink
from clussvc.system.syscalls import boottime_ms

CONNECTIONS_MAX: Final = 80
"""Concurrent socket connections: a few from the service and the monitor, and a claim and a verdict per other host."""
LEAVE_TIMEOUT_S: Final = 1.0
EVENTS_MAX: Final = 64
IDLE_S: Final = 1.0
OUTBOX_WAIT_MS: Final = 250
"""How long the reply to ``outbox`` is delayed while there is no claim (long polling)."""


class HostProcess:
    """The single-threaded event loop of the host process."""

    def __init__(self, resource: ResourceId, interface: str, directory: Path) -> None:
        """Open the control socket. Raises OSError if it cannot be created."""
        self._resource = resource
        self._interface = interface
        self._directory = directory
        self._selector = selectors.DefaultSelector()
        self._listening = listen(directory, socket_name(resource))
        self._selector.register(self._listening, selectors.EVENT_READ, self._accept)
        self._changes = rtnetlink.open_changes()
        self._selector.register(self._changes, selectors.EVENT_READ, self._link_changed)
        self._wake, self._woken = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        self._selector.register(self._wake, selectors.EVENT_READ, self._on_stop_signal)
        self._buffers: dict[socket.socket, bytes] = {}
        self._aside_for: socket.socket | None = None
        """The connection of another host on this node for which this one has detached its filter."""
        self._leaving = False
        self._events: deque[dict[str, Any]] = deque(maxlen=EVENTS_MAX)
        self._events_seen = 0
        self._events_logged = 0
        """The newest event that the service has confirmed. The service forgets it when it restarts in place."""
        self._host: NlbHost | None = None
        self._facts_error = ""
        self._fatal: ClusterError | None = None
        """Why this process will never serve. Another attempt would only load the filter into the kernel again."""
        self._waiting: dict[socket.socket, int] = {}
        """Connections that wait for the outbox, each with the deadline for its reply."""

    # --- the loop ---------------------------------------------------------------------------------------------------

    def run(self) -> int:
        """Serve until SIGTERM, and return the exit code 0."""
        signal.signal(signal.SIGTERM, lambda *_: self.leave())
        while not self._leaving:
            self._poll(IDLE_S)
        self._leave_cluster()
        return 0

    def leave(self) -> None:
        """End the loop. May be called from a signal handler."""
        with contextlib.suppress(BlockingIOError):
            os.write(self._woken, b"x")

    def _poll(self, longest_s: float) -> None:
        due_s = longest_s
        if self._host is not None:
            due_s = min(due_s, max(self._host.next_ms - boottime_ms(), 0) / 1000)
        for key, _ in self._selector.select(due_s):
            key.data()
        if self._host is not None:
            self._host.tick()
            self._empty_outbox(self._host)

    def _empty_outbox(self, host: NlbHost) -> None:
        for connection, due_ms in list(self._waiting.items()):
            if host.outbox or boottime_ms() >= due_ms:
                del self._waiting[connection]
                reply = {"claims": host.outbox.take(), "isolation": host.isolation, "warnings": host.warnings}
                self._reply(connection, reply | {"query": host.reach.to_query})

    def _on_stop_signal(self) -> None:
        os.read(self._wake, 100)
        self._leaving = True

    def _leave_cluster(self) -> None:
        """Stop the host, and keep the loop running until its last leave announcement has been sent."""
        host = self._host
        if host is None:
            return
        host.stop()
        give_up_s = time.monotonic() + LEAVE_TIMEOUT_S
        while host.deadline_ms is not None and time.monotonic() < give_up_s:
            self._poll(0.01)
        host.close()

    def _link_changed(self) -> None:
        rtnetlink.drain_changes(self._changes)
        if self._host is not None:
            self._host.check_link()

    # --- the socket -------------------------------------------------------------------------------------------------

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            connection, _ = self._listening.accept()
            if len(self._buffers) >= CONNECTIONS_MAX:
                connection.close()
                return
            # Replies are short. A client that does not read them is disconnected.
            connection.settimeout(0.2)
            self._buffers[connection] = b""
            self._selector.register(connection, selectors.EVENT_READ, lambda: self._read(connection))

    def _read(self, connection: socket.socket) -> None:
        try:
            chunk = connection.recv(1 << 16)
        except TimeoutError:
            return
        except OSError:
            chunk = b""
        self._buffers[connection] += chunk
        if not chunk or len(self._buffers[connection]) > LINE_BYTES_MAX:
            self._disconnect(connection)
            return
        *lines, self._buffers[connection] = self._buffers[connection].split(b"\n")
        for line in lines:
            answer = self._answer(line)
            if answer.get("aside"):
                self._aside_for = connection
            if answer.get("later"):
                self._waiting[connection] = boottime_ms() + OUTBOX_WAIT_MS
            elif not self._reply(connection, answer):
                return

    def _reply(self, connection: socket.socket, answer: dict[str, Any]) -> bool:
        """Send a reply. Return whether the connection is still open."""
        try:
            connection.sendall(json.dumps(answer).encode() + b"\n")
        except OSError:
            self._disconnect(connection)
            return False
        return True

    def _disconnect(self, connection: socket.socket) -> None:
        self._selector.unregister(connection)
        del self._buffers[connection]
        self._waiting.pop(connection, None)
        connection.close()
        if connection is self._aside_for and self._host is not None:
            self._aside_for = None
            self._host.step_back()

    def _answer(self, line: bytes) -> dict[str, Any]:
        try:
            request = json.loads(line)
        except ValueError:
            request = None
        try:
            return self._reply_to(request if isinstance(request, dict) else {})
        except ClusterError as error:
            if request["ask"] == "facts":
                self._facts_error = error.message
            return {"refused": error.message}

    def _reply_to(self, request: dict[str, Any]) -> dict[str, Any]:
        match request.get("ask"):
            case "facts":
                self._facts(request)
            case "health":
                return self._health()
            case "status":
                status = self._require_host().status()
                return status | {"events": list(self._events), "parameters_trouble": self._facts_error}
            case "connections":
                return self._require_host().connections()
            case "explain":
                args = [str(request.get(name, "")) for name in ("protocol", "client", "server", "flags")]
                return self._require_host().explain(*args)
            case "team":
                return self._require_host().team()
            case "peer":
                self._require_host().record_peer(request["node"], request["status"])
            case "notes":
                return self._unlogged_events(request.get("after"))
            case "roster":
                return {"roster": asdict(self._require_host().exchange_roster(Roster(**request["roster"])))}
            case "drain":
                return self._require_host().drain(planned=bool(request.get("planned")))
            case "suspend":
                self._require_host().suspend()
            case "resume":
                self._require_host().resume()
            case "outbox":
                self._require_host()
                return {"later": True}
            case "claim":
                return {"verdict": ClaimVerdict.GRANTED.value if self._host is None else self._host.judge(request)}
            case "verdict":
                self._require_host().handle_verdict(request)
            case "step_aside":
                below = request.get("below")
                return {"aside": isinstance(below, int) and self._require_host().step_aside(below)}
            case _:
                return {"refused": "the host does not understand this request"}
        return {"ok": True}

    def _health(self) -> dict[str, Any]:
        if self._host is None:
            reason = self._facts_error or "the service has not sent the host its configuration yet"
            return {"ready": False, "waits_for": reason, "trouble": reason, "failed": reason if self._fatal else ""}
        # Parameters that cannot be applied now leave the host unchanged, which is not a failure.
        return self._host.health() | {"parameters_trouble": self._facts_error}

    def _facts(self, request: dict[str, Any]) -> None:
        if self._fatal is not None:
            raise self._fatal.with_traceback(None)
        if self._host is None:
            try:
                self._host = NlbHost(
                    self._interface, self._resource, request, self._selector, self._directory, self._log_event
                )
            except ClusterError as error:
                self._fatal = error if error.code in ("interface-taken", "filter-unavailable") else None
                raise
        else:
            self._host.apply_facts(request)
        self._facts_error = ""

    def _require_host(self) -> NlbHost:
        if self._host is None:
            reason = self._facts_error or "the service has not sent the host its configuration yet"
            raise ClusterError("no-facts", reason, retryable=True)
        return self._host

    def _unlogged_events(self, after: object) -> dict[str, Any]:
        notes = []
        if isinstance(after, int):
            self._events_logged = max(self._events_logged, min(after, self._events_seen))
            notes = [event for event in self._events if event["number"] > self._events_logged]
        wants_facts = self._host is not None and self._host.resumption.wants_facts
        return {"notes": notes, "logged": self._events_logged, "wants_facts": wants_facts}

    def _log_event(self, event_id: int, text: str) -> None:
        """Record an event for ``nlb display`` and the resource's log."""
        self._events_seen += 1
        self._events.append(
            {"number": self._events_seen, "at_ms": time.time_ns() // 1_000_000, "id": event_id, "text": text}
        )
        print(f"{time.strftime('%Y-%m-%dT%H:%M:%SZ', time.gmtime())} {event_id} {text}", flush=True)


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the host process until SIGTERM."""
    parser = argparse.ArgumentParser(prog="clussvc-balancer", description="Started by a resource monitor.")
    parser.add_argument("--resource", required=True)
    parser.add_argument("--interface", required=True)
    options = parser.parse_args(arguments)
    _raise_priority()
    directory = Path(os.environ["CLUSSVC_RUN"]).parent  # unguarded: the service's run directory
    return HostProcess(ResourceId(options.resource), options.interface, directory).run()


def _raise_priority() -> None:
    """Raise the scheduling priority if permitted, so that heartbeats are on time under load. The loop uses
    little CPU.
    """
    attempts: tuple[Callable[[], None], ...] = (
        lambda: os.sched_setscheduler(0, os.SCHED_RR | os.SCHED_RESET_ON_FORK, os.sched_param(1)),
        lambda: os.setpriority(os.PRIO_PROCESS, 0, -10),
    )
    for attempt in attempts:
        with contextlib.suppress(OSError):
            attempt()
            return


if __name__ == "__main__":
    gc.freeze()
    gc.enable()
    sys.exit(main())
