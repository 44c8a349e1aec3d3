"""Prerequisites that depend on the version of a server or tool."""

import pytest

from clussvc.plugin.types.type_info import complete_private
from clussvc.resources.types.container.container import Container
from clussvc.resources.types.messaging.upgrades import disabled_flags, upgrade_problems
from clussvc.resources.types.postgresql.backup import pgbackrest
from clussvc.resources.types.postgresql.config.sessions import session_options


@pytest.fixture
def install(tmp_path, monkeypatch):
    def program(name, output=""):
        (tmp_path / name).write_text(f"#!/bin/sh\necho {output}\n")
        (tmp_path / name).chmod(0o755)

    monkeypatch.setenv("PATH", str(tmp_path))
    return program


def test_rabbitmq_upgrades():
    flags = disabled_flags("a\tdisabled\tstable\nb\tenabled\tstable\nkhepri_db\tdisabled\texperimental")
    assert "to enable a." in upgrade_problems("4.0", "3.13", flags)[0]
    assert "3.11 first" in upgrade_problems("4.0", "3.10", ())[0]
    assert "downgraded" in upgrade_problems("3.9", "3.10", ())[0]
    for allowed in (("4.1", "3.13", ()), ("3.11", "3.10", ()), ("3.10", "3.10", flags), ("4.0", "", flags)):
        assert not upgrade_problems(*allowed)


@pytest.mark.parametrize(("version", "problems"), [("2.38", 1), ("2.39", 0), ("2.100.1", 0)])
def test_pgbackrest_must_support_bundles(install, version, problems):
    install("pgbackrest", f"pgBackRest {version}")
    assert problems == len(pgbackrest.version_problems())


def test_a_container_needs_crun_unless_it_names_a_runtime(install):
    install("podman")
    values = complete_private(Container.info, {"Image": "wiki"})
    assert "install the package crun" in Container.ready(values)[0]
    assert not Container.ready(values | {"Options": "--runtime=krun"})


@pytest.mark.parametrize(("name", "since"), [("idle_session_timeout", 14), ("transaction_timeout", 17)])
def test_a_session_sets_only_timeouts_that_the_server_knows(name, since):
    assert f" {name}=0" in session_options(str(since))
    assert f" {name}=0" not in session_options(str(since - 1))
