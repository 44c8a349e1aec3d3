"""Validation (``check``) and readiness (``ready``) of types and scripts, without a running resource."""

from __future__ import annotations

import os
import socket
import textwrap
import time
from pathlib import Path
from typing import ClassVar

from clussvc.plugin.sdk.validation import call_check, call_ready
from clussvc.plugin.types.base import ResourceType
from clussvc.plugin.types.needs import missing
from clussvc.plugin.types.type_info import ResourceTypeInfo
from clussvc.resources.catalogue import installed_types

ALIVE = "def is_alive(resource):\n    return True\nlooks_alive = is_alive\n"


def ready(type_name: str, **values: object) -> tuple[str, ...]:
    return call_ready(installed_types().find(type_name), values).problems


def script(folder, text: str) -> dict[str, str]:
    path = folder / "script.py"
    path.write_text(ALIVE + textwrap.dedent(text))
    return {"ScriptFilepath": str(path)}


SCRIPT = installed_types().find("Generic Script")


def test_check_and_ready_of_a_script_are_called(tmp_path) -> None:
    """A result is a list of problems, None, or an exception with its line."""
    values = script(
        tmp_path,
        """
        def check(values):
            if values.get("Port") == 1:
                return "Port 1 is not for people"
            return ["no port", "no folder"] if "Port" not in values else None
        def ready(values):
            raise OSError("no license here")
        """,
    )
    assert ("Port 1 is not for people",) == call_check(SCRIPT, {**values, "Port": 1})
    assert ("no port", "no folder") == call_check(SCRIPT, values)
    assert () == call_check(SCRIPT, {**values, "Port": 2})
    (problem,) = call_ready(SCRIPT, values).problems
    assert f"OSError: no license here ({values['ScriptFilepath']}, line 10)" == problem


def test_check_and_ready_of_the_template_script() -> None:
    values = {"ScriptFilepath": str(Path(__file__).parents[3] / "resource_scripts" / "template.py")}
    assert () == call_check(SCRIPT, values)
    assert ("DelayMs is longer than a day",) == call_check(SCRIPT, {**values, "DelayMs": 90_000_000})
    assert () == call_ready(SCRIPT, values).problems
    assert ("there is no directory /nosuch",) == call_ready(SCRIPT, {**values, "StateFile": "/nosuch/state"}).problems


def test_a_helper_of_a_script_is_not_mistaken_for_check_or_ready(tmp_path) -> None:
    """The helper's parameters have other names. It would be called without the resource that it expects."""
    values = script(
        tmp_path,
        "def check(resource):\n    return False\ndef ready(resource, port=1):\n    return False\nused = check, ready\n",
    )
    assert () == call_check(SCRIPT, values)
    assert () == call_ready(SCRIPT, values).problems


def test_ready_requires_the_script_and_fingerprints_it(tmp_path) -> None:
    """Properties can be set on a node that lacks the script, but that node is not ready to run it."""
    values = script(tmp_path, "")
    first = call_ready(SCRIPT, values)
    assert first == call_ready(SCRIPT, values)
    script(tmp_path, "more = 1")
    assert first.fingerprint != call_ready(SCRIPT, values).fingerprint
    assert not first.problems

    gone = {"ScriptFilepath": str(tmp_path / "gone.py")}
    (problem,) = call_ready(SCRIPT, gone).problems
    assert "cannot be read" in problem
    assert () == call_check(SCRIPT, gone)


def test_check_has_a_timeout() -> None:
    class Slow(ResourceType):
        info = ResourceTypeInfo(name="Slow", description="A test.")

        @classmethod
        def check(cls, values):
            time.sleep(1)

    assert ("check did not answer within 0.05 s",) == call_check(Slow, {}, limit_ms=50)


def test_an_unrelated_method_of_a_type_is_not_called() -> None:
    """Types that are older than these entry points may have methods of the same names."""

    class Old(ResourceType):
        def check(self):
            raise AssertionError

        def ready(self, port):
            raise AssertionError

    assert () == call_check(Old, {})
    assert () == call_ready(Old, {}).problems

    class Resource:
        properties: ClassVar = {}

    Old.info = ResourceTypeInfo(name="Old", description="")
    Old.__abstractmethods__ = frozenset()
    Old(Resource()).check_again()


def test_built_in_types_report_missing_prerequisites() -> None:
    """A program that may be on the group's disk is not reported."""
    assert ("there is no program nosuchprogram",) == ready("Generic Application", CommandLine="nosuchprogram -x")
    assert ("there is no program /usr/bin/nosuch",) == ready("Generic Application", CommandLine="/usr/bin/nosuch")
    assert () == ready("Generic Application", CommandLine="sh -c true")
    assert () == ready("Generic Application", CommandLine="/srv/disk/bin/server")
    (problem,) = ready("IP Address", Address="127.0.0.9", SubnetMask="8", Network="nosuch0")
    assert "the node has no network interface 'nosuch0'" in problem
    assert () == ready("IP Address", Address="127.0.0.9", SubnetMask="8", Network="lo")
    (problem,) = ready("Generic Service", ServiceName="nosuchservice", InitScriptFolder="/etc/init.d")
    assert "install the service" in problem


def test_missing_checks_users_groups_files_and_ports() -> None:
    """A port may be free at one address and in use at another."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        holder = f"{Path('/proc/self/comm').read_text().strip()} (pid {os.getpid()})"
        assert (f"port {port} is taken by {holder}",) == missing(ports=[port])
        assert (f"port {port} is taken by {holder}",) == missing(ports=[port], address="127.0.0.1")
        assert () == missing(ports=[port], address="192.0.2.1")
    assert () == missing(ports=[port], users=["root"], groups=["root"], files=["/etc/passwd", "/srv/nosuch"])
    assert (
        "there is no file /etc/nosuch",
        "there is no user nosuch",
        "there is no user group nosuch",
    ) == missing(users=["nosuch"], groups=["nosuch"], files=["/etc/nosuch"])
