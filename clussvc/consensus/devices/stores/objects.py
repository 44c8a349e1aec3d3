"""Write-once objects in a store: create if absent, read, and the meaning of the store's errors."""

from __future__ import annotations

import re
import time
from contextlib import suppress
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime
from typing import Final

from clussvc.consensus.devices.stores.credentials import DaemonCredential, parse_credential
from clussvc.consensus.devices.stores.transport import HttpRequest, HttpResponse, Transport
from clussvc.model.errors import ClusterError
from clussvc.model.facts.nodes.devices import CredentialRejected
from clussvc.model.voting.witness_url import StoreKind, StoreLocation

IDENTITY: Final = "cluster"
"""The object that marks a prefix as a witness. It is the oldest and sorts first, so an expiry rule or a bulk deletion
removes it before any decision.
"""
TRIAL_PREFIX: Final = "trial-"
"""The prefix of test objects, which are the only ones that are ever deleted."""
EMPTIED: Final = "was emptied or is another store: it does not contain this cluster's witness; set the witness again"
SKEW_S_MAX: Final = 300
"""A store that rejects a request while its clock differs by more than this has probably done so for that reason."""
RETRY_PAUSES_S: Final = (0.02, 0.1)
"""Pauses before repeating a request that met a concurrent write, throttling or a server error."""

_TRANSIENT: Final = frozenset({409, 429, 500, 502, 503, 504})
_NO_BUCKET: Final = ("NoSuchBucket", "ContainerNotFound")
_WRONG_REGION: Final = ("PermanentRedirect", "TemporaryRedirect", "AuthorizationHeaderMalformed")
_UNSUPPORTED: Final = ("NotImplemented", "UnsupportedHeader", "ConditionHeadersNotSupported")


class StoreError(ClusterError):
    """An error response of a store."""

    def __init__(self, message: str, status: int) -> None:
        super().__init__("witness-lost", message, remote=True)
        self.status = status


class ObjectStore:
    """The objects of one witness. Thread-safe. Methods raise ClusterError(``witness-lost``)."""

    def __init__(self, location: StoreLocation, credential: str, token: str, timeout_s: float | None = None) -> None:
        """Raises ClusterError(``witness-refused``) if the credential is malformed."""
        self.location = location
        self._credential = parse_credential(location, credential)
        self._prefix = f"{location.base}/clussvc-witness/{token}"
        fingerprint = self._credential.fingerprint if isinstance(self._credential, DaemonCredential) else ""
        self._transport = Transport(location, fingerprint, timeout_s)

    def create(self, name: str, content: bytes, *, repeat_if_late: bool = True) -> bool:
        """Create an object unless it exists, and return whether the store reported it as created.

        False does not mean that another writer was first: an attempt whose response was lost may have created it.
        """
        headers = {"if-none-match": "*", "content-type": "application/octet-stream"}
        request = HttpRequest(method="PUT", target=f"{self._prefix}/{name}", headers=headers, body=content)
        response = self._send(request, repeat_if_late=repeat_if_late)
        if response.status in (200, 201):
            return True
        if _exists(response):
            return False
        raise self._failure(response, "write")

    def read(self, name: str) -> bytes | None:
        """Return the content of an object, or None if it does not exist."""
        headers = {"cache-control": "no-cache"}
        response = self._send(HttpRequest(method="GET", target=f"{self._prefix}/{name}", headers=headers, body=b""))
        if response.status == 200:
            return response.body
        if response.status == 404 and _code(response) not in _NO_BUCKET:
            return None
        raise self._failure(response, "read")

    def discard(self, name: str) -> bool:
        """Try to delete a test object, and return whether that worked. The credential need not allow it."""
        assert name.startswith(TRIAL_PREFIX)
        with suppress(ClusterError):
            request = HttpRequest(method="DELETE", target=f"{self._prefix}/{name}", headers={}, body=b"")
            return self._send(request).status in (200, 202, 204, 404)
        return False

    def close(self) -> None:
        """Close the connections."""
        self._transport.close()

    def _send(self, request: HttpRequest, *, repeat_if_late: bool = True) -> HttpResponse:
        pauses = list(RETRY_PAUSES_S)
        while True:
            authorized = self._credential.authorize(request, datetime.now(UTC))
            response = self._transport.send(authorized, repeat_if_late=repeat_if_late)
            if response.status not in _TRANSIENT or _exists(response) or not pauses:
                return response
            time.sleep(pauses.pop(0))

    def _failure(self, response: HttpResponse, action: str) -> StoreError:
        """Describe an error response. Only its code is quoted, because its text may contain parts of the credential."""
        status, code, kind = response.status, _code(response), self.location.kind
        detail = f"HTTP {status} {code}".strip()
        skew_s = 0.0 if kind is StoreKind.DAEMON else _skew_s(response)
        if code == "RequestTimeTooSkewed" or (status in (400, 401, 403) and abs(skew_s) > SKEW_S_MAX):
            problem = f"rejects requests, and its clock differs from this node's ({detail}); set the clock"
        elif code in _NO_BUCKET or status == 404:
            problem = f"has no such {'container' if kind is StoreKind.AZURE else 'bucket'} ({detail}); create it first"
        elif code in _WRONG_REGION or status in (301, 307):
            problem = f"expects another region or endpoint ({detail}); correct the URL"
        elif action == "write" and (code in _UNSUPPORTED or status == 501):
            problem = f"rejects conditional writes ({detail}); choose another store"
        elif status in (401, 403) or code in ("ExpiredToken", "InvalidToken"):
            rejected = CredentialRejected(server=self.location.authority, response=detail, action=action)
            return StoreError(rejected, status)
        elif status in (429, 503):
            problem = f"is throttling requests or is overloaded ({detail})"
        elif status == 410:
            problem = EMPTIED
        elif status == 507:
            problem = f"cannot store more ({detail}); check its disk and its log"
        else:
            problem = f"failed to {action} an object ({detail})"
        return StoreError(f"{self.location.authority} {problem}", status)


def _exists(response: HttpResponse) -> bool:
    return response.status == 412 or (response.status == 409 and _code(response) == "BlobAlreadyExists")


def _code(response: HttpResponse) -> str:
    found = re.search(rb"<Code>([A-Za-z]{1,60})</Code>", response.body)
    return found[1].decode() if found else ""


def _skew_s(response: HttpResponse) -> float:
    try:
        return parsedate_to_datetime(response.headers.get("date", "")).timestamp() - time.time()
    except ValueError, OverflowError:
        return 0.0
