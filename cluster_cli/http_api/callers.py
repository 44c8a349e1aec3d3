"""Authentication of HTTP clients, and calls to the service on their behalf."""

from __future__ import annotations

import contextlib
import ssl
import time
from collections.abc import Iterator
from typing import Any, Final, NamedTuple

import falcon

from clussvc import api
from clussvc.admin.client import ClusterClient, CommandRefused, connect
from clussvc.admin.own_certificate import expiry_ms_of, key_of
from clussvc.admin.roles import caller_by_certificate
from clussvc.model.security.api_tokens import TOKEN_PATTERN, hash_of
from cluster_cli.console.slots import Slots
from cluster_cli.http_api.errors import ApiError
from cluster_cli.http_api.wsgi import CONNECTION

REFUSAL_GAP_S: Final = 0.05
"""How long a refused credential keeps its slot, which limits the load that one address can put on the service."""


class Client(NamedTuple):
    """An authenticated client."""

    who: str
    behalf: dict[str, Any]
    """Its credential, which the service checks again in every call; see :func:`clussvc.admin.roles.on_behalf`."""


class Service:
    """The local cluster service."""

    def __init__(self, socket_path: str, cluster_id: str) -> None:
        self._socket_path, self._cluster_id = socket_path, cluster_id
        self._authenticating = Slots(total=4, per_holder=2, wait_s=5)

    @contextlib.contextmanager
    def connected(self, behalf: dict[str, Any]) -> Iterator[ClusterClient]:
        """Yield a connection whose calls are all made for an HTTP client."""
        with connect(socket_path=self._socket_path, plain=True) as connection:
            connection.always = {"behalf": behalf}
            yield connection

    def authenticate(self, request: falcon.Request) -> Client:
        """Return the client of a request. A token takes precedence over a certificate. Raises ApiError."""
        _refuse_other_sites(request)
        credential = _token(request) if request.auth is not None else self._certificate(request.env[CONNECTION])
        behalf = {**credential, "address": request.remote_addr}
        with self._authenticating.held_by(request.remote_addr):
            try:
                with self.connected(behalf) as connection:
                    return Client(connection.send(api.http_api.whoami())["who"], behalf)
            except CommandRefused as refused:
                time.sleep(REFUSAL_GAP_S)
                raise _unauthenticated(refused.report.message) from refused

    def _certificate(self, connection: ssl.SSLSocket) -> dict[str, Any]:
        caller = caller_by_certificate(connection.getpeercert(), self._cluster_id)
        if caller.role is None:
            raise _unauthenticated("Send an API token as 'Authorization: Bearer TOKEN', or use a client certificate.")
        certificate = ssl.DER_cert_to_PEM_cert(connection.getpeercert(binary_form=True) or b"")
        identity = {"who": caller.who, "role": caller.role.word, "certificate": certificate}
        return {**identity, "key": key_of(certificate), "ends_ms": expiry_ms_of(certificate)}


def _token(request: falcon.Request) -> dict[str, Any]:
    scheme, _, secret = (request.auth or "").partition(" ")
    if scheme.casefold() != "bearer" or not TOKEN_PATTERN.fullmatch(secret.strip()):
        raise _unauthenticated("The Authorization header must be 'Bearer TOKEN', with a token from this cluster.")
    return {"token": hash_of(secret.strip())}


def _refuse_other_sites(request: falcon.Request) -> None:
    """Prevent cross-site request forgery (CSRF): a browser presents its client certificate whichever page asks."""
    own_origin = f"https://{request.get_header('Host')}"
    origin = request.get_header("Origin", default=own_origin)
    site = request.get_header("Sec-Fetch-Site", default="none")
    if origin != own_origin or site not in ("none", "same-origin"):
        raise ApiError(403, "cross-site-request", "Pages of other sites may not use the API.")


def _unauthenticated(message: str) -> ApiError:
    return ApiError(401, "unauthenticated", message)
