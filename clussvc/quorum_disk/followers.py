"""What the owner of the quorum disk sends to the other nodes: each entry in order, or an image to who lags too much."""

from __future__ import annotations

from dataclasses import dataclass

from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.quorum_disk.history import History
from clussvc.quorum_disk.messages import Entries, Have, Image, Leading, LogMark, LogMessage, Send, SlotWritten
from clussvc.quorum_disk.tasks import Outbox, Present
from clussvc.quorum_disk.tenure import Tenure

WINDOW_ENTRIES = 2_000
"""Entries sent to a node that has not confirmed them."""
MESSAGE_BYTES_MAX = 1024 * 1024
"""Of entries or image in one message, but for a single command that is longer."""
SPEAK_MS = 500
"""How often the owner tells everybody that it is, if there is nothing else to say."""
AHEAD_MS = 4 * SPEAK_MS
"""An owner that meets a longer history within this time after its takeover stops, so that an administrator can choose.
Later the cluster has gone on, and the other node is given this time to stop instead."""


@dataclass(slots=True)
class _Follower:
    """What the owner knows of another node that is connected."""

    confirmed: int = -1
    """The last index it has said to have applied; -1: it has said nothing yet."""
    sent: int = 0
    sent_ms: int = 0
    ahead_ms: int | None = None
    """When it first reported entries that this log lacks."""


class Followers:
    """The nodes that this one is connected with, which follow it while it is the owner."""

    def __init__(self, present: Present, tenure: Tenure, history: History, out: Outbox) -> None:
        self._present = present
        self._tenure = tenure
        self._history = history
        self._out = out
        self._connected: dict[NodeId, _Follower] = {}
        self._began_ms = 0
        self.next_speech_ms = 0
        """When the owner tells everybody that it is."""

    def __contains__(self, node: NodeId) -> bool:
        return node in self._connected

    def connect(self, node: NodeId) -> None:
        """It can be reached, and has said nothing yet."""
        self._connected[node] = _Follower()

    def disconnect(self, node: NodeId) -> None:
        """It cannot be reached any more."""
        self._connected.pop(node, None)

    def begin(self) -> None:
        """This node has become the owner, and knows nothing of the others."""
        for follower in self._connected.values():
            follower.confirmed, follower.sent, follower.ahead_ms = -1, 0, None
        self.next_speech_ms = self._began_ms = self._present.now_ms

    def send(self, node: NodeId, message: LogMessage) -> None:
        """To be sent; it may be lost."""
        self._out.put(Send(node=node, message=message))

    def tell_leading(self, node: NodeId) -> None:
        """That this node is the owner, and how long its log is."""
        self.send(node, Leading(epoch=self._tenure.epoch, index=self._history.index))
        self.send(node, SlotWritten(epoch=self._tenure.epoch, counter=self._tenure.written))

    def serve(self) -> None:
        """Send what the others lack, and speak when it is time."""
        speak = self._present.now_ms >= self.next_speech_ms
        if speak:
            self.next_speech_ms = self._present.now_ms + SPEAK_MS
        for node, follower in self._connected.items():
            if follower.confirmed >= 0:
                self._send_entries(node, follower)
            if speak:
                self.tell_leading(node)

    def send_last_entries(self) -> None:
        """The log has ended: everybody who has said where it is has the rest from here."""
        for node, follower in self._connected.items():
            if follower.confirmed >= 0:
                self._send_entries(node, follower)

    def confirm(self, sender: NodeId, have: Have) -> None:
        """Raises ClusterError(``quorum-damaged``) if another node has applied what this one's log lacks."""
        follower = self._connected.get(sender)
        if follower is None or have.epoch != self._tenure.epoch:
            return
        if have.index > self._history.index or follower.ahead_ms is not None:
            self._refuse(sender, follower, have.index)
            return
        now_ms = self._present.now_ms
        if follower.confirmed < 0 or (have.index < follower.sent and now_ms - follower.sent_ms >= SPEAK_MS):
            # Nothing is known to be on its way: go on from where the node is.
            follower.sent = have.index
        if follower.confirmed < 0 and have.index == self._history.index:
            # No entry follows that would bring the mark.
            self._send_mark(sender, have.index)
        follower.confirmed = have.index

    def _refuse(self, node: NodeId, follower: _Follower, index: int) -> None:
        """Tell a node that its history is not this log's. Nodes of earlier releases ignore that, so then this one
        stops: the two must not both go on."""
        now_ms = self._present.now_ms
        follower.confirmed = -1
        follower.ahead_ms = now_ms if follower.ahead_ms is None else follower.ahead_ms
        if now_ms - self._began_ms < AHEAD_MS or now_ms - follower.ahead_ms >= AHEAD_MS:
            raise ClusterError(
                "quorum-damaged",
                f"node {node} has applied entry {index}, and the log on the quorum disk ends at"
                f" {self._history.index}: acknowledged entries are lost. Stop all nodes, and start the one that knows"
                " most with 'clussvc run /resetquorumlog'",
            )
        self.send(node, LogMark(epoch=self._tenure.epoch, index=index, mark=""))

    def _send_mark(self, node: NodeId, index: int) -> None:
        self.send(node, LogMark(epoch=self._tenure.epoch, index=index, mark=self._history.mark_at(index)))

    def _send_entries(self, node: NodeId, follower: _Follower) -> None:
        history, epoch = self._history, self._tenure.epoch
        while follower.sent < history.index and follower.sent - follower.confirmed < WINDOW_ENTRIES:
            first = follower.sent + 1
            if first < history.first_kept:
                self._send_image(node, follower)
                continue
            commands = history.kept_from(first, bytes_max=MESSAGE_BYTES_MAX)
            self._send_mark(node, first - 1)
            self.send(node, Entries(epoch=epoch, first_index=first, commands=commands))
            follower.sent, follower.sent_ms = follower.sent + len(commands), self._present.now_ms

    def _send_image(self, node: NodeId, follower: _Follower) -> None:
        image, index = self._history.state.snapshot(), self._history.index
        total = max(1, -(-len(image) // MESSAGE_BYTES_MAX))
        for number in range(total):
            piece = image[number * MESSAGE_BYTES_MAX : (number + 1) * MESSAGE_BYTES_MAX]
            self.send(node, Image(epoch=self._tenure.epoch, index=index, number=number, total=total, data=piece))
        follower.sent, follower.sent_ms = index, self._present.now_ms
