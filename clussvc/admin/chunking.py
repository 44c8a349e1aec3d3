"""Chunked transfer of requests and answers that do not fit into one message, such as a large configuration.

Both directions use keywords that every method accepts, and keep their state in the connection:

- An answer that is too large is replaced by the refusal ``answer-too-large`` with the answer's ``size``. The client
  calls the method again with ``download=OFFSET`` until it has all of the JSON text.
- For a request that is too large, the client sends the JSON text of ``[args, kwargs]`` with ``upload=[OFFSET, CHUNK]``,
  and then calls the method with ``uploaded=True``. :mod:`clussvc.api.support.sizes` has the limits of a request.

The service drops a transfer that pauses for a minute. It answers ``too-many-requests`` while it has no room for one.
"""

from __future__ import annotations

import base64
import json
import time
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final

from clussvc.admin.wire import MESSAGE_BYTES_MAX
from clussvc.api.support.sizes import REQUEST_BYTES_MAX, too_many_bytes
from clussvc.model.errors import ClusterError

if TYPE_CHECKING:
    from clussvc.admin.serving.admission import Admission

CHUNK_BYTES: Final = 2 * 1024 * 1024
"""The size of one chunk. Base64 encoding adds a third, and the result still fits into a message."""
PAUSE_S_MAX: Final = 60.0
TOO_LARGE: Final = "answer-too-large"
_ENVELOPE_BYTES: Final = 4096

Answer = dict[str, Any]
Invoke = Callable[[tuple[Any, ...], dict[str, Any]], Any]


class Transfers:
    """The server side of chunked transfers on one connection."""

    def __init__(self, admission: Admission) -> None:
        self.admission = admission
        self._request = bytearray()
        self._answer = bytearray()
        self._used_s = 0.0

    @property
    def size_bytes(self) -> int:
        """The size of the unfinished transfers."""
        return len(self._request) + len(self._answer)

    def expire(self) -> None:
        """Drop the transfers if the client has abandoned them, and give back the space that they do not use."""
        if self.size_bytes and time.monotonic() - self._used_s >= PAUSE_S_MAX:
            self.close()
        self.admission.reserve(self.size_bytes)

    def close(self) -> None:
        """Drop the transfers, and give back their space."""
        self._request, self._answer = bytearray(), bytearray()
        self.admission.reserve(0)

    def fit(self, answer: Answer) -> Answer | bytearray:
        """Return the answer as JSON, or a refusal that offers it in chunks if it is too large. Raises ClusterError."""
        from clussvc.api.support.json_steps import pieces

        text = bytearray()
        for piece in pieces(answer, ensure_ascii=False):
            text += piece
            if len(text) >= MESSAGE_BYTES_MAX - _ENVELOPE_BYTES:
                self._answer = bytearray()
                self.admission.extend(len(self._request) + len(text))
        if len(text) < MESSAGE_BYTES_MAX - _ENVELOPE_BYTES:
            return text
        self._answer, self._used_s = text, time.monotonic()
        message = f"The answer has {len(text)} bytes, more than fits into a message. Fetch it in chunks."
        return {"report": {"code": TOO_LARGE, "status": 87, "message": message, "severity": "error"}, "size": len(text)}

    def download(self, offset: object) -> Answer:
        """Return one chunk of the last large answer. Raises ClusterError."""
        if not isinstance(offset, int) or not 0 <= offset < len(self._answer):
            raise ClusterError("bad-argument", "There is no such chunk of an answer; repeat the request.")
        chunk = self._answer[offset : offset + CHUNK_BYTES]
        self._used_s = time.monotonic()
        if offset + CHUNK_BYTES >= len(self._answer):
            self._answer = bytearray()
        return {"ok": base64.b64encode(chunk).decode()}

    def upload(self, given: Any) -> Answer:
        """Accept one chunk of a request. Raises ClusterError, and then drops the earlier chunks."""
        request, self._request = self._request, bytearray()
        try:
            offset, text = given
            chunk = base64.b64decode(text, validate=True)
        except (TypeError, ValueError) as error:
            raise ClusterError("bad-argument", "'upload' takes an offset and a base64 chunk.") from error
        if offset == 0:
            request.clear()
        if offset != len(request):
            raise ClusterError("bad-argument", "Send the chunks in order, beginning with the offset 0.")
        if offset + len(chunk) > REQUEST_BYTES_MAX:
            raise too_many_bytes()
        self.admission.extend(len(self._answer) + len(request) + len(chunk))
        request += chunk
        self._request, self._used_s = request, time.monotonic()
        return {"ok": None}

    def uploaded(self) -> tuple[tuple[Any, ...], dict[str, Any]]:
        """Wait for the turn of the uploaded request, and return its arguments. Raises ClusterError."""
        from clussvc.api.support.json_steps import decode

        text, self._request = self._request, bytearray()
        self.admission.take_turn(len(text))
        try:
            args, kwargs = decode(text)
            return tuple(args), {**kwargs}
        except (TypeError, ValueError) as error:
            raise ClusterError("bad-argument", "The uploaded request is not the JSON of [args, kwargs].") from error


def upload(invoke: Invoke, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Any:
    """Client side: make a call whose arguments are too large for one message. None if the node cannot accept it.

    Raises ClusterError(``too-large``) before anything is sent.
    """
    from clussvc.api.support.json_steps import pieces

    text = bytearray()
    for piece in pieces([args, kwargs], ensure_ascii=False):
        text += piece
        if len(text) > REQUEST_BYTES_MAX:
            raise too_many_bytes()
    for offset in range(0, len(text), CHUNK_BYTES):
        answer = invoke((), {"upload": [offset, base64.b64encode(text[offset : offset + CHUNK_BYTES]).decode()]})
        if "report" in answer:
            return answer if answer["report"]["code"] in ("access-denied", "too-many-requests") else None
    return invoke((), {"uploaded": True})


def completed(invoke: Invoke, answer: Any) -> Any:
    """Client side: return the whole answer, downloading it if the node offered it in chunks."""
    if not isinstance(answer, dict) or (answer.get("report") or {}).get("code") != TOO_LARGE:
        return answer
    text = bytearray()
    while len(text) < answer["size"]:
        chunk = invoke((), {"download": len(text)})
        if "report" in chunk:
            return chunk
        text += base64.b64decode(chunk["ok"])
    return json.loads(text)
