"""The entry point check_config, with real commands."""

import time
from pathlib import Path

import pytest

from clussvc.model.errors import ClusterError
from clussvc.plugin.types.config_check import ConfigCheck, has_checker, run_check
from clussvc.resources.types.ocf.ocf_agent import OcfAgent
from clussvc.resources.types.script.generic_script import GenericScript
from tests.adapters.resources.types.ocf import test_ocf_agent

agent = test_ocf_agent.agent


def script_check(tmp_path, body):
    text = f"looks_alive = is_alive = bool\ndef check_config(values, trial):\n    {body}\n"
    (tmp_path / "s.py").write_text(text)
    return ConfigCheck(type="Generic Script", name="S", values={"ScriptFilepath": f"{tmp_path}/s.py"})


@pytest.mark.parametrize(
    ("body", "why"),
    [
        ("trial.run(['/no/such/checker'])", "cannot be run"),
        ("trial.run(['sleep', '100'])", "did not finish in time"),
        ("try: trial.run(['sleep', '100'])\n    except Exception: return []", "did not finish in time"),
        ("import subprocess; subprocess.run(['sleep', '100'], timeout=0.01)", "did not finish in time"),
        ("return values['Missing']", "line 3"),
    ],
)
def test_a_checker_that_cannot_run_reports_cannot_check(tmp_path, body, why):
    began_s = time.monotonic()
    with pytest.raises(ClusterError, match=why) as raised:
        run_check(GenericScript, script_check(tmp_path, body), limit_s=0.2)
    assert raised.value.code == "cannot-check"
    assert raised.value.retryable == ("in time" in why)
    assert time.monotonic() - began_s < 50


def test_the_files_of_a_check_are_private_and_removed(tmp_path):
    body = "file = trial.write('a', 'secret'); return [str(file), oct(file.stat().st_mode & 0o777)]"
    path, mode = run_check(GenericScript, script_check(tmp_path, body))
    assert (Path(path).parent.exists(), mode) == (False, "0o600")


def test_a_script_without_a_checker_needs_no_request_to_the_owner(tmp_path):
    (tmp_path / "s.py").write_text("looks_alive = is_alive = bool\n")
    assert not has_checker(GenericScript, {"ScriptFilepath": f"{tmp_path}/s.py"})
    assert has_checker(GenericScript, {"ScriptFilepath": f"{tmp_path}/only-on-the-owner.py"})


@pytest.mark.parametrize(
    ("status", "state", "online", "refused"),
    [
        (6, "x", False, True),
        (5, "x", False, False),
        (5, "x", True, True),
        (6, "/srv/not-mounted-here/x", False, False),
        (6, "/srv/not-mounted-here/x", True, True),
        (0, "x", True, False),
    ],
)
def test_validate_all_checks_files_only_where_the_resource_is_online(agent, status, state, online, refused):
    values = {**agent(validate=f"exit {status}"), "state": state}
    assert bool(run_check(OcfAgent, ConfigCheck(type="OCF Agent", name="R", values=values, online=online))) == refused
