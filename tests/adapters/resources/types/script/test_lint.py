"""Lint for Generic Scripts: typical mistakes are reported."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import TakeOffline, WarningChanged
from clussvc.model.states import ResourceState
from clussvc.resources.types.script.generic_script import GenericScript
from clussvc.resources.types.script.lint import always_true_checks, find_mistakes
from clussvc.resources.types.script.loader import load_script
from clussvc.service.resource_types import resource_tester
from tests.adapters.resources.conftest import spec, wait_until
from tests.adapters.service.test_resource_tester import BLIND, SCRIPTS, tried, troubles

STATE = """from pathlib import Path
state = Path(__file__).with_name("state")
def online(resource): state.touch()
def offline(resource): state.unlink(missing_ok=True)
def looks_alive(resource): return state.exists()
is_alive, terminate = looks_alive, offline
"""


def values(tmp_path: Path, text: str, name: str = "script") -> dict[str, str]:
    (tmp_path / f"{name}.py").write_text(text)
    return {"ScriptFilepath": str(tmp_path / f"{name}.py")}


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("def Offline(resource): pass", "must be spelled offline(resource)"),
        ("def termiante(resource): pass", "must be spelled terminate(resource)"),
        ("def start(resource): pass", "must be spelled online(resource)"),
        ("def reload(resource, names): pass", "must be spelled reload(resource, changed)"),
        ("def promote(resource): pass", "without demote"),
        ("async def offline(resource): pass", "remove async"),
        ("def online(resource): yield", "contains yield"),
        ("def online(self, resource): pass", "wrong parameters"),
        ("online = True", "not a function"),
        ("def online(resource): pass\ndef online(resource): pass", "defined again in line 5"),
        ("class Mine:\n    def online(self, resource): pass", "top level"),
        ("def terminate(resource): os.unlink('/x')", "terminate uses the name os"),
        ("def close(resource): resource.LogInformation('x')", "use resource.log_information"),
        ("def open(resource): pass\ndef online(resource): open('/x', 'w')", "hides Python's own"),
        ("def is_alive(resource): resource.run(['true'])", "returns nothing"),
        ("import os\ndef is_alive(resource): return os.system('true')", "returns an exit status"),
        ("def looks_alive(resource): return resource.Port", "it alone decides"),
    ],
)
def test_a_mistake_in_the_text_is_named_and_does_not_prevent_a_start(tmp_path, text, words):
    given = values(tmp_path, BLIND + text)
    assert words in "; ".join(GenericScript.ready(given))
    assert not GenericScript.check(given)


def test_the_spelling_of_mscs_is_refused(tmp_path):
    assert "spelled online(resource)" in GenericScript.check(values(tmp_path, BLIND + "def Online(resource): pass"))[0]
    with pytest.raises(ClusterError, match="rename LooksAlive to looks_alive; rename IsAlive to is_alive"):
        GenericScript.ready(values(tmp_path, "def LooksAlive(resource): return True\nIsAlive = LooksAlive"))
    with pytest.raises(ClusterError, match="instead of calling exit"):
        GenericScript.ready(values(tmp_path, "import sys\nsys.exit(0)"))


def test_helpers_and_the_shipped_scripts_are_not_mistakes(tmp_path):
    helpers = """
def Online(resource):
    global started
    started = True
