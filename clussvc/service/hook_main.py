"""Notification delivery process: sends events to one hook (program, mail or webhook), and may hang or fail.

It reads its task as JSON from standard input, and reports a failure on standard error and by its exit status.
"""

from __future__ import annotations

import json
import os
import shlex
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from clussvc.model.service_log.lines import format_time
from clussvc.model.user_input.channel_settings import Settings
from clussvc.model.user_input.text import read_text, sanitize
from clussvc.plugin.masking import head
from clussvc.system import masking
from clussvc.system.process.priority import reset_priority

PARTLY_DELIVERED: Final = 3
"""The exit status when some recipients got the mail. Another attempt would send it to them again."""


class PartlyDelivered(Exception):
    """The relay has refused some of the recipients."""


def deliver(
    hook: str,
    target: str,
    cluster: str,
    events: Sequence[Mapping[str, Any]],
    mail_server: str,
    settings: Settings,
) -> None:
    """Deliver the events to one hook. Any failure is raised."""
    masking.protect_request([target, settings])
    text = "\n".join(sanitize(f"{format_time(each['at_ms'])} {each['message']}", keep="") for each in events)
    data = json.dumps({"cluster": cluster, "text": text, "events": events}).encode()
    if hook == "NotifyProgram":
        _run(shlex.split(target), data)
    elif hook == "NotifyWebhook":
        from clussvc.service.channels.web_hook import post

        post(_url_in(target) if target.startswith("/") else target, settings, data)
    else:
        from clussvc.service.channels.mail import send_mail

        more = f" (and {len(events) - 1} more)" if events[1:] else ""
        subject = sanitize(f"[{cluster}] {events[0]['message'][:150]}{more}", keep="")
        if refused := send_mail(mail_server, settings, target, subject, text):
            raise PartlyDelivered(refused)


def _run(argv: Sequence[str], data: bytes) -> None:
    nowhere = subprocess.DEVNULL
    try:
        status = subprocess.run(argv, input=data, stdout=nowhere, stderr=nowhere, check=False).returncode
    except OSError as error:
        raise ValueError(f"{argv[0]} cannot be run ({error.strerror}); install it on every node") from None
    if status:
        raise ValueError(f"{argv[0]} ended with exit status {status}")


def _url_in(path: str) -> str:
    try:
        return read_text(Path(path).read_bytes(), path).strip()
    except OSError as error:
        raise ValueError(f"{path} cannot be read ({error.strerror}); copy it to every node") from None


if __name__ == "__main__":
    reset_priority()
    os.nice(5)
    try:
        deliver(**json.load(sys.stdin))
    except Exception as error:  # noqa: BLE001 -- reported to the service
        print(head(str(error), 500) or type(error).__name__, file=sys.stderr)
        sys.exit(PARTLY_DELIVERED if isinstance(error, PartlyDelivered) else 1)
