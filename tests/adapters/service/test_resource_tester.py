"""The resource test (``cluster restype TYPE /check``) on correct and on faulty scripts."""

from __future__ import annotations

import json
import tempfile
from pathlib import Path

import pytest

from clussvc.model.errors import ClusterError
from clussvc.service.resource_types import resource_tester
from cluster_cli.main import execute
from tests.adapters.resources.conftest import marked

SCRIPTS = Path(__file__).parents[3] / "resource_scripts"
BLIND = "def looks_alive(resource):\n    return True\nis_alive = looks_alive\n"


@pytest.fixture(autouse=True)
def _quick(monkeypatch, tmp_path):
    """Shorten the waits, and use a temporary directory whose processes can be found."""
    monkeypatch.setattr(resource_tester, "POLLS_S", 1.2)
    monkeypatch.setattr(resource_tester, "NOTICE_S", 1.5)
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    yield
    assert not list(tmp_path.glob("clussvc-trial-*"))


def tried(tmp_path, text: str, **given: str) -> resource_tester.ResourceTestResult:
    path = tmp_path / "script.py"
    path.write_text(text)
    return resource_tester.run_resource_test("generic script", str(path), given)


def troubles(outcome: resource_tester.ResourceTestResult) -> dict[str, str]:
    return {step.name: step.trouble for step in outcome.steps if step.trouble}


def test_the_template_script_passes(tmp_path) -> None:
    outcome = resource_tester.run_resource_test(
        "Generic Script", str(SCRIPTS / "template.py"), {"StateFile": str(tmp_path / "state")}
    )

    assert outcome.good, troubles(outcome)
    assert ["check", "ready", "online", "polls", "offline"] == [step.name for step in outcome.steps][:5]


def test_an_undetected_crash_is_reported(tmp_path) -> None:
    """The script reports itself alive whatever happens to the process that it started."""
    outcome = tried(tmp_path, BLIND + "import os\ndef online(resource):\n    os.system('sleep 1000 &')\n")

    assert any("No failure was detected" in remark for remark in outcome.remarks)


def test_a_failed_start_is_reported_with_its_cause(tmp_path, monkeypatch) -> None:
    monkeypatch.delenv("PYTHONUNBUFFERED", raising=False)
    text = BLIND + "def online(resource):\n    print('looking')\n    raise OSError('no license')\n"

    outcome = tried(tmp_path, text)

    assert "OSError: no license" in troubles(outcome)["online"]
    assert "polls" not in {step.name for step in outcome.steps}
    assert "looking" in outcome.said


def test_an_early_exit_and_a_slow_termination_are_reported(tmp_path, monkeypatch) -> None:
    """The exit is detected between polls, and the termination time is compared with the release budgets."""
    with monkeypatch.context() as patch:
        patch.setattr(resource_tester, "POLLS_S", 30)
        dies = tried(tmp_path, BLIND + "def online(resource):\n    resource.start_process(['sleep', '1.5'])\n")
    assert "ended" in troubles(dies)["polls"]

    slow = tried(tmp_path, BLIND + "import time\ndef terminate(resource):\n    time.sleep(0.5)\n")
    assert slow.good
    assert any("lan (300 ms)" in remark and "fenced" in remark for remark in slow.remarks)


def test_wrong_values_are_refused_before_anything_runs(tmp_path) -> None:
    outcome = tried(tmp_path, BLIND + "def check(values):\n    return 'Port is missing'\n")
    assert {"check": "Port is missing"} == troubles(outcome)
    with pytest.raises(ClusterError, match="it must be a number"):
        resource_tester.run_resource_test("OCF Agent", "Dummy", {"CheckLevel": "deep"})
    with pytest.raises(ClusterError, match="not installed"):
        resource_tester.run_resource_test("Flux Capacitor", "x", {})


def test_the_command_prints_the_result(tmp_path, capsys) -> None:
    """It sets the exit code and also supports JSON."""
    path = tmp_path / "script.py"
    path.write_text(BLIND + "def check(values):\n    return f'Port is {values[\"port\"]}'\n")
    words = ("restype", "Generic Script", f"/check:{path}", "port=80")

    assert 0 != execute(words, json=False, socket_path=None)
    assert "Port is 80" in capsys.readouterr().out
    execute(words, json=True, socket_path=None)
    assert json.loads(capsys.readouterr().out)["good"] is False


def test_nothing_of_a_monitor_is_left(tmp_path) -> None:
    tried(tmp_path, BLIND + "import os\ndef online(resource):\n    os.system('setsid sleep 1000 &')\n")

    assert not [pid for folder in (tmp_path,) for pid in marked(folder)]
