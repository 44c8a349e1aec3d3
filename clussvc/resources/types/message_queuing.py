"""Message Queuing: a RabbitMQ of its own at the address of the group, with its messages on the disk of the group.

Its data are tied to its name, which is therefore the same on every node. It has a name server of Erlang (epmd) for
itself, on loopback: the usual one would be shared by all brokers of a node and end with the first of them. RabbitMQ's
own tools find it through the script ``rabbitmqctl`` in its folder.
"""

from __future__ import annotations

import os
import re
import shlex
import shutil
import signal
import socket
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import ClassVar, Final

from clussvc.linux.files import write_whole
from clussvc.model.errors import ClusterError
from clussvc.resources.type_info import Claim, PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.places import addresses, data_folder, link_from_disk, remove_runtime_folder, runtime_folder
from clussvc.resources.types.server import Server, Values, items, on_one_line
from clussvc.resources.types.server_checks import missing_folder, rejection
from clussvc.resources.types.trial import CANNOT_CHECK, Trial

PROGRAMS: Final = "/usr/lib/rabbitmq/bin"
"""Those in /usr/sbin are for the machine's own broker."""
USER: Final = "rabbitmq"
GREETING: Final = b"AMQP\0\0\x09\x01"
ASK_LIMIT_S: Final = 10.0
FREE_BYTES_MIN: Final = 256 << 10
CALM: Final = "+sbwt none +sbwtdcpu none +sbwtdio none"
"""Erlang would spin while it waits, on a machine that it shares."""
REJECTED: Final = 3
CHECK: Final = f"""
Reject = fun(Errors) ->
    [io:format("~nrejected: ~ts~n", [cuttlefish_error:xlate(Error)]) || Error <- Errors], halt({REJECTED}) end,
[_ | _] = Files = filelib:wildcard(os:getenv("ERL_LIBS") ++ "/*/priv/schema/*.schema"),
case cuttlefish_conf:files(["rabbitmq.conf"]) of
    {{errorlist, Errors}} -> Reject(Errors);
    Settings ->
        case cuttlefish_generator:map(cuttlefish_schema:files(Files), Settings) of
            {{error, _, {{errorlist, Errors}}}} -> Reject(Errors);
            [_ | _] -> halt(0)
        end
end.
"""
"""Erlang that reads rabbitmq.conf as the broker does at its start, with the schemas of all installed plugins."""


