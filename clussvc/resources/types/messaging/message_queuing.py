"""Message Queuing resource type: a RabbitMQ broker at the group's address, with its messages on the group's disk.

RabbitMQ ties its data to its node name, so that name is the same on every node. Each broker has its own Erlang port
mapper (epmd) on loopback. The default one would be shared by all brokers of a node, and be killed with the first of
them. RabbitMQ's tools reach the broker through the script ``rabbitmqctl`` in its data directory.
"""

from __future__ import annotations

import os
import re
import shlex
import signal
import socket
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import ClassVar, Final

from clussvc.model.errors import ClusterError
from clussvc.model.resources.conditions import Condition
from clussvc.model.resources.resource_type import ExclusiveClaim
from clussvc.model.resources.stops import with_time_advice
from clussvc.plugin.sdk.paths import (
    addresses,
    data_directory,
    link_from_disk,
    remove_runtime_directory,
    runtime_directory,
)
from clussvc.plugin.sdk.server import ServerType, Values, check_single_line, items
from clussvc.plugin.sdk.server_checks import missing_directory, rejection
from clussvc.plugin.sdk.sockets.tcp_check import first_reply
from clussvc.plugin.types.base import Finished
from clussvc.plugin.types.config_check import CANNOT_CHECK, Trial
from clussvc.plugin.types.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.messaging import upgrades
from clussvc.resources.types.messaging.installation import rabbitmq_directory
from clussvc.state.hooks.results import HostNeeds, HostServer, OpenPort
from clussvc.state.hooks.views import NodeView, ResourceView
from clussvc.system.files import replace_file
from clussvc.system.guarded import GuardedPath
from clussvc.system.host.distribution import detect

USER: Final = "rabbitmq"
GREETING: Final = b"AMQP\0\0\x09\x01"
QUERY_TIMEOUT_S: Final = 8.0
TOOL_TIMEOUT_MS: Final = 20_000
FREE_BYTES_MIN: Final = 256 << 10
NO_BUSY_WAIT: Final = "+sbwt none +sbwtdcpu none +sbwtdio none"
"""Flags that keep Erlang from busy-waiting on a shared machine."""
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
"""Erlang code that parses rabbitmq.conf as the broker does at its start, with the schemas of all installed plugins."""