def check(resource): return started
def open(resource): pass
def online(resource): return Online(resource) or check(resource) or open(resource)
"""
    given = values(tmp_path, BLIND + helpers)
    assert not GenericScript.check(given) and not GenericScript.ready(given)
    for path in SCRIPTS.glob("*.py"):
        found = find_mistakes(load_script(str(path)), ())
        assert [] == [each for each in found if "has no method" not in each], path


def test_a_result_that_is_true_by_accident_fails_with_a_hint(driver, tmp_path):
    answers = {
        "resource.run(['false'])": "resource.run(...).status == 0",
        "resource.run(['false']).status": "the exit status 1",
        "subprocess.run(['false'])": "returncode == 0",
        "subprocess.call(['false'])": "the exit status 1",
        "Path('/none').exists": "add the parentheses",
        "Path('/none')": "path.exists()",
        "[True, False]": "a list",
        "(process := subprocess.Popen(['true']), process.wait())[0]": "process.poll() is None",
        "resource.run(['true']).status": "the exit status 0",
        "False, 'it is down'": "a tuple",
        "'False'": "the text 'False'",
        "None": "lacks a return statement",
        "sys.exit(0)": "instead of calling exit",
        "open('/none')": "hides Python's open()",
        "open('/none', 'w')": "hides Python's open()",
        "1": "",
        "resource.add_property('Status', resource.run(['false']).status) or resource.Status == 1": "",
        "resource.run(['true']).status == 0": "",
    }
    head = f"import subprocess, sys\nfrom pathlib import Path\n{BLIND}def open(resource): resource.name\n"
    for number, (answer, words) in enumerate(answers.items()):
        given = values(tmp_path, f"{head}def is_alive(resource): return {answer}\n", f"script{number}")
        report = driver.online(spec(f"r{number}", "Generic Script", **given))
        assert (ResourceState.FAILED if words else ResourceState.ONLINE) is report.state, answer
        assert words in report.detail, report.detail


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("def is_alive(resource): return str(state)", "although everything was stopped"),
        ("def close(resource): raise OSError('left behind')", "close of the script failed: OSError: left behind"),
        ("def terminate(resource): offline(resource); return 'done'", "terminate of the script returned 'done'"),
        ("import os\ndef online(resource): state.touch(); os.system('sleep 1000 &')", "although nothing runs"),
    ],
)
def test_the_resource_test_finds_what_a_cluster_would_overlook(tmp_path, monkeypatch, text, words):
    monkeypatch.setattr(resource_tester, "POLLS_S", 0.1)
    monkeypatch.setattr(resource_tester, "NOTICE_S", 1.5)
    outcome = tried(tmp_path, STATE + text)
    assert words in "; ".join(troubles(outcome).values()), outcome


@pytest.mark.parametrize(
    ("answer", "warns"),
    [
        ("state", True),
        ("(True, 'it answers')", True),
        ("[True, True]", True),
        ("resource.run(['true'])", True),
        ("subprocess.run(['true'])", True),
        ("subprocess.Popen(['sleep', '1000'])", True),
        ("resource.start_process(['sleep', '1000'])", True),
        ("re.match('o', 'ok')", False),
        ("'running'", False),
        ("[4711]", False),
        ("{'pid': 4711}", False),
    ],
)
def test_a_running_script_is_judged_by_the_object_that_it_returns(driver, tmp_path, answer, warns):
    calls = tmp_path / "calls"
    text = f"""import re, subprocess
def is_alive(resource):
    with open({str(calls)!r}, "a") as file:
        file.write("x")
    return {answer} if state.exists() else None
"""
    resource = spec("r", "Generic Script", **values(tmp_path, STATE + text))
    report = driver.online(replace(resource, is_alive_interval_ms=50))
    assert ResourceState.ONLINE is report.state, report.detail
    wait_until(lambda: len(calls.read_text()) >= 3)
    driver.send(TakeOffline(resource=resource.resource, epoch=1))
    assert ResourceState.OFFLINE is driver.wait_state(resource, ResourceState.OFFLINE, ResourceState.FAILED).state

    raised = [report for report in driver.reports if isinstance(report, WarningChanged) and report.text]
    assert int(warns) == len(raised)


def test_the_resource_test_refuses_a_path(tmp_path, monkeypatch):
    monkeypatch.setattr(resource_tester, "POLLS_S", 0.1)
    outcome = tried(tmp_path, f"{STATE}is_alive = looks_alive = lambda resource: state if state.exists() else False")
    assert "is_alive of the script returned a path" in "; ".join(troubles(outcome).values())


@pytest.mark.parametrize("answer", ["state", "state / 'x'", "Path('/x') if 1 else None", "resource.run(['x'])", "1, 2"])
def test_a_new_script_whose_check_returns_an_object_is_refused(tmp_path, answer):
    given = values(tmp_path, f"{STATE}def is_alive(resource): return {answer}")

    def problems(*changed):
        return GenericScript.check_config(given, SimpleNamespace(changed=changed, online=False))

    assert "always true" in "".join(problems("ScriptFilepath"))
    assert not problems("Port")


def test_a_helper_in_a_check_may_return_an_object(tmp_path):
    text = f"{STATE}def is_alive(resource):\n    def file(): return state\n    return file().exists()"
    assert always_true_checks(load_script(values(tmp_path, text)["ScriptFilepath"])) == []
