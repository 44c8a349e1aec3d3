"""Notification delivery process: sends events to one hook (program, mail or webhook), and may hang or fail.

It reads its task as JSON from standard input, and reports a failure on standard error and by its exit status.
"""

from __future__ import annotations

import base64
import json
import os
import shlex
import socket
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final
from urllib.parse import unquote, urljoin, urlsplit

from clussvc.model.service_log.lines import format_time
from clussvc.model.user_input.notification import check_web_hook_url, mail_recipients, mail_relay
from clussvc.model.user_input.text import read_text, sanitize
from clussvc.service.priority import reset_priority

PARTLY_DELIVERED: Final = 3
"""The exit status when some recipients got the mail. Another attempt would send it to them again."""
REDIRECTS_MAX: Final = 3


class PartlyDelivered(Exception):
    """The relay has refused some of the recipients."""


def deliver(hook: str, target: str, cluster: str, events: Sequence[Mapping[str, Any]], mail_server: str) -> None:
    """Deliver the events to one hook. Any failure is raised."""
    text = "\n".join(sanitize(f"{format_time(each['at_ms'])} {each['message']}", keep="") for each in events)
    data = json.dumps({"cluster": cluster, "text": text, "events": events}).encode()
    if hook == "NotifyProgram":
        argv, nowhere = shlex.split(target), subprocess.DEVNULL
        if status := subprocess.run(argv, input=data, stdout=nowhere, stderr=nowhere, check=False).returncode:
            raise ValueError(f"{argv[0]} ended with exit status {status}")
    elif hook == "NotifyWebhook":
        _post(read_text(Path(target).read_bytes()).strip() if target.startswith("/") else target, data)
    else:
        more = f" (and {len(events) - 1} more)" if events[1:] else ""
        _mail(mail_server, target, sanitize(f"[{cluster}] {events[0]['message'][:150]}{more}", keep=""), text)


def _post(url: str, data: bytes) -> None:
    """POST the events. A redirect is followed with the same body, but only on the same host and never from HTTPS to
    HTTP.
    """
    check_web_hook_url(url)
    parts, headers = urlsplit(url), {"Content-Type": "application/json"}
    if parts.username is not None:
        credentials = f"{unquote(parts.username)}:{unquote(parts.password or '')}"
        headers["Authorization"] = f"Basic {base64.b64encode(credentials.encode()).decode()}"
        url = parts._replace(netloc=parts.netloc.rpartition("@")[2]).geturl()
    for _ in range(REDIRECTS_MAX + 1):
        location = _post_once(url, data, headers)
        if location is None:
            return
        old, new = urlsplit(url), urlsplit(url := urljoin(url, location))
        if new.hostname != old.hostname or new.scheme not in (old.scheme, "https"):
            raise ValueError(f"the server redirects to {new.scheme}://{new.hostname}; set the final URL instead")
        check_web_hook_url(url)
    raise ValueError(f"the server redirects more than {REDIRECTS_MAX} times")


def _post_once(url: str, data: bytes, headers: dict[str, str]) -> str | None:
    """Send one POST. Returns the redirect location, or None if the server accepted the events."""
    import urllib.error
    import urllib.request

    class NoRedirect(urllib.request.HTTPRedirectHandler):
        """Disables redirects, which the library would follow with a GET that has no body."""

        def redirect_request(self, *_: Any, **__: Any) -> None:
            return None

    try:
        urllib.request.build_opener(NoRedirect).open(urllib.request.Request(url, data, headers)).close()  # noqa: S310
    except urllib.error.HTTPError as answer:
        if answer.code in (301, 302, 307, 308) and answer.headers["Location"]:
            return str(answer.headers["Location"])
        if answer.code != 303:  # "See Other" confirms that the POST was processed.
            raise ValueError(f"the server answered with HTTP status {answer.code}") from None
    return None


def _mail(server: str, to: str, subject: str, text: str) -> None:
    import smtplib
    from email.message import EmailMessage
    from email.utils import formatdate, make_msgid

    mail, host, recipients = EmailMessage(), socket.gethostname(), mail_recipients(to)
    mail["From"], mail["To"], mail["Date"] = f"clussvc@{host}", ", ".join(recipients), formatdate()
    mail["Message-ID"], mail["Auto-Submitted"] = make_msgid(domain=host), "auto-generated"
    mail["Subject"] = subject.replace("=?", "= ?")  # Otherwise it would be parsed as an encoded word.
    mail.set_content(text, cte="quoted-printable")
    with smtplib.SMTP(*mail_relay(server), local_hostname=host) as relay:
        refused = relay.send_message(mail, to_addrs=recipients)
    if refused:
        answers = (f"{who} ({code} {reason.decode(errors='replace')})" for who, (code, reason) in refused.items())
        raise PartlyDelivered(f"the mail relay refused {', '.join(answers)}")


if __name__ == "__main__":
    reset_priority()
    os.nice(5)
    try:
        deliver(**json.load(sys.stdin))
    except Exception as error:  # noqa: BLE001 -- reported to the service
        print(str(error)[:500] or type(error).__name__, file=sys.stderr)
        sys.exit(PARTLY_DELIVERED if isinstance(error, PartlyDelivered) else 1)