class MessageQueuing(ServerType):
    """A RabbitMQ broker that moves with its group."""

    claimed: ClassVar = {"Folder": "directory"}
    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="Message Queuing",
        description="A message broker (RabbitMQ) whose durable queues move with the group. Each group may have one.",
        private=(
            PropertyInfo(
                name="Folder",
                kind="S",
                syntax="path",
                default="queues",
                doc="The data directory: absolute, or relative to the mount point of the disk on which the "
                "resource depends.",
                locates_data=True,
            ),
            PropertyInfo(name="Port", kind="D", default=5672, minimum=1, maximum=65_535, doc="The TCP port."),
            PropertyInfo(
                name="Account", kind="S", default="admin", doc="The first account, created at the first start."
            ),
            PropertyInfo(
                name="Password", kind="S", required=True, secret=True, doc="The initial password of that account."
            ),
            PropertyInfo(
                name="Settings", kind="M", default=(), doc="Further lines of rabbitmq.conf.", syntax="settings"
            ),
            PropertyInfo(
                name="FailIfFull",
                kind="D",
                default=0,
                maximum=1,
                doc="If the broker refuses messages for lack of disk space or memory: 1 is a failure, 0 a warning.",
                reloadable=True,
            ),
            PropertyInfo(
                name="Version",
                kind="S",
                doc="The release series of the data, for checks on other nodes. Set at each online.",
                reloadable=True,
                state="runtime",
            ),
            PropertyInfo(
                name="DisabledFeatureFlags",
                kind="M",
                doc="The flags to enable before an upgrade. Set automatically.",
                reloadable=True,
                state="runtime",
            ),
        ),
        required_dependencies=("IP Address",),
        claims=(ExclusiveClaim(kind="port", properties=("Port",)),),
        version=4,
    )
    processes_only = True

    @classmethod
    def _required_programs(cls) -> Mapping[str, str]:
        return {_program("rabbitmq-server"): "rabbitmq-server"}

    @classmethod
    def check(cls, values: Values) -> Sequence[str]:
        """Check that the values can be written into the configuration file."""
        return check_single_line(values, "Folder", "Settings")

    @classmethod
    def host_needs(cls, resource: ResourceView, node: NodeView) -> HostNeeds:
        """Name the port, and the machine's own broker."""
        server = HostServer(name="RabbitMQ", units=("rabbitmq-server.service",), programs=("rabbitmq-server",))
        return HostNeeds(server=server, ports=(OpenPort(resource.number("Port")),))

    @classmethod
    def ready(cls, values: Values) -> Sequence[str]:
        """Also check that this node's version can start with the data."""
        recorded, disabled = str(values.get("Version") or ""), items(values, "DisabledFeatureFlags")
        return [*super().ready(values), *upgrades.upgrade_problems(cls.fingerprint(values), recorded, disabled)]

    @classmethod
    def fingerprint(cls, values: Values) -> str:
        """Return the release series, because a broker cannot return to a node with an older one."""
        return upgrades.installed_series(_program("rabbitmq-server"))

    @classmethod
    def check_config(cls, values: Values, trial: Trial) -> Sequence[str]:
        """Parse Settings with RabbitMQ's own schemas. It has no command for that."""
        if problems := missing_directory(trial, "Folder", str(values["Folder"]), is_created=True):
            return problems
        if not items(values, "Settings"):
            return ()
        trial.write("rabbitmq.conf", _settings(values, ["127.0.0.1"]))
        plugins = GuardedPath(_program("rabbitmq-server")).resolve().parents[1] / "plugins"
        environment = {"ERL_LIBS": str(plugins), "ERL_CRASH_DUMP_SECONDS": "0", "ERL_FLAGS": NO_BUSY_WAIT}
        done = trial.run(["erl", "-noshell", "-boot", "start_clean", "-eval", CHECK], environment=environment)
        if done.status == REJECTED:
            return rejection(trial, "RabbitMQ", "; ".join(re.findall(r"^rejected: (.*)", done.output, re.MULTILINE)))
        if done.status:
            raise ClusterError(CANNOT_CHECK, f"the schemas of RabbitMQ in {plugins} cannot be used")
        return ()

    def start(self) -> None:
        """Write the configuration, and start epmd and the broker."""
        directory = data_directory(self.resource, self.text("Folder"), user=USER)
        if directory.free_bytes() < FREE_BYTES_MIN:  # RabbitMQ would exit silently with status 0.
            raise ClusterError(
                "disk-full", f"the disk of {directory} is full, and RabbitMQ cannot start: free some space"
            )
        runtime = runtime_directory(self.resource)
        runtime.chmod(0o755)
        settings = _settings(self.values, addresses(self.resource, or_local=True))
        replace_file(runtime / "rabbitmq.conf", settings.encode(), mode=0o600, owner=USER)
        # Written as byte values, because rabbitmq.conf cannot express every password.
        user, password = (",".join(map(str, self.text(name).encode())) for name in ("Account", "Password"))
        first = f"[{{rabbit, [{{default_user, <<{user}>>}}, {{default_pass, <<{password}>>}}]}}].\n"
        replace_file(runtime / "advanced.config", first.encode(), mode=0o600, owner=USER)
        for name in ("rabbitmq.conf", "advanced.config"):
            (directory / name).unlink(missing_ok=True)  # An old disk may have them, with the password.
        self._environment = _environment(directory, runtime)
        replace_file(runtime / "rabbitmqctl", _tool(self._environment).encode(), mode=0o755)
        link_from_disk(self.resource, directory / "rabbitmqctl", runtime / "rabbitmqctl")
        self._just_started = self._may_lack_flags = True
        for program in ("epmd", _program("rabbitmq-server")):
            self._broker = self.resource.start_process(
                [program], user=USER, folder=str(directory), environment=self._environment
            )

    def health_check(self) -> bool:
        """Check that the broker begins the AMQP handshake."""
        # The broker replies to an unknown version with its own, and does not count that as a lost client.
        return first_reply(self.address, self.number("Port"), b"AMQP\0\0\0\0", QUERY_TIMEOUT_S).startswith(GREETING[:4])

    def is_alive(self) -> bool:
        """Also check alarms and feature flags. That takes seconds, so it is skipped right after a start."""
        just_started, self._just_started = self._just_started, False
        self._tools_until_s = time.monotonic() + TOOL_TIMEOUT_MS / 1000
        if just_started:
            self._record("Version", self.fingerprint(self.values))
        if not self.health_check():
            return False
        try:
            if not just_started:
                self._check_alarms()
                self._check_feature_flags()
        except ClusterError as error:
            if error.code != "command-stuck":
                raise
            self.resource.report_health(Condition.BUSY, "it accepts clients, but its tools time out. Check the load")
        return True

    def _ask(self, tool: str, *arguments: str) -> Finished:
        limit_ms = max(1, int(1000 * (self._tools_until_s - time.monotonic())))
        argv = [_program(tool), "--quiet", *arguments]
        return self.resource.run(argv, user=USER, environment=self._environment, limit_ms=limit_ms)

    def _check_alarms(self) -> None:
        done = self._ask("rabbitmq-diagnostics", "check_local_alarms")
        if not done.status:
            self.resource.clear_warning("full")
            self.resource.report_serving("full", "")
        elif " alarm" in done.output:
            reason = (
                f"the broker is full and accepts no messages ({done.output.splitlines()[-1]}): free some space, "
                "or let consumers drain it"
            )
            if self.number("FailIfFull"):
                raise ClusterError("queue-full", f"{reason} with FailIfFull=0")
            self.resource.raise_warning("full", reason)
            self.resource.report_serving("full", "the broker is full and accepts no messages")
        else:
            answer = done.output.partition("\n")[0].rstrip(".")
            self.resource.report_health(Condition.LOCKED_OUT, f"{answer}. Check .erlang.cookie in Folder")

    def _check_feature_flags(self) -> None:
        if not self._may_lack_flags:
            return
        done = self._ask("rabbitmqctl", "list_feature_flags", "name", "state", "stability")
        if done.status:
            return
        disabled = upgrades.disabled_flags(done.output)
        self._may_lack_flags = bool(disabled)
        self._record("DisabledFeatureFlags", disabled)
        if disabled:
            problem = f"the next RabbitMQ release may not start without the feature flags {', '.join(disabled)}"
            self.resource.raise_warning("flags", f"{problem}. Once all nodes have this version, {upgrades.ENABLE}")
        else:
            self.resource.clear_warning("flags")

    def _record(self, name: str, value: str | tuple[str, ...]) -> None:
        if value or self.resource.properties.get(name):
            self.resource.properties[name] = value

    def offline(self) -> None:
        """Stop the broker first, because it needs its helper processes until it exits."""
        if self._broker.ended is None:
            os.kill(self._broker.pid, signal.SIGTERM)
            if self._broker.wait(self.resource.stop_left_ms()) is None:
                self.resource.report_kill(with_time_advice("the broker did not exit in time"))
        remove_runtime_directory(self.resource)


