"""Which paths the readiness check of a program examines, through the real inspector."""

import pytest

from clussvc import api
from clussvc.api.support.arguments import assigned
from clussvc.diagnostics.validate.groups import readiness_findings
from clussvc.groups.providers import readiness_values
from clussvc.model.ids import NodeId
from clussvc.model.resources.config_check import ABSENT_PATHS
from clussvc.model.user_input.config_files import ConfigFile
from clussvc.service.type_inspector_main import answer
from tests.operations.harness import World
from tests.unit.diagnostics.samples import healthy

DISK = "Physical Disk", {"Disk": "/dev/sdx", "MountPoint": "/srv/data"}
UNIT = "Generic Service", {"ServiceName": "srv-data.mount"}


def examined(provider=None, node=2, **values):
    """Return the problems and the unexamined paths on a node. The group is online on NODE1."""
    world = World()
    world.send(api.group.create("G"))
    resources = {"App": ("Generic Application", values)} | ({"Below": provider} if provider else {})
    for name, (type_name, private) in resources.items():
        world.send(api.resource.create(name, type_name, "G", private=[assigned(*item) for item in private.items()]))
    if provider:
        world.send(api.resource.add_dependency("App", "Below"))
    world.send(api.group.online("G"))
    config = world.access.config()
    asked = readiness_values(config, config.resource_named("App"), NodeId(node))
    reply = answer({"ask": "drill", "resources": [["Generic Application", asked, False]]})
    return list(reply["found"][0][0]), reply["unexamined"][0]


@pytest.mark.parametrize("provider", [None, DISK])
def test_a_missing_program_is_found_outside_the_system_directories(provider):
    assert examined(provider, CommandLine="/opt/shop/app") == (["there is no program /opt/shop/app"], [])


@pytest.mark.parametrize("provider", [DISK, UNIT])
def test_a_path_that_may_come_with_the_group_is_examined_only_on_its_owner(provider):
    assert examined(provider, CommandLine="/srv/data/app") == ([], ["/srv/data/app"])
    assert examined(provider, 1, CommandLine="/srv/data/app") == (
        ["there is no program /srv/data/app"],
        [],
    )


def test_a_node_with_unexamined_paths_has_not_passed_all_checks():
    finding, other = readiness_findings(
        healthy(), {"NODE2": {"problems": {}, "fingerprints": {}, "unexamined": ["/srv/data/app"]}}
    )

    assert finding.sentence.startswith("NODE2 did not examine /srv/data/app")
    assert other.sentence == "NODE2 passed the other checks."


def test_directories_and_permissions(tmp_path):
    program = tmp_path / "app"
    program.write_text("#!/bin/sh\n")

    assert examined(CommandLine="true", CurrentDirectory="/opt/shop")[0] == ["there is no directory /opt/shop"]
    assert examined(CommandLine=str(program))[0] == [f"the program {program} is not executable"]
    program.chmod(0o700)
    assert "the user nobody lacks the permission x" in examined(CommandLine=str(program), User="nobody")[0][0]


@pytest.mark.parametrize(
    "line",
    [
        "/usr/bin/python3 app.py --port 80",
        "python3 -uB -W error {}/app.py",
        "env A=b python3 app.py",
        "sh -eu ./app.py",
    ],
)
def test_the_script_of_an_interpreter_must_exist(tmp_path, line):
    values = {"CommandLine": line.format(tmp_path), "CurrentDirectory": str(tmp_path)}

    assert examined(**values) == ([f"there is no file {tmp_path}/app.py"], [])
    (tmp_path / "app.py").touch()
    assert examined(**values) == ([], [])


@pytest.mark.parametrize(
    "line", ["python3 -m app x.py", "python3 -uc pass", "python3 -", "python3", "sh -ec x.sh", "sh -s x", "touch x.py"]
)
def test_other_arguments_are_not_taken_for_scripts(line):
    assert examined(CommandLine=line) == ([], [])


def test_a_script_may_come_with_a_disk_or_be_a_configuration_file():
    written = ConfigFile(path="/opt/shop/app.py", content="pass").item

    assert examined(DISK, CommandLine="python3 /srv/data/app.py") == ([], ["/srv/data/app.py"])
    assert examined(CommandLine="python3 app.py", CurrentDirectory="/opt/shop", ConfigFiles=(written,)) == ([], [])


def test_the_scripts_of_checks_and_scheduled_tasks_must_exist():
    task = {"CommandLine": "sh job.sh", "CurrentDirectory": "/opt/shop", "Schedule": "* * * * *"}
    reply = answer({"ask": "drill", "resources": [["Scheduled Task", task | {ABSENT_PATHS: []}, False]]})

    assert "there is no file /opt/shop/job.sh" in reply["found"][0][0]
    assert "there is no directory /opt/shop" in reply["found"][0][0]
    assert examined(CommandLine="true", LivenessCheck="sh /opt/ok.sh")[0] == ["there is no file /opt/ok.sh"]
