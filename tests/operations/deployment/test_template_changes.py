"""Edited values under ``Template`` of a group that exists."""

import pytest

from tests.operations.deployment.test_short_forms import shop, site
from tests.operations.scenarios.deployment import program

__all__ = ["site"]

UNCHANGED = "Nothing needs to be changed"


def application(**values):
    given = {"address": "10.0.0.210/24", "program": "/v1", "user": "shop", "environment": {"V": "1"}} | values
    return {"groups": {"SHOP": {"MinHealthyTime": 0, "Template": {"application": given}}}}


def server(**values):
    return shop(server={"Template": {"postgresql-ha": {"address": "10.0.0.211/24"} | values}})


@pytest.mark.parametrize("verb", ["deploy", "apply"])
def test_an_edited_value_takes_effect_once(site, verb):
    site.deploy(application())
    edited = application(program="/v2", environment={"V": "2"}, stop_timeout="30s")

    getattr(site, verb)(edited)

    private = site.resource("SHOP Program").private
    assert ("/v2", ("V=2",)) == (private["CommandLine"], private["Environment"]) and "StopTimeout" in private
    assert site.changes_nothing(lambda: getattr(site, verb)(edited))


def test_a_failed_value_is_reverted(site):
    site.deploy(application())

    site.deploy(application(program="/bad"), fails=True)

    assert "/v1" == site.resource("SHOP Program").private["CommandLine"]


def test_an_omitted_value_stays_and_an_empty_one_is_removed(site):
    site.deploy(application(folder="/srv"))

    output = site.deploy(application(environment=None), "--prune")

    assert UNCHANGED in output and "'SHOP Program' keeps its CurrentDirectory, Environment" in output
    site.deploy(application(environment=""))
    assert "Environment" not in site.resource("SHOP Program").private


def test_entries_under_resources_win(site):
    site.deploy(application())
    own = {"SHOP Program": {"Parameters": {"commandline": "/v3", "Environment.V": "own"}}}
    for other in ("1", "2"):
        document = application(program="/v2", environment={"V": "1", "W": other})
        document["groups"]["SHOP"]["Resources"] = own

        site.deploy(document)

        private = site.resource("SHOP Program").private
        assert ("/v3", {"V=own", f"W={other}"}) == (private["CommandLine"], {*private["Environment"]})
        assert UNCHANGED in site.deploy(document)


def test_a_server_keeps_its_password_and_what_the_file_does_not_give(site):
    site.deploy(server())
    site.run("resource", "set", "DB Replica", "Readable=1", "--force")
    before = site.resource("DB Replica").private
    assert site.changes_nothing(lambda: site.apply(server()))

    site.apply(server(keep=2048))

    assert {**before, "KeepMB": 2048} == site.resource("DB Replica").private


def test_a_value_that_needs_another_resource_is_refused(site):
    site.deploy(server())

    assert "'DB Name'" in site.deploy(server(name="SQL1"), fails=True)


def test_another_template_is_refused(site):
    site.deploy(server())

    output = site.deploy(shop(server={"Template": {"mariadb-ha": {"address": "10.0.0.211/24"}}}), fails=True)

    assert "which does not exist" in output


def test_the_data_directory_of_a_server_stays(site):
    site.deploy(server())

    assert "its data would not move" in site.deploy(server(folder="/srv/other"), fails=True)

    assert "/var/lib/postgresql/DB" == site.resource("DB Replica").private["Folder"]


@pytest.mark.parametrize("verb", ["deploy", "apply"])
def test_the_data_directory_of_a_running_server_is_not_set_directly(site, verb):
    site.deploy(server())
    moved = {"groups": {"DB Replicas": {"Resources": {"DB Replica": {"Parameters": {"Folder": "/srv/other"}}}}}}

    assert "the data would not move" in getattr(site, verb)(moved, fails=True)

    assert "/var/lib/postgresql/DB" == site.resource("DB Replica").private["Folder"]


def test_the_name_of_a_farm_stands_for_its_program_in_a_deployment(site):
    farm = {"program": "/v1", "user": "web", "address": "10.0.0.200/24", "port": 8000}
    site.apply({"groups": {"WEB": {"Template": {"farm": farm}}}})

    site.run("deploy", "WEB", "environment=V=2", "--wait")

    assert ("V=2",) == site.resource("WEB Program").private["Environment"]


def test_the_name_of_a_group_stands_for_its_only_program_in_a_deployment(site):
    site.deploy(application())

    site.run("deploy", "set", "shop", "CommandLine=/v2", "--wait")

    assert "/v2" == site.resource("SHOP Program").private["CommandLine"]


def test_a_deployment_does_not_choose_between_the_programs_of_a_group(site):
    site.deploy({"groups": {"SHOP": {"Resources": {"App": program("/v1"), "Worker": program("/v1")}}}})

    assert "'App', 'Worker'" in site.run("deploy", "SHOP", "CommandLine=/v2", "--wait", fails=True)

    assert {"/v1"} == {site.resource(name).private["CommandLine"] for name in ("App", "Worker")}


def test_a_script_with_the_name_of_its_group_keeps_an_undeclared_property(site):
    script = {"Type": "Generic Script", "Parameters": {"ScriptFilepath": "/srv/job.py"}}
    site.deploy({"groups": {"JOB": {"Resources": {"JOB": script, "App": program("/v1")}}}})

    site.run("deploy", "JOB", "CurrentDirectory=/srv", "--min-healthy", "0", "--wait")

    assert "/srv" == site.resource("JOB").private["CurrentDirectory"]
    assert "CurrentDirectory" not in site.resource("App").private


def test_the_hosts_and_the_readiness_check_of_a_farm_follow(site):
    def farm(**values):
        given = {"program": "/v1", "user": "web", "address": "10.0.0.200/24"} | values
        return {"groups": {"WEB": {"Template": {"farm": given}}}}

    site.apply(farm(port=8000, hosts=["NODE1", "NODE2"]))

    site.apply(farm(port=8001, hosts=["NODE1", "NODE3"]))

    assert "tcp://127.0.0.1:8001" == site.resource("WEB Program").private["ReadinessCheck"]
    assert {1, 3} == set(site.resource("WEB").possible_owners)
