"""CreateUser with the real useradd. Each machine is a mount namespace with its own /etc and /var/lib."""

import json
import os
import shlex
import subprocess
import sys
from dataclasses import replace

import pytest

from clussvc.model.programs.system_users import SystemUser
from clussvc.model.resources.config_check import ABSENT_PATHS, SYSTEM_USERS
from clussvc.model.states import ResourceState
from clussvc.plugin.monitor_link.standalone_monitor import COMMAND
from clussvc.system import codec
from tests.adapters.resources.conftest import Driver, spec
from tests.adapters.resources.types.application.test_commands import job
from tests.adapters.resources.types.application.test_program_settings import file

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")

USER = SystemUser(name="clussvc-test", uid=70_001, gid=70_002)
PROGRAM = {
    "User": USER.name,
    "Group": USER.name,
    "CurrentDirectory": USER.home,
    "UserDirectory": USER.home,
    "ConfigFiles": (file("app.ini", "declared"),),
}
PROVIDE = f"""
from clussvc.model.programs.system_users import SystemUser
from clussvc.system.host.accounts import provide_users
provide_users([{USER!r}])
"""


class Machine:
    def __init__(self, directory):
        self.changes = directory / "upper"
        self.homes = directory / "homes"
        for path in (self.changes, self.homes, directory / "work"):
            path.mkdir(0o755)
        layers = f"lowerdir=/etc,upperdir={self.changes},workdir={directory / 'work'}"
        mounts = f"mount -n -t overlay overlay -o {layers} /etc && mount -n --bind {self.homes} /var/lib"
        self.prefix = ("unshare", "--mount", "--propagation=private", "sh", "-c", f'{mounts} && exec "$@"', "sh")

    def run(self, *argv, text=""):
        return subprocess.run([*self.prefix, *argv], input=text, capture_output=True, text=True, check=False)

    def accounts(self):
        return [(self.changes / name).read_text() for name in ("passwd", "group") if (self.changes / name).exists()]

    def problems(self):
        """Return the answers of the readiness check and of the preflight check."""
        values = {"CommandLine": "true", **PROGRAM, ABSENT_PATHS: [], SYSTEM_USERS: [USER.text]}
        questions = (
            {"ask": "ready", "resources": [["Generic Application", values]], "limit_s": 60},
            {"ask": "drill", "resources": [["Generic Application", values, False]]},
        )
        lines = "".join(f"{json.dumps(question)}\n" for question in questions)
        done = self.run(sys.executable, "-m", "clussvc.service.type_inspector_main", text=lines)
        ready, drill = map(json.loads, done.stdout.splitlines())
        return ready["problems"][0], drill["found"][0][0]


@pytest.fixture
def machine(tmp_path):
    return Machine(tmp_path)


def test_a_user_that_will_be_created_passes_the_checks_and_exists_before_the_files(machine, tmp_path):
    assert ([], []) == machine.problems()
    assert not machine.accounts()

    line = shlex.join(["sh", "-c", "echo $(id -u) $(id -g) $HOME $(cat app.ini) >seen; exec sleep 999"])
    app = spec("app", "Generic Application", CommandLine=line, ReadinessCheck="test -s seen", **PROGRAM)
    driver = Driver(tmp_path / "run", command=(*machine.prefix, *COMMAND)).start()
    try:
        report = driver.online(replace(app, system_users=(USER,)))
    finally:
        driver.finish()

    assert (ResourceState.ONLINE, "") == (report.state, report.detail)
    assert f"70001 70002 {USER.home} declared\n" == (machine.homes / USER.name / "seen").read_text()


def test_a_hook_gets_its_user(machine, tmp_path):
    hook = job(purpose="prepare", PrepareCommand="touch prepared", **PROGRAM)
    hook = replace(hook, spec=replace(hook.spec, system_users=(USER,)))
    script = f"""
import json, pathlib, sys, time
from clussvc.rollouts.deployment.node import launcher
from clussvc.rollouts.deployment.node.records import Job
from clussvc.system import codec
record = launcher.record_of(pathlib.Path({str(tmp_path)!r}), "a")
launcher.start(record, codec.from_plain(Job, json.load(sys.stdin)), 60)
while record.is_running():
    time.sleep(0.02)
print(record.state().phase, record.state().reason)
"""
    done = machine.run(sys.executable, "-c", script, text=json.dumps(codec.to_plain(hook)))

    assert "succeeded" == done.stdout.strip(), done.stderr
    assert USER.uid == (machine.homes / USER.name / "prepared").stat().st_uid


def test_concurrent_creations_agree(machine):
    python = shlex.join([sys.executable, "-c", PROVIDE])
    done = machine.run("sh", "-c", f"{python} & first=$!; {python} && wait $first && id {USER.name}")
    assert done.stdout.startswith(f"uid=70001({USER.name}) gid=70002({USER.name})"), done.stderr


@pytest.mark.parametrize(
    ("existing", "remedy"),
    [
        (f"groupadd -g 70009 {USER.name} && useradd -l -u 70008 -g 70009 {USER.name}", "UserId=70008 GroupId=70009"),
        ("useradd -l -N -u 70001 clussvc-other", "belongs to clussvc-other. Set UserId"),
        ("groupadd -g 70002 clussvc-other", "belongs to clussvc-other. Set GroupId"),
        (f"groupadd -g 70009 {USER.name}", "set GroupId=70009"),
    ],
)
def test_a_clash_is_reported_and_changes_no_account(machine, existing, remedy):
    assert 0 == machine.run("sh", "-c", existing).returncode
    before = machine.accounts()

    assert remedy in machine.run(sys.executable, "-c", PROVIDE).stderr
    assert before == machine.accounts()
    assert not list(machine.homes.iterdir())


def test_the_checks_report_a_clash(machine):
    machine.run("useradd", "-l", "-N", "-u", "70001", "clussvc-other")
    assert all("belongs to clussvc-other" in str(problems) for problems in machine.problems())
