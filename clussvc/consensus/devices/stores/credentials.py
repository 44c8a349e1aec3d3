"""The credentials of witness stores, and how each kind authorizes a request.

Errors never quote a credential.
"""

from __future__ import annotations

import base64
import hashlib
import hmac
import re
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import datetime
from email.utils import format_datetime
from typing import Final, Protocol, assert_never

from clussvc.consensus.devices.stores.transport import HttpRequest
from clussvc.model.errors import ClusterError
from clussvc.model.voting.witness_url import CREDENTIAL_LENGTH_MAX, DAEMON_CREDENTIAL, StoreKind, StoreLocation

AZURE_VERSION: Final = "2021-08-06"


class Credential(Protocol):
    """A parsed credential."""

    def authorize(self, request: HttpRequest, now: datetime) -> HttpRequest:
        """Return the request with its authorization. ``now`` is in UTC."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DaemonCredential:
    """A cluster's secret for a witness daemon, with the fingerprint of that daemon's certificate."""

    name: str
    secret: str = field(repr=False)
    fingerprint: str

    @property
    def text(self) -> str:
        """The form in which users handle it."""
        return f"witness1:{self.name}:{self.secret}:{self.fingerprint}"

    def authorize(self, request: HttpRequest, now: datetime) -> HttpRequest:
        """Add the secret as a bearer token."""
        return replace(request, headers={**request.headers, "authorization": f"Bearer {self.name}:{self.secret}"})


@dataclass(frozen=True, slots=True, kw_only=True)
class S3Key:
    """An access key of S3-compatible storage."""

    location: StoreLocation
    key_id: str
    secret: str = field(repr=False)

    def authorize(self, request: HttpRequest, now: datetime) -> HttpRequest:
        """Sign the request with AWS Signature Version 4. Its path needs no escaping, and it has no query."""
        stamp, payload = now.strftime("%Y%m%dT%H%M%SZ"), hashlib.sha256(request.body).hexdigest()
        headers = {**request.headers, "x-amz-content-sha256": payload, "x-amz-date": stamp}
        signed = sorted({**headers, "host": self.location.authority}.items())
        names = ";".join(name for name, _ in signed)
        lines = (request.method, request.target, "", *(f"{name}:{value}" for name, value in signed), "", names, payload)
        scope = f"{stamp[:8]}/{self.location.region}/s3/aws4_request"
        text = "\n".join(("AWS4-HMAC-SHA256", stamp, scope, hashlib.sha256("\n".join(lines).encode()).hexdigest()))
        digest = f"AWS4{self.secret}".encode()
        for part in (*scope.split("/"), text):
            digest = hmac.digest(digest, part.encode(), "sha256")
        value = f"AWS4-HMAC-SHA256 Credential={self.key_id}/{scope}, SignedHeaders={names}, Signature={digest.hex()}"
        return replace(request, headers={**headers, "authorization": value})


@dataclass(frozen=True, slots=True, kw_only=True)
class AzureKey:
    """The key of an Azure storage account."""

    account: str
    key: bytes = field(repr=False)

    def authorize(self, request: HttpRequest, now: datetime) -> HttpRequest:
        """Sign the request with the Shared Key scheme."""
        headers = _azure_headers(request, now)
        lines = (
            request.method,
            *("", "", str(len(request.body) or ""), "", headers.get("content-type", "")),
            *("", "", "", headers.get("if-none-match", ""), "", ""),
            *(f"{name}:{value}" for name, value in sorted(headers.items()) if name.startswith("x-ms-")),
            f"/{self.account}{request.target}",
        )
        signature = base64.b64encode(hmac.digest(self.key, "\n".join(lines).encode(), "sha256")).decode()
        return replace(request, headers={**headers, "authorization": f"SharedKey {self.account}:{signature}"})


@dataclass(frozen=True, slots=True, kw_only=True)
class AzureSas:
    """A shared access signature for an Azure container."""

    query: str = field(repr=False)

    def authorize(self, request: HttpRequest, now: datetime) -> HttpRequest:
        """Append the signature to the path."""
        return replace(request, target=f"{request.target}?{self.query}", headers=_azure_headers(request, now))


def _azure_headers(request: HttpRequest, now: datetime) -> dict[str, str]:
    headers = {**request.headers, "x-ms-date": format_datetime(now, usegmt=True), "x-ms-version": AZURE_VERSION}
    return headers | {"x-ms-blob-type": "BlockBlob"} if request.method == "PUT" else headers


def parse_credential(location: StoreLocation, text: str) -> Credential:
    """Parse the credential for a store. Raises ClusterError(``witness-refused``)."""
    text = text.strip() if len(text) <= CREDENTIAL_LENGTH_MAX else ""
    match location.kind:
        case StoreKind.DAEMON:
            if found := DAEMON_CREDENTIAL.fullmatch(text):
                return DaemonCredential(name=found[1], secret=found[2], fingerprint=found[3])
            expected = "the line that 'clussvc witness add' prints"
        case StoreKind.S3:
            if found := re.fullmatch(r"([\w.@+=$-]+):([!-~]+)", text, re.ASCII):
                return S3Key(location=location, key_id=found[1], secret=found[2])
            expected = "one line, ACCESS_KEY_ID:SECRET_ACCESS_KEY"
        case StoreKind.AZURE:
            if re.fullmatch(r"\??[\w%:+/=.,~&-]+", text, re.ASCII) and re.search(r"(?:^|[?&])sig=.", text):
                return AzureSas(query=text.removeprefix("?"))
            with suppress(ValueError):
                if key := base64.b64decode(text, validate=True):
                    return AzureKey(account=location.account, key=key)
            expected = "a key of the storage account, or a SAS token for the container"
        case _:
            assert_never(location.kind)
    raise ClusterError("witness-refused", f"its credential is malformed; it must be {expected}")