def _program(name: str) -> str:
    """Return the path of a RabbitMQ program. It is not cached, because on SUSE it changes with every upgrade."""
    return str(rabbitmq_directory(detect()) / name)


def _settings(values: Values, where: Sequence[str]) -> str:
    """Return the text of rabbitmq.conf."""
    lines = [f"listeners.tcp.{at} = {each}:{values['Port']}" for at, each in enumerate(where, 1)]
    return "\n".join([*lines, "distribution.listener.interface = 127.0.0.1", *items(values, "Settings"), ""])


def _tool(environment: Mapping[str, str]) -> str:
    """Return the script rabbitmqctl. It gives up root, because the tools run files of the data directory."""
    variables = shlex.join(f"{name}={value}" for name, value in environment.items())
    as_user = f'setpriv --reuid {USER} --regid "$(id -g {USER})" --init-groups --reset-env env PATH="$PATH"'
    command = shlex.quote(f'[ -r . ] || cd /; exec env {variables} {_program("rabbitmqctl")} "$@"')
    lines = ["#!/bin/sh", f'set -- sh -c {command} rabbitmqctl "$@"', f'[ "$(id -u)" != 0 ] || exec {as_user} "$@"']
    return "\n".join([*lines, 'exec "$@"', ""])


def _environment(directory: Path, runtime: Path) -> dict[str, str]:
    with socket.create_server(("127.0.0.1", 0)) as one, socket.create_server(("127.0.0.1", 0)) as other:
        free = [str(each.getsockname()[1]) for each in (one, other)]
    paths = {
        "CONF_ENV_FILE": "rabbitmq-env.conf",
        "CONFIG_FILES": "conf.d",
        "ENABLED_PLUGINS_FILE": "enabled_plugins",
        "MNESIA_BASE": "data",
        "LOG_BASE": "log",
    }
    return {
        **{f"RABBITMQ_{name}": str(directory / path) for name, path in paths.items()},
        "RABBITMQ_CONFIG_FILE": str(runtime / "rabbitmq.conf"),
        "RABBITMQ_ADVANCED_CONFIG_FILE": str(runtime / "advanced.config"),
        "HOME": str(directory),
        "LC_ALL": "C.UTF-8",
        "RABBITMQ_NODENAME": "rabbit@localhost",
        "RABBITMQ_LOGS": "-",
        "RABBITMQ_DIST_PORT": free[0],
        "ERL_EPMD_PORT": free[1],
        "ERL_EPMD_ADDRESS": "127.0.0.1",
        "ERL_CRASH_DUMP_SECONDS": "0",
        "ERL_FLAGS": NO_BUSY_WAIT,
    }
