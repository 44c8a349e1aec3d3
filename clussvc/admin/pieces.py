"""Transfers of requests and answers that do not fit into one message, such as a large configuration.

Both directions use keywords that every method accepts, and keep their state in the connection:

- An answer that is too large is replaced by the refusal ``answer-too-large`` with the answer's ``size``. The client
  calls the method again with ``download=OFFSET`` until it has all of the JSON text.
- For a request that is too large, the client sends the JSON text of ``[args, kwargs]`` with ``upload=[OFFSET, PIECE]``,
  and then calls the method with ``uploaded=True``.
"""

from __future__ import annotations

import base64
import json
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

from clussvc.admin.wire import MESSAGE_BYTES_MAX
from clussvc.model.errors import ClusterError

PIECE_BYTES: Final = 2 * 1024 * 1024
"""Base64 makes a third more of it, which still fits into a message."""
TRANSFER_BYTES_MAX: Final = 512 * 1024 * 1024
"""Twice the largest configuration, because JSON is longer than the stored format."""
TOO_LARGE: Final = "answer-too-large"
_ENVELOPE_BYTES: Final = 4096

Answer = dict[str, Any]
Invoke = Callable[[tuple[Any, ...], dict[str, Any]], Any]


class Transfers:
    """The server's side, for one connection."""

    def __init__(self) -> None:
        self._request = bytearray()
        self._answer = b""

    def fit(self, answer: Answer) -> Answer:
        """The answer itself, or the refusal that offers it in pieces."""
        import msgspec

        # The fast encoder writes no blanks, so its output is at least half as long as the one that is sent.
        if len(msgspec.json.encode(answer)) * 2 < MESSAGE_BYTES_MAX - _ENVELOPE_BYTES:
            return answer
        text = _as_json(answer)
        if len(text) < MESSAGE_BYTES_MAX - _ENVELOPE_BYTES:
            return answer
        self._answer = text
        message = f"The answer has {len(text)} bytes, more than fits into a message. Use a client of 0.3.0 or later."
        return {"report": {"code": TOO_LARGE, "status": 87, "message": message, "severity": "error"}, "size": len(text)}

    def download(self, offset: object) -> Answer:
        """One piece of the last large answer. Raises ClusterError."""
        if not isinstance(offset, int) or not 0 <= offset < len(self._answer):
            raise ClusterError("bad-argument", "There is no such piece of an answer; repeat the request.")
        piece = self._answer[offset : offset + PIECE_BYTES]
        if offset + PIECE_BYTES >= len(self._answer):
            self._answer = b""
        return {"ok": base64.b64encode(piece).decode()}

    def upload(self, given: Any) -> Answer:
        """Accept one piece of a request. Raises ClusterError."""
        try:
            offset, text = given
            piece = base64.b64decode(text, validate=True)
        except (TypeError, ValueError) as error:
            raise ClusterError("bad-argument", "'upload' takes an offset and a piece in base64.") from error
        if offset == 0:
            self._request.clear()
        if offset != len(self._request) or offset + len(piece) > TRANSFER_BYTES_MAX:
            self._request.clear()
            raise ClusterError("bad-argument", f"Send the pieces in order, {TRANSFER_BYTES_MAX} bytes at most in all.")
        self._request += piece
        return {"ok": None}

    def uploaded(self) -> tuple[tuple[Any, ...], dict[str, Any]]:
        """The arguments that were uploaded. Raises ClusterError."""
        text, self._request = self._request, bytearray()
        try:
            args, kwargs = json.loads(text)
            return tuple(args), {**kwargs}
        except (TypeError, ValueError, RecursionError) as error:
            raise ClusterError("bad-argument", "The uploaded request is not the JSON of [args, kwargs].") from error


def upload(invoke: Invoke, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Any:
    """The client's side: make a call whose arguments are too large for a message. None if the node cannot take it."""
    text = _as_json([args, kwargs])
    if len(text) > TRANSFER_BYTES_MAX:
        return None
    for offset in range(0, len(text), PIECE_BYTES):
        answer = invoke((), {"upload": [offset, base64.b64encode(text[offset : offset + PIECE_BYTES]).decode()]})
        if "report" in answer:
            return answer if answer["report"]["code"] == "access-denied" else None
    return invoke((), {"uploaded": True})


def completed(invoke: Invoke, answer: Any) -> Any:
    """The client's side: the whole answer, downloaded if the node has offered it in pieces."""
    if not isinstance(answer, dict) or (answer.get("report") or {}).get("code") != TOO_LARGE:
        return answer
    text = bytearray()
    while len(text) < answer["size"]:
        piece = invoke((), {"download": len(text)})
        if "report" in piece:
            return piece
        text += base64.b64decode(piece["ok"])
    return json.loads(text)


def _as_json(value: object) -> bytes:
    return json.dumps(value, ensure_ascii=False).encode()
