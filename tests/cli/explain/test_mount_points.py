"""Commands on a group with one disk inside another."""

import shlex

import pytest
from click.testing import CliRunner

from clussvc.admin.server import AdminServer
from cluster_cli.main import main
from tests.cli.fake_access import FakeAccess


@pytest.fixture
def access():
    return FakeAccess()


@pytest.fixture
def run(access, tmp_path):
    socket = tmp_path / "admin.sock"

    def run_line(line):
        done = CliRunner(env={"CLUSSVC_SOCKET": str(socket)}).invoke(main, shlex.split(line))
        assert done.exit_code == 0, done.output
        return " ".join(done.output.split())

    with AdminServer(access, str(socket)):
        run_line("group A /create")
        run_line("res Outer /create /group:A '/type:Physical Disk' /priv Disk=/dev/d1 MountPoint=/srv/a")
        run_line("res Inner /create /group:A '/type:Physical Disk' /priv Disk=/dev/d2 MountPoint=/srv/a/data")
        run_line("res App /create /group:A '/type:Generic Application' /priv 'CommandLine=sleep 9'")
        run_line("res App /adddep:Outer")
        yield run_line


def test_one_resource_takes_the_others_along(access, run):
    for line, expected in (
        ("res App /on", "Outer Inner App"),
        ("res Inner /off", "Outer"),
        ("res App /on", "Outer Inner App"),
        ("res Outer /off", ""),
        ("resource disable Inner", ""),
        ("res App /on", "Outer App"),
        ("res Inner /off", "Outer App"),
    ):
        run(line)
        assert expected.split() == [one.name for one in access.config().resources.values() if one.persistent_state]


def test_the_order_is_shown_but_not_exported(run):
    assert "also depends on 'Inner'" in run("res App /listdep")
    assert "'App' also depends on" in run("resource dependents inner")
    assert "Implied by paths" in run("resource show App")
    assert "starts after Inner" in run("explain App")
    assert run("config export").count("Inner") == 1


def test_mistakes_are_reported_when_they_are_typed(run):
    run("group B /create")
    assert "before Outer is mounted" in run("res Outer /adddep:Inner")
    run("res Outer /removedep:Inner")
    assert "is in group A" in run("res X /create /group:B '/type:Physical Disk' /priv Disk=/dev/d3 MountPoint=/srv/a/x")
