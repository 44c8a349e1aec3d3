"""Consumer process of a Message Trigger. It reads the resource's properties from CLUSSVC_SETTINGS.

A message is acknowledged when its program has succeeded, or when the broker has confirmed its copy in the queue of
failed messages (dead-letter queue). No message is lost, and one that cannot be handled does not block the others.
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
from typing import Any

import pika

from clussvc.system.guarded import GuardedPath


def serve(settings: Mapping[str, Any]) -> None:
    """Consume until the queue is deleted. Raises pika's errors, and OSError if the program cannot be started."""
    account = pika.PlainCredentials(settings["Account"], settings["Password"])
    parameters = pika.ConnectionParameters(
        settings["Address"], settings["Port"], settings["VirtualHost"], account, blocked_connection_timeout=60
    )
    queue, failed = settings["Queue"], f"{settings['Queue']}.failed"
    for name in (queue, failed):
        try:
            _declare(parameters, name, passive=True)  # An existing queue may have any options.
        except pika.exceptions.ChannelClosedByBroker:
            _declare(parameters, name, passive=False)
    broker = pika.BlockingConnection(parameters)
    channel: Any = broker.channel()
    channel.basic_qos(prefetch_count=1)
    channel.confirm_delivery()
    GuardedPath(settings["Sign"]).write_text("")
    failures = 0
    for delivery, properties, body in channel.consume(queue):
        variables = {
            "MESSAGE_QUEUE": queue,
            "MESSAGE_ID": str(properties.message_id or "").replace("\0", ""),
            "MESSAGE_REDELIVERED": str(int(delivery.redelivered)),
        }
        if reason := _run(settings, body, variables, broker.process_data_events):
            print(f"a message goes to {failed}: {reason}", flush=True)
            properties.headers = {**(properties.headers or {}), "x-failed-because": reason}
            properties.user_id = properties.expiration = None
            try:
                channel.basic_publish("", failed, body, properties, mandatory=True)
            except pika.exceptions.NackError:
                sys.exit(f"the queue {failed} is full, and the message stays in {queue}: empty it")
            failures += 1
            GuardedPath(settings["Sign"] + ".failed").write_text(str(failures))
        channel.basic_ack(delivery.delivery_tag)
    sys.exit(f"the queue {queue} was deleted")


def _declare(parameters: Any, name: str, *, passive: bool) -> None:
    """Declare a queue on a separate connection, since pika raises a refusal again at a later call."""
    with pika.BlockingConnection(parameters) as broker:
        broker.channel().queue_declare(name, passive=passive, durable=True)


def _run(
    settings: Mapping[str, Any], body: bytes, variables: Mapping[str, str], service_connection: Callable[[], None]
) -> str:
    """Run the program for one message. Return why it failed; empty if it succeeded."""
    user, deadline_s = pwd.getpwnam(settings["User"]), time.monotonic() + settings["TimeLimit"]
    kept = {name: value for name, value in os.environ.items() if name.startswith(("PATH", "LANG", "CLUSSVC_"))}
    with tempfile.TemporaryFile() as message:
        message.write(body)
        message.seek(0)
        program = subprocess.Popen(
            shlex.split(settings["CommandLine"]),
            stdin=message,
            env={**kept, **variables, "HOME": user.pw_dir, "USER": user.pw_name},
            user=user.pw_uid,
            group=user.pw_gid,
            extra_groups=os.getgrouplist(user.pw_name, user.pw_gid),
            process_group=0,
        )
    while time.monotonic() < deadline_s:
        with contextlib.suppress(subprocess.TimeoutExpired):
            if program.wait(1) in (-signal.SIGTERM, -signal.SIGKILL):
                # If the resource is stopping, this process is killed next, and the message is redelivered.
                time.sleep(1)
            return f"exit status {program.returncode}" if program.returncode else ""
        service_connection()
    os.killpg(program.pid, signal.SIGKILL)
    program.wait()
    return f"it exceeded its TimeLimit of {settings['TimeLimit']} s"


if __name__ == "__main__":
    try:
        serve(json.loads(os.environ.pop("CLUSSVC_SETTINGS")))
    except (pika.exceptions.ProbableAuthenticationError, pika.exceptions.ProbableAccessDeniedError) as error:
        sys.exit(f"the broker refuses the login ({error}): correct Account, Password or VirtualHost")
    except (pika.exceptions.AMQPError, OSError) as error:
        sys.exit(f"the trigger cannot continue: {error!r}")
