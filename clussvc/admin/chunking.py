"""Chunked transfer of requests and answers that do not fit into one message, such as a large configuration.

Both directions use keywords that every method accepts, and keep their state in the connection:

- An answer that is too large is replaced by the refusal ``answer-too-large`` with the answer's ``size``. The client
  calls the method again with ``download=OFFSET`` until it has all of the JSON text.
- For a request that is too large, the client sends the JSON text of ``[args, kwargs]`` with ``upload=[OFFSET, CHUNK]``,
  and then calls the method with ``uploaded=True``.
"""

from __future__ import annotations

import base64
import json
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

from clussvc.admin.wire import MESSAGE_BYTES_MAX
from clussvc.model.errors import ClusterError
from clussvc.model.messages import encodable

CHUNK_BYTES: Final = 2 * 1024 * 1024
"""The size of one chunk. Base64 encoding adds a third, and the result still fits into a message."""
TRANSFER_BYTES_MAX: Final = 512 * 1024 * 1024
"""Limit for one transfer: twice the largest configuration, because JSON is longer than the stored format."""
TOO_LARGE: Final = "answer-too-large"
_ENVELOPE_BYTES: Final = 4096

Answer = dict[str, Any]
Invoke = Callable[[tuple[Any, ...], dict[str, Any]], Any]


class Transfers:
    """The server side of chunked transfers on one connection."""

    def __init__(self) -> None:
        self._request = bytearray()
        self._answer = b""

    def fit(self, answer: Answer) -> Answer:
        """Return the answer, or a refusal that offers it in chunks if it is too large."""
        import msgspec

        # A quick size check: msgspec writes no spaces, but its output is at least half as long as the JSON sent.
        if len(msgspec.json.encode(answer, enc_hook=encodable)) * 2 < MESSAGE_BYTES_MAX - _ENVELOPE_BYTES:
            return answer
        text = _as_json(answer)
        if len(text) < MESSAGE_BYTES_MAX - _ENVELOPE_BYTES:
            return answer
        self._answer = text
        message = f"The answer has {len(text)} bytes, more than fits into a message. Use a client of 0.3.0 or later."
        return {"report": {"code": TOO_LARGE, "status": 87, "message": message, "severity": "error"}, "size": len(text)}

    def download(self, offset: object) -> Answer:
        """Return one chunk of the last large answer. Raises ClusterError."""
        if not isinstance(offset, int) or not 0 <= offset < len(self._answer):
            raise ClusterError("bad-argument", "There is no such chunk of an answer; repeat the request.")
        chunk = self._answer[offset : offset + CHUNK_BYTES]
        if offset + CHUNK_BYTES >= len(self._answer):
            self._answer = b""
        return {"ok": base64.b64encode(chunk).decode()}

    def upload(self, given: Any) -> Answer:
        """Accept one chunk of a request. Raises ClusterError."""
        try:
            offset, text = given
            chunk = base64.b64decode(text, validate=True)
        except (TypeError, ValueError) as error:
            raise ClusterError("bad-argument", "'upload' takes an offset and a base64 chunk.") from error
        if offset == 0:
            self._request.clear()
        if offset != len(self._request) or offset + len(chunk) > TRANSFER_BYTES_MAX:
            self._request.clear()
            raise ClusterError(
                "bad-argument", f"Send the chunks in order, at most {TRANSFER_BYTES_MAX} bytes in total."
            )
        self._request += chunk
        return {"ok": None}

    def uploaded(self) -> tuple[tuple[Any, ...], dict[str, Any]]:
        """Return the uploaded arguments. Raises ClusterError."""
        text, self._request = self._request, bytearray()
        try:
            args, kwargs = json.loads(text)
            return tuple(args), {**kwargs}
        except (TypeError, ValueError, RecursionError) as error:
            raise ClusterError("bad-argument", "The uploaded request is not the JSON of [args, kwargs].") from error


def upload(invoke: Invoke, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Any:
    """Client side: make a call whose arguments are too large for one message. None if the node cannot accept it."""
    text = _as_json([args, kwargs])
    if len(text) > TRANSFER_BYTES_MAX:
        return None
    for offset in range(0, len(text), CHUNK_BYTES):
        answer = invoke((), {"upload": [offset, base64.b64encode(text[offset : offset + CHUNK_BYTES]).decode()]})
        if "report" in answer:
            return answer if answer["report"]["code"] == "access-denied" else None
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


def _as_json(value: object) -> bytes:
    return json.dumps(value, ensure_ascii=False).encode()
