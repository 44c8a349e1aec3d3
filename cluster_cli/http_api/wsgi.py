"""Runs a WSGI application on :mod:`clussvc.system.http_server`, whose limits and TLS therefore apply."""

from __future__ import annotations

import io
import sys
from collections.abc import Callable, Generator, Iterable
from typing import Any, Final
from urllib.parse import unquote

from clussvc.system.http_server import Request, Response

CONNECTION: Final = "clussvc.connection"
"""The key of the TLS socket in the environment."""


def respond(application: Callable[..., Iterable[bytes]], request: Request) -> Response:
    """Return the application's response. If its body is a generator, it is streamed."""
    status, headers = 0, dict[str, str]()

    def start_response(status_line: str, pairs: list[tuple[str, str]]) -> None:
        nonlocal status
        status = int(status_line[:3])
        headers.update((name.title(), value) for name, value in pairs)

    body = application(_environment(request), start_response)
    content_type = headers.pop("Content-Type")
    headers.pop("Content-Length", None)
    if isinstance(body, Generator):
        return Response(status=status, body=b"", stream=body, content_type=content_type, headers=headers)
    return Response(status=status, body=b"".join(body), content_type=content_type, headers=headers)


def _environment(request: Request) -> dict[str, Any]:
    path, _, query = request.target.partition("?")
    # Names with an underscore are dropped, because they could pose as other headers.
    headers = {name.upper().replace("-", "_"): value for name, value in request.headers.items() if "_" not in name}
    return {
        **{f"HTTP_{name}": value for name, value in headers.items()},
        "REQUEST_METHOD": request.method,
        "PATH_INFO": unquote(path, "latin-1"),
        "QUERY_STRING": query,
        "CONTENT_TYPE": request.headers.get("content-type", ""),
        "CONTENT_LENGTH": str(len(request.body)),
        "REMOTE_ADDR": request.client,
        "wsgi.input": io.BytesIO(request.body),
        "wsgi.errors": sys.stderr,
        "wsgi.url_scheme": "https",
        CONNECTION: request.connection,
    }
