"""A program whose files are on one node, and the descriptions, in the commands that a colleague would run."""

from __future__ import annotations

import json

import pytest

from clussvc.model.facts.resources.local_writes import WritesLocally
from clussvc.model.resources.data.local_writes import LOCAL_WRITES
from tests.cli.next_steps.user import SERVER, VALIDATE, covers

DIRECTORIES = ("/var/lib/gitea/data", "/srv/Bob's files")


@pytest.fixture
def gitea(user):
    user.create()
    user.access.warn(SERVER, LOCAL_WRITES, WritesLocally(node="n1", directories=DIRECTORIES))


@pytest.mark.usefixtures("gitea")
def test_every_view_shows_local_files(user):
    for view in (
        "status {app}",
        "group show {app}",
        "explain {app}",
        "simulate node n1 down",
        "simulate any node down",
        "simulate group {app} move n2",
    ):
        (location,) = json.loads(user.run(f"cluster {view} --output json"))["data"]
        assert ("local-files", ["n1"], "everything") == (location["kind"], location["nodes"], location["loss"])
        assert location["text"] in user.run(f"cluster {view}")
    assert location["text"] in user.run("cluster explain {server}")
    assert "everything (local files)" in user.run("cluster status")
    assert DIRECTORIES[0] not in user.run("cluster simulate node n2 down") + user.run("cluster events list")


@pytest.mark.usefixtures("gitea")
def test_a_move_warns_but_is_not_refused(user):
    assert DIRECTORIES[0] in user.run("cluster group move {app} n2 --dry-run")

    user.run("cluster group move {app} n2")

    assert "n2" == user.online_on()


@covers("local-data")
@pytest.mark.usefixtures("gitea")
def test_accepting_the_directories_ends_the_problem(user):
    assert ["local-data"] == [problem["code"] for problem in user.problems()]

    user.fix("local-data")

    assert DIRECTORIES == user.world.config.resource_named(SERVER).local_directories


@pytest.mark.usefixtures("gitea")
def test_only_validation_reports_a_stopped_program(user):
    user.run("cluster group stop {app}")
    assert not user.problems()
    user.view = VALIDATE
    assert user.steps("local-data")


def test_descriptions_are_shown(user):
    user.create("'Description=Ask Ann'")
    user.run("cluster resource set {server} 'Description=The web part'")

    for view in ("status", "status {app}", "group show {app}", "explain {app}"):
        assert "Ask Ann" in user.run(f"cluster {view}")
    for view in ("status {app}", "group show {app}", "explain {server}", "resource show {server}"):
        assert "The web part" in user.run(f"cluster {view}")
