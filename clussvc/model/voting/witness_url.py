"""The URL of a witness that is reached over HTTP: the witness daemon, S3-compatible storage or Azure Blob Storage.

    witness://HOST[:PORT]
    s3://BUCKET[/PREFIX]?region=REGION&endpoint=URL&ca=FILE
    azure://ACCOUNT/CONTAINER[/PREFIX]?endpoint=URL&ca=FILE

A URL never contains a secret, so it may be shown. Errors do not quote it, because a rejected one might.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, replace
from enum import Enum
from typing import Final
from urllib.parse import SplitResult, unquote, urlsplit

from clussvc.model.errors import ClusterError

DAEMON_PORT: Final = 3346
CREDENTIAL_LENGTH_MAX: Final = 4_096
CLIENT_NAME: Final = r"[a-z0-9][a-z0-9_.-]{0,62}"
"""The name under which a witness daemon knows a cluster."""
DAEMON_CREDENTIAL: Final = re.compile(rf"witness1:({CLIENT_NAME}):([0-9a-f]{{64}}):([0-9a-f]{{64}})")
"""The name, the secret and the fingerprint of the daemon's certificate."""
_SEGMENT: Final = re.compile(r"[A-Za-z0-9][\w.-]{0,99}", re.ASCII)
_HOST: Final = re.compile(r"(?:[\w-]{1,63}\.){0,20}[\w-]{1,63}\.?|[0-9a-f:.]{2,45}", re.ASCII)


class StoreKind(Enum):
    """The protocol of a witness store. The value is the scheme of its URL."""

    DAEMON = "witness"
    S3 = "s3"
    AZURE = "azure"


_OPTIONS: Final = {
    StoreKind.DAEMON: (),
    StoreKind.S3: ("region", "endpoint", "ca"),
    StoreKind.AZURE: ("endpoint", "ca"),
}


@dataclass(frozen=True, slots=True, kw_only=True)
class StoreLocation:
    """Where to send the requests for a witness."""

    kind: StoreKind
    host: str
    port: int
    tls: bool = True
    base: str = ""
    """The path below which the objects are stored: empty, or with a leading slash."""
    region: str = ""
    account: str = ""
    ca_file: str = ""
    """The certificate authorities to trust instead of those of the system."""

    @property
    def authority(self) -> str:
        """The host and port, as in a Host header."""
        host = f"[{self.host}]" if ":" in self.host else self.host
        return host if self.port == (443 if self.tls else 80) else f"{host}:{self.port}"


def is_store_url(path: str) -> bool:
    """Return whether the path of a witness is a URL, as opposed to a directory."""
    return "://" in path and not path.startswith("/")


def is_daemon_url(path: str) -> bool:
    """Return whether the path of a witness names a witness daemon."""
    return path.lower().startswith(f"{StoreKind.DAEMON.value}://")


def daemon_client_name(credential: str) -> str:
    """Return the cluster's name in a credential of the witness daemon, or an empty string for any other text."""
    found = DAEMON_CREDENTIAL.fullmatch(credential.strip())
    return found[1] if found else ""


def parse_store_url(url: str) -> StoreLocation:
    """Parse the URL of a witness. Raises ClusterError(``witness-refused``)."""
    parts, host, port = _split(url)
    kind = next((each for each in StoreKind if each.value == parts.scheme), None)
    if kind is None:
        raise _refused("its URL must begin with witness://, s3:// or azure://")
    pairs = [each.partition("=")[::2] for each in parts.query.split("&") if each]
    options = {name: unquote(value) for name, value in pairs}
    if len(options) < len(pairs) or not all(name in _OPTIONS[kind] and value for name, value in options.items()):
        allowed = ", ".join(_OPTIONS[kind]) or "none"
        raise _refused(f"its URL has an unknown, empty or repeated option; {kind.value}:// takes: {allowed}")
    path = _path(parts)
    if kind is StoreKind.DAEMON:
        if path:
            raise _refused("the URL of a witness daemon has no path; write witness://HOST[:PORT]")
        return StoreLocation(kind=kind, host=host, port=port or DAEMON_PORT)
    if port or not _SEGMENT.fullmatch(parts.netloc):
        raise _refused(f"{kind.value}:// is followed by a name, not by a server; add the server as ?endpoint=URL")
    ca_file = options.get("ca", "")
    if ca_file and not (ca_file.startswith("/") and ca_file.isprintable()):
        raise _refused("the option ca must be the absolute path of a file that every node has")
    location = _s3(parts.netloc, path, options) if kind is StoreKind.S3 else _azure(host, path, options)
    return replace(location, ca_file=ca_file)


def _s3(bucket: str, prefix: str, options: dict[str, str]) -> StoreLocation:
    region = options.get("region", "us-east-1")
    if not re.fullmatch(r"[A-Za-z0-9-]{1,40}", region):
        raise _refused("the option region must be a name such as eu-west-1")
    if "endpoint" in options:
        return replace(_endpoint(StoreKind.S3, options["endpoint"], f"/{bucket}{prefix}"), region=region)
    if "region" not in options:
        raise _refused("an s3:// URL needs ?region=REGION for Amazon S3, or ?endpoint=URL for another server")
    host = f"s3.{region}.{'amazonaws.com.cn' if region.lower().startswith('cn-') else 'amazonaws.com'}"
    # Amazon's wildcard certificate does not cover a bucket name with dots.
    url = f"https://{host}/{bucket}" if "." in bucket else f"https://{bucket}.{host}"
    return replace(_endpoint(StoreKind.S3, url, prefix), region=region)


def _azure(account: str, path: str, options: dict[str, str]) -> StoreLocation:
    if not path:
        raise _refused("its URL names no container; write azure://ACCOUNT/CONTAINER")
    url = options.get("endpoint", f"https://{account}.blob.core.windows.net")
    return replace(_endpoint(StoreKind.AZURE, url, path), account=account)


def _endpoint(kind: StoreKind, url: str, path: str) -> StoreLocation:
    if not url.startswith(("https://", "http://")) or "?" in url:
        raise _refused("the option endpoint must have the form https://HOST[:PORT][/PATH]")
    parts, host, port = _split(url)
    tls = parts.scheme == "https"
    return StoreLocation(kind=kind, host=host, port=port or (443 if tls else 80), tls=tls, base=_path(parts) + path)


def _split(url: str) -> tuple[SplitResult, str, int | None]:
    if "@" in url.partition("?")[0]:
        raise _refused("its URL must not contain a credential; use --credential-file FILE")
    try:
        parts = urlsplit(url)
        host, port = parts.hostname or "", parts.port
    except ValueError:
        raise _refused("its URL has an invalid host or port") from None
    if not _HOST.fullmatch(host) or port == 0:
        raise _refused("its URL has an invalid host or port")
    if not url.isprintable() or "#" in url:
        raise _refused("its URL contains # or a control character")
    return parts, host, port


def _path(parts: SplitResult) -> str:
    segments = [each for each in parts.path.split("/") if each]
    if not all(map(_SEGMENT.fullmatch, segments)):
        raise _refused("each part of its path must begin with a letter or digit, followed only by these and . _ -")
    return "".join(f"/{each}" for each in segments)


def _refused(reason: str) -> ClusterError:
    return ClusterError("witness-refused", reason)
