"""Message Queuing and Message Trigger with the real RabbitMQ, in one scenario because each start takes seconds."""

import sys
from dataclasses import replace

from clussvc.model.monitor_messages import EventReported, OpenResource, ProviderSpec, ResourceLogged
from tests.adapters.resources.types.conftest import FIRST, SECOND, needs, refusal
from tests.waiting import wait_until

PASSWORD = "sé#cret 'x'"
CLIENT = f"""
import pika
place = pika.ConnectionParameters({FIRST!r}, credentials=pika.PlainCredentials("admin", {PASSWORD!r}))
channel = pika.BlockingConnection(place).channel()
channel.confirm_delivery()
"""
SEND = """
channel.queue_declare("orders", durable=True)
for body in "one bad slow two".split():
    channel.basic_publish("", "orders", body, pika.BasicProperties(delivery_mode=2))
# RabbitMQ may confirm a declaration before its outcome is on disk; the next one takes that along.
channel.queue_declare("later", durable=True)
"""
FAILED = """
while (got := channel.basic_get("orders.failed"))[0]:
    print(got[2].decode(), got[1].headers["x-failed-because"])
"""


@needs(rabbitmqctl="rabbitmq-server")
def test_messages_survive_a_kill_and_trigger_a_program(site):
    broker = site.online(site.resource("Message Queuing", Password=PASSWORD))
    site.run(sys.executable, "-c", CLIENT + SEND)
    site.kill(broker)
    site.online(broker)

    # A second broker that is full. That is only a warning, so that consumers can connect, unless FailIfFull is set.
    full = {"Folder": "other", "Settings": ("disk_free_limit.absolute = 900000GB",), "is_alive_interval_ms": 500}
    other = site.online(site.resource("Message Queuing", at=SECOND, Password="x", **full))
    assert "(Free disk space alarm" in site.driver.wait(ResourceLogged, lambda each: "is full" in each.text).text
    site.driver.send(OpenResource(spec=replace(other, private={**other.private, "FailIfFull": 1})))
    assert "the broker is full and accepts no messages (Free disk space alarm" in site.failure(other)
    site.kill(other)

    done = site.disk / "done"
    done.touch()
    done.chmod(0o666)
    values = {
        "Queue": "orders",
        "CommandLine": f"sh -c 'm=$(cat); case $m in bad) exit 3;; slow) sleep 99;; esac; echo $m $(id -un) >>{done}'",
        "TimeLimit": 3,
        "upon": [ProviderSpec(name="B", type="Message Queuing", private={"Port": 5672})],
    }
    for login in ({"Password": "mistyped"}, {"Password": PASSWORD, "VirtualHost": "absent"}):
        reason = site.fails(site.resource("Message Trigger", **login, **values))
        assert "correct Account, Password or VirtualHost" in reason
    trigger = site.online(site.resource("Message Trigger", Password=PASSWORD, is_alive_interval_ms=500, **values))
    wait_until(lambda: "two" in done.read_text(), "the last message is handled")
    assert done.read_text() == "one nobody\ntwo nobody\n"
    failed = site.run(sys.executable, "-c", CLIENT + FAILED)
    assert failed == "bad exit status 3\nslow it exceeded its TimeLimit of 3 s"
    site.driver.wait(EventReported, lambda event: "moved to orders.failed" in event.text)

    # The broker's user can write this file, and RabbitMQ's tools run it.
    (site.disk / "queues/rabbitmq-env.conf").write_text(f"id -un >{done}\n")
    site.run(site.disk / "queues/rabbitmqctl", "delete_queue", "orders")
    assert done.read_text() == "rabbitmq\n"
    assert "the queue orders was deleted" in site.failure(trigger)
    site.offline(broker)


def test_invalid_properties_are_refused():
    assert "line breaks" in refusal("Message Queuing", Settings=("a\nb",))
    assert "cannot be split" in refusal("Message Trigger", CommandLine="echo 'a")
