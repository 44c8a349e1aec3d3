"""The process of a Message Trigger. It finds the properties of its resource in CLUSSVC_SETTINGS.

A message is acknowledged when its program has succeeded, or when the broker has confirmed its copy in the queue of
failed ones. So none is lost, and one that cannot be handled does not hold up the others.
"""

from __future__ import annotations

import contextlib
import json
import os
import pwd
import shlex
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import pika


def serve(settings: Mapping[str, Any]) -> None:
    """Until the queue is deleted. Raises pika's errors, and OSError when the program cannot be started."""
    account = pika.PlainCredentials(settings["Account"], settings["Password"])
    place = pika.ConnectionParameters(
        settings["Address"], settings["Port"], settings["VirtualHost"], account, blocked_connection_timeout=60
    )
    queue, failed = settings["Queue"], f"{settings['Queue']}.failed"
    for name in (queue, failed):
        try:
            _declare(place, name, passive=True)  # One that is there may have been declared in any way.
        except pika.exceptions.ChannelClosedByBroker:
            _declare(place, name, passive=False)
    broker = pika.BlockingConnection(place)
    channel: Any = broker.channel()
    channel.basic_qos(prefetch_count=1)
    channel.confirm_delivery()
    Path(settings["Sign"]).touch()
    for delivery, properties, body in channel.consume(queue):
        told = {
            "MESSAGE_QUEUE": queue,
            "MESSAGE_ID": str(properties.message_id or "").replace("\0", ""),
            "MESSAGE_REDELIVERED": str(int(delivery.redelivered)),
        }
        if why := _run(settings, body, told, broker.process_data_events):
            print(f"a message goes to {failed}: {why}", flush=True)
            properties.headers = {**(properties.headers or {}), "x-failed-because": why}
            properties.user_id = properties.expiration = None
            try:
                channel.basic_publish("", failed, body, properties, mandatory=True)
            except pika.exceptions.NackError:
                sys.exit(f"the queue {failed} is full, and the message stays in {queue}: empty it")
        channel.basic_ack(delivery.delivery_tag)
    sys.exit(f"the queue {queue} was deleted")


def _declare(place: Any, name: str, *, passive: bool) -> None:
    """In a connection of its own, since pika raises a refusal once more at a later call."""
    with pika.BlockingConnection(place) as broker:
        broker.channel().queue_declare(name, passive=passive, durable=True)


def _run(settings: Mapping[str, Any], body: bytes, told: Mapping[str, str], keep_in_touch: Callable[[], None]) -> str:
    """Why the program has failed; empty: it has not."""
    user, deadline_s = pwd.getpwnam(settings["User"]), time.monotonic() + settings["TimeLimit"]
    kept = {name: value for name, value in os.environ.items() if name.startswith(("PATH", "LANG", "CLUSSVC_"))}
    with tempfile.TemporaryFile() as message:
        message.write(body)
        message.seek(0)
        program = subprocess.Popen(
            shlex.split(settings["CommandLine"]),
            stdin=message,
            env={**kept, **told, "HOME": user.pw_dir, "USER": user.pw_name},
            user=user.pw_uid,
            group=user.pw_gid,
            extra_groups=os.getgrouplist(user.pw_name, user.pw_gid),
            process_group=0,
        )
    while time.monotonic() < deadline_s:
        with contextlib.suppress(subprocess.TimeoutExpired):
            if program.wait(1) in (-signal.SIGTERM, -signal.SIGKILL):
                time.sleep(1)  # If the resource is being stopped, this process is next, and the message comes again.
            return f"exit status {program.returncode}" if program.returncode else ""
        keep_in_touch()
    os.killpg(program.pid, signal.SIGKILL)
    program.wait()
    return f"it has not ended within its TimeLimit of {settings['TimeLimit']} s"


if __name__ == "__main__":
    try:
        serve(json.loads(os.environ.pop("CLUSSVC_SETTINGS")))
    except pika.exceptions.ProbableAuthenticationError:
        sys.exit("the broker refuses Account and Password: correct them")
    except (pika.exceptions.AMQPError, OSError) as error:
        sys.exit(f"it cannot go on: {error!r}")
