"""Sends a notification by SMTP: unencrypted, with STARTTLS, or with implicit TLS, and optionally with a login."""

from __future__ import annotations

import base64
import contextlib
import smtplib
import socket
import ssl
from collections.abc import Mapping
from email.message import EmailMessage
from email.utils import formataddr, formatdate, make_msgid
from typing import Final

from clussvc.model.user_input.channel_settings import CA_FILE, MailRelay, Settings, mail_sender, relay_of, text_of
from clussvc.model.user_input.notification import mail_recipients
from clussvc.plugin import masking
from clussvc.service.channels.tls import connection_problem, verifying_context

_AUTHENTICATED: Final = 235
_CONTINUE: Final = 334


def send_mail(server: str, settings: Settings, to: str, subject: str, text: str) -> str:
    """Send one mail. Returns a description of the recipients that were refused, if the others got the mail.

    Raises ValueError if nobody got it.
    """
    relay, host, recipients = relay_of(server, settings), socket.gethostname(), mail_recipients(to)
    configured = text_of(settings, "NotifyMailFrom").strip()
    name, sender = mail_sender(configured) if configured else ("", f"clussvc@{host}")
    mail = EmailMessage()
    mail["From"], mail["To"], mail["Date"] = formataddr((name, sender)), ", ".join(recipients), formatdate()
    mail["Message-ID"], mail["Auto-Submitted"] = make_msgid(domain=host), "auto-generated"
    mail["Subject"] = subject.replace("=?", "= ?")  # Otherwise it would be parsed as an encoded word.
    mail.set_content(text, cte="quoted-printable")
    peer = f"the mail relay {relay.host} (port {relay.port})"
    context = None if relay.security == "none" else verifying_context(text_of(settings, CA_FILE).strip())
    try:
        with contextlib.closing(_connect(relay, host, context)) as client:
            if relay.security == "starttls":
                _start_tls(client, context)
            if relay.user:
                _log_in(client, relay)
            refused = client.send_message(mail, sender, recipients)
            with contextlib.suppress(OSError):  # The mail has been accepted, and must not be sent again.
                client.quit()
    except smtplib.SMTPRecipientsRefused as error:
        raise ValueError(_refusals(error.recipients)) from None
    except smtplib.SMTPSenderRefused as error:
        answer = _answer(error.smtp_code, error.smtp_error)
        raise ValueError(f"{peer} refused the sender {sender} {answer}; check NotifyMailFrom and the login") from None
    except smtplib.SMTPResponseException as error:
        raise ValueError(f"{peer} refused the mail {_answer(error.smtp_code, error.smtp_error)}") from None
    except OSError as error:
        raise ValueError(connection_problem(peer, error)) from None
    return _refusals(refused) if refused else ""


def _connect(relay: MailRelay, host: str, context: ssl.SSLContext | None) -> smtplib.SMTP:
    if relay.security == "tls":
        return smtplib.SMTP_SSL(relay.host, relay.port, local_hostname=host, context=context)
    return smtplib.SMTP(relay.host, relay.port, local_hostname=host)


def _start_tls(client: smtplib.SMTP, context: ssl.SSLContext | None) -> None:
    client.ehlo_or_helo_if_needed()
    if not client.has_extn("starttls"):
        raise ValueError(
            "the mail relay does not offer STARTTLS, so nothing was sent; check the port in NotifyMailServer"
        )
    client.starttls(context=context)


def _log_in(client: smtplib.SMTP, relay: MailRelay) -> None:
    """Authenticate with PLAIN or LOGIN. ``SMTP.login`` is not used, because it fails on a non-ASCII password."""
    assert isinstance(client.sock, ssl.SSLSocket), "a password is never sent unencrypted"
    client.ehlo_or_helo_if_needed()
    offered = client.esmtp_features.get("auth", "").upper().split()
    if "PLAIN" in offered:
        code, reply = client.docmd("AUTH PLAIN", _encoded(f"\0{relay.user}\0{relay.password}"))
    elif "LOGIN" in offered:
        code, reply = client.docmd("AUTH LOGIN")
        for response in (relay.user, relay.password):
            if code == _CONTINUE:
                code, reply = client.docmd(_encoded(response))
    else:
        raise ValueError(
            f"the mail relay offers neither AUTH PLAIN nor AUTH LOGIN (it offers {', '.join(offered) or 'none'}); "
            "check the port in NotifyMailServer, or remove NotifyMailUser and NotifyMailPassword"
        )
    if code != _AUTHENTICATED:
        # A relay may quote the command, and the redactor does not recognise a password in base64.
        for secret in (f"\0{relay.user}\0{relay.password}", relay.password):
            reply = reply.replace(_encoded(secret).encode(), b"***")
        raise ValueError(
            f"the mail relay refused the login of {relay.user} {_answer(code, reply)}; check NotifyMailUser and "
            "NotifyMailPassword"
        )


def _encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def _answer(code: int, reply: bytes | str) -> str:
    text = reply.decode(errors="replace") if isinstance(reply, bytes) else reply
    return f"({code} {masking.head(' '.join(text.split()), 200)})"


def _refusals(refused: Mapping[str, tuple[int, bytes]]) -> str:
    return f"the mail relay refused {', '.join(f'{who} {_answer(*answer)}' for who, answer in refused.items())}"
