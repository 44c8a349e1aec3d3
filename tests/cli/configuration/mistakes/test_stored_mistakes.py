"""A value that a check refuses as new input goes on working if it is stored, and validation lists it."""

import pytest

from clussvc.state.updates import SetResourceProperties
from tests.cli.configuration.linux_style import linux_style
from tests.cli.configuration.test_restore import cluster

__all__ = ["cluster"]


@pytest.fixture
def container(cluster):
    linux_style(cluster, "resource create C --group WEB --type Container Image=localhost/app:1")
    return cluster.resource("C")


@pytest.mark.parametrize("option", ["--memory=64m", "--cpus 0.5", "-m64m", "--pids-limit=9", "-p8080:80", "-dP"])
def test_options_without_an_effect_are_refused(cluster, container, option):
    assert "has no effect" in linux_style(cluster, f"resource set C 'Options=--read-only {option}'", status=2)
    linux_style(cluster, "resource set C 'Options=--mount=type=tmpfs,dst=/m --privileged --cap-add=KILL -it'")


@pytest.mark.parametrize(
    ("name", "value"), [("CommandLine", "/bin/sleep $DELAY"), ("Image", "app:${V}"), ("Options", "--memory=64m")]
)
def test_a_stored_mistake_blocks_nothing_else(cluster, container, name, value):
    linux_style(cluster, f"resource set C '{name}={value}'", status=2)
    cluster.access.execute(SetResourceProperties(resource=container.id, private={name: value}))
    backup = cluster.backup()

    linux_style(cluster, "resource set C Environment=A=1")
    linux_style(cluster, "resource start C")
    assert f"Property {name} of resource C" in linux_style(cluster, "validate WEB", status=1)

    linux_style(cluster, f"resource set C {name}=--init")
    linux_style(cluster, f"config restore {backup} --force")
    assert cluster.resource("C").private[name] == value
