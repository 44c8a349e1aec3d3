"""``get`` reports what applies while a setting is not set."""

import json

import pytest

from clussvc.model.properties.settings import SETTINGS
from cluster_cli.routing import run_linux_style
from tests.cli.configuration.linux_style import linux_style
from tests.cli.configuration.test_restore import cluster

__all__ = ["cluster"]


@pytest.mark.parametrize(
    ("name", "value"),
    [("movelimit", "automatic"), ("EventLog", "automatic"), ("ClusterLogSize", "8MiB"), ("NotifyMail", "")],
)
def test_the_default_is_the_only_output(cluster, name, value):
    assert run_linux_style(["config", "get", name, "--socket", cluster.socket]) == 0

    output = cluster.capsys.readouterr()
    assert output.out.strip() == value
    assert "is not set" in output.err


def test_every_setting_has_an_answer(cluster):
    rows = json.loads(linux_style(cluster, f"config get {' '.join(SETTINGS['cluster'])} --output json"))

    assert [row["name"] for row in rows] == [*SETTINGS["cluster"]]
    assert all(row["is_default"] for row in rows)


def test_a_value_replaces_the_default(cluster):
    linux_style(cluster, "config set MoveLimit=3")

    assert linux_style(cluster, "config get MoveLimit").strip() == "3"


def test_a_declared_property_of_a_resource_has_an_answer(cluster):
    linux_style(cluster, 'resource create Tool --group WEB --type "Generic Application" CommandLine=/bin/true')

    assert "If unset: PendingTimeout" in linux_style(cluster, "resource get Tool StopTimeout")


def test_an_unknown_name_is_an_error(cluster):
    linux_style(cluster, "config get MoveLimits", status=4)
