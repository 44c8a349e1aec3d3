"""The type inspector runs third-party types in a separate process, whatever they do there."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest

from clussvc.model.errors import ClusterError
from clussvc.service.resource_types import inspector as type_inspector
from clussvc.service.resource_types.inspector import TypeInspector
from tests.adapters.consensus.devices.type_site import install, install_marker_file

ODD = """
import os, time
from clussvc.plugin.types.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.application.generic_application import GenericApplication

class Odd(GenericApplication):
    info = ResourceTypeInfo(name="Odd", description="", private=(PropertyInfo(name="Does", kind="S"),))

    @classmethod
    def check(cls, values):
        print("not an answer")
        does = values["Does"]
        if does == "hang":
            time.sleep(60)
        if does == "end":
            os._exit(3)
        if does == "raise":
            raise RuntimeError("no way")
        return [] if does == "well" else [f"Does is {does!r}"]

class Renamed(Odd):
    info = ResourceTypeInfo(name="Else", description="")
"""


@pytest.fixture
def inspector(tmp_path, monkeypatch):
    install_marker_file(tmp_path)
    install(tmp_path, "odd_types", ODD, "Odd = odd_types:Odd\nAlias = odd_types:Renamed\nNone = odd_types:missing")
    install(tmp_path, "broken_types", "import nothing_like_this", "Broken = broken_types:Broken")
    monkeypatch.setenv("PYTHONPATH", f"{tmp_path}{os.pathsep}{os.environ.get('PYTHONPATH', '')}")
    monkeypatch.syspath_prepend(str(tmp_path))
    inspector = TypeInspector()
    yield inspector
    inspector.close()


def test_installed_lists_third_party_types_and_their_errors(inspector):
    installed, troubles = inspector.installed()
    packages = {each.name: each.package for each in installed if each.package}

    assert packages == {"Marker File": "marker_file", "Odd": "odd_types"}
    assert {each.name for each in installed if not each.package} >= {"IP Address", "Generic Script"}
    assert "nothing_like_this" in troubles["broken"].reason
    assert "its class 'Else'" in troubles["alias"].reason
    assert "missing" in troubles["none"].reason


def test_a_check_may_print_raise_exit_or_hang(inspector, monkeypatch):
    assert inspector.problems("Odd", {"Does": "well"}) == []
    assert inspector.problems("odd", {"Does": "harm"}) == ["Does is 'harm'"]
    assert inspector.problems("Odd", {"Does": "raise"}) == ["the check of the type Odd raised RuntimeError: no way"]
    for does, limit_s, words in (("end", 60.0, "its process exited"), ("hang", 1.0, "no reply within 1 s")):
        with monkeypatch.context() as patch:
            patch.setattr(type_inspector, "REPLY_TIMEOUT_S", limit_s)
            with pytest.raises(ClusterError, match=words) as caught:
                inspector.problems("Odd", {"Does": does})
        assert caught.value.code == "type-stuck"
    assert inspector.problems("Odd", {"Does": "well"}) == [], "another process answers"
    with pytest.raises(ClusterError, match="nothing_like_this"):
        inspector.problems("Broken", {})


def test_built_in_types_are_checked_without_a_process(inspector):
    assert "broadcast" in inspector.problems("IP Address", {"Address": "10.0.0.255", "SubnetMask": "24"})[0]
    assert inspector._process is None


def test_the_check_of_a_script_runs_in_the_inspector_process(inspector, tmp_path):
    script = tmp_path / "script.py"
    script.write_text(
        "import os\nlooks_alive = is_alive = lambda resource: True\n"
        "def check(values):\n    return [f'{os.getpid()} {values[\"Port\"]}']\n"
    )
    (problem,) = inspector.problems("Generic Script", {"ScriptFilepath": str(script), "Port": 80})

    assert problem == f"{inspector._process.pid} 80"


@pytest.mark.parametrize("asked", [b'{"ask": "obstacles", "resources": []}\n', b'{"ask": "obst'])
def test_the_death_of_the_service_leaves_no_traceback_in_its_log(asked):
    nobody, answers = os.pipe()
    os.close(nobody)
    words = [sys.executable, "-m", "clussvc.service.type_inspector_main"]
    done = subprocess.run(words, input=asked, stdout=answers, stderr=subprocess.PIPE, check=False)
    os.close(answers)

    assert (done.returncode, done.stderr) == (0, b"")
