"""What types and scripts are asked without a resource that runs: are these values right, could this node run it?"""

from __future__ import annotations

import socket
import textwrap
import time
from pathlib import Path
from typing import ClassVar

from clussvc.resources.type_info import ResourceTypeInfo
from clussvc.resources.types.base import ResourceType
from clussvc.resources.types.catalogue import TypeCatalogue
from clussvc.resources.types.needs import missing
from clussvc.resources.types.questions import ask_check, ask_ready

ALIVE = "def is_alive(resource):\n    return True\nlooks_alive = is_alive\n"


def ready(type_name: str, **values: object) -> tuple[str, ...]:
    return ask_ready(TypeCatalogue().find(type_name), values).problems


def script(folder, text: str) -> dict[str, str]:
    path = folder / "script.py"
    path.write_text(ALIVE + textwrap.dedent(text))
    return {"ScriptFilepath": str(path)}


SCRIPT = TypeCatalogue().find("Generic Script")


def test_a_script_is_asked(tmp_path) -> None:
    """Answers are sentences, nothing, or an exception with its line."""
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
    assert ("Port 1 is not for people",) == ask_check(SCRIPT, {**values, "Port": 1})
    assert ("no port", "no folder") == ask_check(SCRIPT, values)
    assert () == ask_check(SCRIPT, {**values, "Port": 2})
    (problem,) = ask_ready(SCRIPT, values).problems
    assert f"OSError: no license here ({values['ScriptFilepath']}, line 10)" == problem


def test_the_script_that_teaches_answers() -> None:
    """Also when nothing was set yet."""
    values = {"ScriptFilepath": str(Path(__file__).parents[3] / "resource_scripts" / "template.py")}
    assert () == ask_check(SCRIPT, values)
    assert ("DelayMs is longer than a day",) == ask_check(SCRIPT, {**values, "DelayMs": 90_000_000})
    assert () == ask_ready(SCRIPT, values).problems
    assert ("there is no folder /nosuch",) == ask_ready(SCRIPT, {**values, "StateFile": "/nosuch/state"}).problems


def test_a_helper_of_a_script_is_not_taken_for_a_question(tmp_path) -> None:
    """Its parameters have other names. It would have been called without the resource that it wants."""
    values = script(
        tmp_path,
        "def check(resource):\n    return False\ndef ready(resource, port=1):\n    return False\nused = check, ready\n",
    )
    assert () == ask_check(SCRIPT, values)
    assert () == ask_ready(SCRIPT, values).problems


def test_a_script_must_be_there_and_the_same(tmp_path) -> None:
    """Setting its properties on a node that has no such script is no mistake; running it there would be."""
    values = script(tmp_path, "")
    first = ask_ready(SCRIPT, values)
    assert first == ask_ready(SCRIPT, values)
    script(tmp_path, "more = 1")
    assert first.fingerprint != ask_ready(SCRIPT, values).fingerprint
    assert not first.problems

    gone = {"ScriptFilepath": str(tmp_path / "gone.py")}
    (problem,) = ask_ready(SCRIPT, gone).problems
    assert "cannot be read on this node" in problem
    assert () == ask_check(SCRIPT, gone)


def test_a_question_has_a_limit() -> None:
    class Slow(ResourceType):
        @classmethod
        def check(cls, values):
            time.sleep(1)

    assert ("check did not answer within 0.05 s",) == ask_check(Slow, {}, limit_ms=50)


def test_a_method_of_a_type_stays_its_own() -> None:
    """Types of packages that are older than the question may have called something so."""

    class Old(ResourceType):
        def check(self):
            raise AssertionError

        def ready(self, port):
            raise AssertionError

    assert () == ask_check(Old, {})
    assert () == ask_ready(Old, {}).problems

    class Resource:
        properties: ClassVar = {}

    Old.info = ResourceTypeInfo(name="Old", description="")
    Old.__abstractmethods__ = frozenset()
    Old(Resource()).check_again()


def test_built_in_types_know_what_they_need() -> None:
    """What is surely missing is told, and what may come with the group is not."""
    assert ("there is no program nosuchprogram on this node",) == ready(
        "Generic Application", CommandLine="nosuchprogram -x"
    )
    assert ("there is no program /usr/bin/nosuch on this node",) == ready(
        "Generic Application", CommandLine="/usr/bin/nosuch"
    )
    assert () == ready("Generic Application", CommandLine="sh -c true")
    assert () == ready("Generic Application", CommandLine="/srv/disk/bin/server")
    (problem,) = ready("IP Address", Address="127.0.0.9", SubnetMask="8", Network="nosuch0")
    assert "this node has no network interface 'nosuch0'" in problem
    assert () == ready("IP Address", Address="127.0.0.9", SubnetMask="8", Network="lo")
    (problem,) = ready("Generic Service", ServiceName="nosuchservice", InitScriptFolder="/etc/init.d")
    assert "install the service" in problem


def test_needs() -> None:
    """Users, groups, files and ports; a port may be free at one address and taken at another."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        assert (f"port {port} is taken on this node",) == missing(ports=[port])
        assert (f"port {port} is taken on this node",) == missing(ports=[port], address="127.0.0.1")
        assert () == missing(ports=[port], address="192.0.2.1")
    assert () == missing(ports=[port], users=["root"], groups=["root"], files=["/etc/passwd", "/srv/nosuch"])
    assert (
        "there is no file /etc/nosuch on this node",
        "there is no user nosuch on this node",
        "there is no group of users nosuch on this node",
    ) == missing(users=["nosuch"], groups=["nosuch"], files=["/etc/nosuch"])
