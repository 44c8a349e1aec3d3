"""Tests whether this node could use a port or a certificate for the web console or the metrics."""

from __future__ import annotations

import errno
import ssl
from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Any, NamedTuple

from clussvc.model.errors import error_text
from clussvc.system.net.freebind import listen_early
from clussvc.system.tls import server_context


class Obstacle(NamedTuple):
    """Why a server cannot start, and what to do about it. Both are clauses."""

    cause: str
    remedy: str


def answer_listeners(question: Mapping[str, Any], host: str, own_ports: Collection[int | None]) -> dict[str, str]:
    """Answer the query about a ``port`` or a ``certificate``. The service holds ``own_ports``, and would free them."""
    if "certificate" in question:
        obstacle = certificate_obstacle(question["certificate"])
    else:
        obstacle = None if question["port"] in own_ports else port_obstacle(host, question["port"])
    return {"obstacle": "" if obstacle is None else f"{obstacle.cause}; {obstacle.remedy}"}


def port_obstacle(host: str, port: int) -> Obstacle | None:
    """Return why a server cannot listen on the port."""
    try:
        listen_early(host, port, 1).close()
    except OSError as error:
        if error.errno == errno.EADDRINUSE:
            return Obstacle(f"another program uses port {port}", "stop that program, or choose another port")
        return Obstacle(f"port {port} cannot be opened ({error_text(error)})", "choose another port")
    return None


def certificate_obstacle(path: str) -> Obstacle | None:
    """Return why a server cannot use the file as its certificate and key."""
    remedy = "store the certificate and its unencrypted key there, in PEM format"
    try:
        if not Path(path).is_file():  # Opening a FIFO would block.
            return Obstacle(f"there is no file {path}", remedy)
        # Without a password, OpenSSL would ask on the terminal for that of an encrypted key.
        server_context(require_client=False).load_cert_chain(path, password="")
    except ssl.SSLError as error:
        if error.reason == "KEY_VALUES_MISMATCH":
            return Obstacle(f"the key in {path} belongs to another certificate", remedy)
        detail = f" ({error.reason})" if error.reason else ""
        return Obstacle(f"{path} has no usable certificate or key{detail}", remedy)
    except OSError as error:
        return Obstacle(f"{path} cannot be read ({error_text(error)})", remedy)
    return None