class MessageQueuing(Server):
    """See the module."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="Message Queuing",
        description="A message broker (RabbitMQ) whose durable queues follow the group; each group may have one.",
        private=(
            PropertyInfo(
                name="Folder",
                kind="S",
                default="queues",
                doc="Of its data: absolute, or from the mount point of the disk on which it depends.",
            ),
            PropertyInfo(name="Port", kind="D", default=5672, minimum=1, maximum=65_535, doc="Where it listens."),
            PropertyInfo(name="Account", kind="S", default="admin", doc="The first account, made at the first start."),
            PropertyInfo(name="Password", kind="S", required=True, secret=True, doc="With which that is made."),
            PropertyInfo(name="Settings", kind="M", default=(), doc="Further lines of rabbitmq.conf."),
            PropertyInfo(
                name="FailIfFull",
                kind="D",
                default=0,
                maximum=1,
                doc="It takes no messages for want of disk or memory. 1: that is a failure. 0: a warning.",
            ),
        ),
        required_dependencies=("IP Address",),
        claims=(Claim(kind="port", properties=("Port",)),),
        version=2,
    )
    programs: ClassVar[Mapping[str, str]] = {f"{PROGRAMS}/rabbitmq-server": "rabbitmq-server"}

    @classmethod
    def check(cls, values: Values) -> Sequence[str]:
        """Everything can be written into the settings."""
        return on_one_line(values, "Folder", "Settings")

    @classmethod
    def check_config(cls, values: Values, trial: Trial) -> Sequence[str]:
        """Parse Settings with RabbitMQ's own schemas. It has no command for that."""
        if problems := missing_folder(trial, "Folder", str(values["Folder"]), is_created=True):
            return problems
        if not items(values, "Settings"):
            return ()
        trial.write("rabbitmq.conf", _settings(values, ["127.0.0.1"]))
        plugins = Path(PROGRAMS, "rabbitmq-server").resolve().parents[1] / "plugins"
        environment = {"ERL_LIBS": str(plugins), "ERL_CRASH_DUMP_SECONDS": "0", "ERL_FLAGS": CALM}
        done = trial.run(["erl", "-noshell", "-boot", "start_clean", "-eval", CHECK], environment=environment)
        if done.status == REJECTED:
            return rejection(trial, "RabbitMQ", "; ".join(re.findall(r"^rejected: (.*)", done.output, re.MULTILINE)))
        if done.status:
            raise ClusterError(CANNOT_CHECK, f"the schemas of RabbitMQ in {plugins} cannot be used")
        return ()

    def start(self) -> None:
        """The name server and the broker."""
        folder = data_folder(self.resource, self.text("Folder"), user=USER)
        if shutil.disk_usage(folder).free < FREE_BYTES_MIN:  # It would exit with status 0 and no useful message.
            raise ClusterError("disk-full", f"the disk of {folder} is full, and RabbitMQ cannot start: make room there")
        runtime = runtime_folder(self.resource)
        runtime.chmod(0o755)
        settings = _settings(self.values, addresses(self.resource, or_local=True))
        write_whole(runtime / "rabbitmq.conf", settings.encode(), mode=0o600)
        # As numbers, since rabbitmq.conf cannot say every password.
        user, password = (",".join(map(str, self.text(name).encode())) for name in ("Account", "Password"))
        first = f"[{{rabbit, [{{default_user, <<{user}>>}}, {{default_pass, <<{password}>>}}]}}].\n"
        write_whole(runtime / "advanced.config", first.encode(), mode=0o600)
        for name in ("rabbitmq.conf", "advanced.config"):
            os.chown(runtime / name, folder.stat().st_uid, -1)
            (folder / name).unlink(missing_ok=True)  # Release 0.2.0 wrote them there.
        self._environment = _environment(folder, runtime)
        said = shlex.join(f"{name}={value}" for name, value in self._environment.items())
        tool = f'#!/bin/sh\nexec env {said} {PROGRAMS}/rabbitmqctl "$@"\n'
        write_whole(runtime / "rabbitmqctl", tool.encode(), mode=0o755)
        link_from_disk(self.resource, folder / "rabbitmqctl", runtime / "rabbitmqctl")
        self._just_started = True
        for program in ("epmd", f"{PROGRAMS}/rabbitmq-server"):
            self._last = self.resource.start_process(
                [program], user=USER, folder=str(folder), environment=self._environment
            )

    def ask(self) -> bool:
        """Whether it begins to talk to a client."""
        with socket.create_connection((self.address, self.number("Port")), ASK_LIMIT_S) as asking:
            # It names its own version to one that it does not know, and sees no lost client in that.
            asking.sendall(b"AMQP\0\0\0\0")
            return asking.recv(len(GREETING)).startswith(GREETING[:4])

    def is_alive(self) -> bool:
        """And whether it takes messages. That takes a second to find out, for which no failover waits."""
        just_started, self._just_started = self._just_started, False
        if just_started:
            return self.ask()
        words = [f"{PROGRAMS}/rabbitmq-diagnostics", "--quiet", "--timeout", "20", "check_local_alarms"]
        done = self.resource.run(words, user=USER, environment=self._environment)
        if done.status and " alarm" in done.output:
            why = f"it is full and takes no messages ({done.output.splitlines()[-1]}): make room, or let it be read"
            if self.number("FailIfFull"):
                raise ClusterError("queue-full", f"{why} with FailIfFull=0")
            self.resource.raise_warning("full", why)
        elif not done.status:
            self.resource.clear_warning("full")
        return self.ask()

    def reload(self, changed: Sequence[str]) -> bool:
        """FailIfFull applies at once, and everything else at the next start."""
        return {name.casefold() for name in changed} == {"failiffull"}

    def offline(self) -> None:
        """The broker first, which needs its helpers to the end."""
        if self._last.ended is None:
            os.kill(self._last.pid, signal.SIGTERM)
            self._last.wait(self.resource.pending_timeout_ms * 3 // 4)
        remove_runtime_folder(self.resource)


def _settings(values: Values, where: Sequence[str]) -> str:
    """The text of rabbitmq.conf."""
    lines = [f"listeners.tcp.{at} = {each}:{values['Port']}" for at, each in enumerate(where, 1)]
    return "\n".join([*lines, "distribution.listener.interface = 127.0.0.1", *items(values, "Settings"), ""])


def _environment(folder: Path, runtime: Path) -> dict[str, str]:
    with socket.create_server(("127.0.0.1", 0)) as one, socket.create_server(("127.0.0.1", 0)) as other:
        free = [str(each.getsockname()[1]) for each in (one, other)]
    places = {
        "CONF_ENV_FILE": "rabbitmq-env.conf",
        "CONFIG_FILES": "conf.d",
        "ENABLED_PLUGINS_FILE": "enabled_plugins",
        "MNESIA_BASE": "data",
        "LOG_BASE": "log",
    }
    return {
        **{f"RABBITMQ_{name}": str(folder / place) for name, place in places.items()},
        "RABBITMQ_CONFIG_FILE": str(runtime / "rabbitmq.conf"),
        "RABBITMQ_ADVANCED_CONFIG_FILE": str(runtime / "advanced.config"),
        "HOME": str(folder),
        "LC_ALL": "C.UTF-8",
        "RABBITMQ_NODENAME": "rabbit@localhost",
        "RABBITMQ_LOGS": "-",
        "RABBITMQ_DIST_PORT": free[0],
        "ERL_EPMD_PORT": free[1],
        "ERL_EPMD_ADDRESS": "127.0.0.1",
        "ERL_CRASH_DUMP_SECONDS": "0",
        "ERL_FLAGS": CALM,
    }
