"""Parses and checks how notifications are sent: the mail relay's encryption and login, and a web hook's headers.

Functions raise ValueError with the reason. No message quotes a password or any part of a header.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final
from urllib.parse import urlsplit

from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.user_input.notification import mail_recipients, mail_relay

HEADERS: Final = "NotifyWebhookHeaders"
CA_FILE: Final = "NotifyCaFile"
SETTINGS_OF_HOOK: Final = {
    "NotifyProgram": (),
    "NotifyMail": ("NotifyMailSecurity", "NotifyMailUser", "NotifyMailPassword", "NotifyMailFrom", CA_FILE),
    "NotifyWebhook": (HEADERS, CA_FILE),
}
"""The settings that each hook uses, in addition to its own and NotifyMailServer."""
PORTS: Final = {"none": 25, "starttls": 587, "tls": 465}
"""The values of NotifyMailSecurity, each with its default port."""
UNENCRYPTED_LOGIN: Final = (
    "a password is never sent unencrypted; set NotifyMailSecurity to starttls or tls, or remove NotifyMailUser"
)

_HEADER_NAME: Final = re.compile(r"[A-Za-z0-9!#$%&'*+.^_`|~-]+")
_RESERVED_HEADERS: Final = ("Connection", "Content-Length", "Host", "Transfer-Encoding")

Settings = Mapping[str, PropertyValue | Sequence[str]]


@dataclass(frozen=True, slots=True, kw_only=True)
class MailRelay:
    """Where and how mail is handed over. ``security`` is a key of PORTS."""

    host: str
    port: int
    security: str
    user: str
    password: str = field(repr=False)


def hook_settings(private: Mapping[str, PropertyValue], hook: str) -> dict[str, PropertyValue]:
    """Return those of the cluster's private properties that are further settings of a hook, in their usual spelling."""
    values = {name.casefold(): value for name, value in private.items()}
    return {name: values[name.casefold()] for name in SETTINGS_OF_HOOK[hook] if name.casefold() in values}


def text_of(settings: Settings, name: str) -> str:
    """Return a setting as text, with its spaces. Empty if it is not set."""
    value = settings.get(name, "")
    return str(value) if isinstance(value, str | int) else ",".join(value)


def check_mail_security(text: str) -> None:
    """Check NotifyMailSecurity."""
    if text.casefold() not in PORTS:
        raise ValueError(f"{text[:60]!r} is not one of starttls, tls (encrypted from the start, as on port 465), none")


def check_credential(text: str) -> None:
    """Check NotifyMailUser or NotifyMailPassword."""
    if re.search(r"[\x00-\x1f\x7f]", text):
        raise ValueError("it contains a line break or another control character; give one line of text")


def mail_sender(text: str) -> tuple[str, str]:
    """Return the display name and the address in NotifyMailFrom."""
    named = re.fullmatch(r'(?:"([^"]*)"\s*|([^<>"@]*))<([^<>]*)>', text)
    addresses = mail_recipients(named[3] if named else text)
    if not text.isprintable() or len(addresses) != 1 or not re.fullmatch(r"[!-~][!-?A-~]*@[!-~]+", addresses[0]):
        raise ValueError("it must be one ASCII address, such as cluster@example.com or Payroll <cluster@example.com>")
    return (named[1] or named[2] or "").strip() if named else "", addresses[0]


def relay_of(server: str, settings: Settings) -> MailRelay:
    """Combine NotifyMailServer with the other mail settings.

    Without NotifyMailSecurity, port 465 selects ``tls``, a login selects ``starttls``, and otherwise it is ``none``.
    """
    host, port = mail_relay(server)
    has_port = re.search(r":[0-9]+$", server) is not None
    user, password = text_of(settings, "NotifyMailUser").strip(), text_of(settings, "NotifyMailPassword")
    implied = "tls" if port == PORTS["tls"] else "starttls" if user else "none"
    security = text_of(settings, "NotifyMailSecurity").strip().casefold() or implied
    check_mail_security(security)
    if user and security == "none":
        raise ValueError(UNENCRYPTED_LOGIN)
    if user and not password:
        raise ValueError(
            "NotifyMailUser has no password; set it with cluster notification set --secret-file NotifyMailPassword=FILE"
        )
    if password and not user:
        raise ValueError("NotifyMailPassword has no user; set NotifyMailUser, or remove the password")
    return MailRelay(
        host=host, port=port if has_port else PORTS[security], security=security, user=user, password=password
    )


def web_hook_headers(value: PropertyValue | Sequence[str]) -> dict[str, str]:
    """Return the headers in NotifyWebhookHeaders, which has one ``Name: value`` per item."""
    items = [str(value)] if isinstance(value, str | int) else value
    headers: dict[str, str] = {}
    for number, item in enumerate((each for each in items if each.strip(" \t")), start=1):
        name, colon, text = (part.strip(" \t") for part in item.partition(":"))
        if "\r" in item or "\n" in item:
            raise ValueError(f"header {number} contains a line break (CR or LF); separate headers with commas")
        if not colon or not text or not _HEADER_NAME.fullmatch(name):
            raise ValueError(f"header {number} does not have the form 'Name: value'")
        if not re.fullmatch(r"[\t -~]+", text):
            raise ValueError(f"header {number} has a control or non-ASCII character; use printable ASCII")
        if name.title() in _RESERVED_HEADERS:
            raise ValueError(
                f"header {number} is one that the cluster sets ({', '.join(_RESERVED_HEADERS)}); remove it"
            )
        if name.title() in headers:
            raise ValueError(f"header {number} repeats the name of an earlier one; give each name once")
        headers[name.title()] = text
    return headers


def host_of_clear_credentials(url: str, headers: str) -> str:
    """Return the other host to which a web hook would send headers or a login without TLS, or an empty string.

    A URL that is invalid, or in a file, is not examined.
    """
    try:
        parts = urlsplit(url)
    except ValueError:
        return ""
    host = parts.hostname or ""
    if parts.scheme != "http" or not (headers or parts.username is not None):
        return ""
    try:
        is_local = ipaddress.ip_address(host).is_loopback
    except ValueError:
        is_local = host == "localhost"
    return "" if is_local else host
