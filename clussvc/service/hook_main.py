"""Notification delivery process: sends one message to one hook (program, mail or webhook), and may hang or fail.

It reads its task as JSON from standard input, and reports a failure on standard error and by its exit status.
"""

from __future__ import annotations

import json
import os
import shlex
import subprocess
import sys
from collections import defaultdict
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from clussvc.model.service_log.lines import format_time
from clussvc.model.user_input.channel_settings import Settings
from clussvc.model.user_input.text import read_text, readable
from clussvc.plugin.masking import head
from clussvc.system import masking
from clussvc.system.process.priority import reset_priority

PARTLY_DELIVERED: Final = 3
"""The exit status when some recipients got the mail. Another attempt would send it to them again."""
SUBJECT_LENGTH_MAX: Final = 150
_RANKS: Final = {"warning": 1, "error": 2}


class PartlyDelivered(Exception):
    """The relay has refused some of the recipients."""


def deliver(
    hook: str,
    target: str,
    cluster: str,
    events: Sequence[Mapping[str, Any]],
    mail_server: str,
    settings: Settings,
    alert: Mapping[str, Any] | None = None,
) -> None:
    """Deliver the events to one hook. Any failure is raised. The first event of an ``alert`` is its subject."""
    masking.protect_request([target, settings])
    message = _of_events(events) if alert is None else _of_alert(alert, events[1:])
    data = json.dumps({"cluster": cluster, **message, "events": events}).encode()
    if hook == "NotifyProgram":
        _run(shlex.split(target), data)
    elif hook == "NotifyWebhook":
        from clussvc.service.channels.web_hook import post

        post(_url_in(target) if target.startswith("/") else target, settings, data)
    else:
        from clussvc.service.channels.mail import send_mail

        subject = _one_line(f"[{cluster}] {message['subject']}")
        if refused := send_mail(mail_server, settings, target, subject, message["text"]):
            raise PartlyDelivered(refused)


def _of_events(events: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    """Describe selected events. The first of the most severe ones is the subject."""
    worst = max(events, key=lambda event: _RANKS.get(event.get("severity", ""), 0))
    more = f" (and {len(events) - 1} more)" if events[1:] else ""
    return {
        "subject": f"{_one_line(worst['message'])[:SUBJECT_LENGTH_MAX]}{more}",
        "text": "\n".join(map(_event_lines, events)),
        "state": "events",
        "incident": "",
        "severity": worst.get("severity", ""),
        "began_ms": events[0]["at_ms"],
        "problems": [],
        "omitted": 0,
    }


def _of_alert(alert: Mapping[str, Any], events: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    """Describe an alert: its subject, its problems with their next steps, and its events."""
    subject = _one_line(alert["subject"])
    paragraphs = [subject, "\n".join(map(_problem_lines, alert["problems"])), _counted_events(events)]
    if alert["omitted"]:
        paragraphs.append(f"{alert['omitted']} more are shown by 'cluster status' and 'cluster events list'.")
    if alert["state"] == "resolved":
        paragraphs.append(f"The incident began at {format_time(alert['began_ms'])}.")
    return {**alert, "subject": subject, "text": "\n\n".join(filter(None, paragraphs))}


def _problem_lines(problem: Mapping[str, Any]) -> str:
    cause = "" if problem["cause"] in ("", problem["summary"]) else f"\nCause: {problem['cause']}"
    step = f"\nNext step: {problem['next_step']}" if problem["next_step"] else ""
    return _indented(f"- {problem['summary']}{cause}{step}")


def _counted_events(events: Sequence[Mapping[str, Any]]) -> str:
    """List the first event of each kind, object and node, with the number of its repetitions."""
    alike = defaultdict(list)
    for event in events:
        alike[event["name"], event["object"], event["node"]].append(event)
    lines = []
    for first, *repeated in alike.values():
        lines.append(_event_lines(first))
        if repeated:
            lines.append(f"  {len(repeated)} more of this kind, the last at {format_time(repeated[-1]['at_ms'])}.")
    return "\n".join(lines)


def _event_lines(event: Mapping[str, Any]) -> str:
    return _indented(f"{format_time(event['at_ms'])} {event['message']}")


def _indented(text: str) -> str:
    """Indent all lines but the first, so that a program's output cannot pass for another event."""
    return readable(text).replace("\n", "\n  ")


def _one_line(text: str) -> str:
    return " ".join(readable(text).split())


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
