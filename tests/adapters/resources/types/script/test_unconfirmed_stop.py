"""A script can report that its service may still be running, as a type can."""

import pytest

from clussvc.model.monitor_messages import ResourceReported, TerminateResource
from clussvc.model.states import ResourceState
from tests.adapters.resources.conftest import spec

SCRIPT = """
import os
from clussvc.plugin.types import ClusterError
def is_alive(resource):
    return True
looks_alive = is_alive
def terminate(resource):
    if os.path.exists({stuck!r}):
        raise ClusterError({code!r}, "the appliance is not off")
"""


def terminate(driver, resource, epoch):
    driver.send(TerminateResource(resource=resource.resource, epoch=epoch))
    return driver.wait(ResourceReported, lambda report: report.epoch == epoch)


@pytest.mark.parametrize(
    ("code", "state"),
    [("still-running", ResourceState.FAILED), ("cannot-ask", ResourceState.FAILED), ("other", ResourceState.OFFLINE)],
)
def test_the_code_of_the_error_decides_whether_the_resource_has_stopped(driver, tmp_path, code, state):
    stuck = tmp_path / "stuck"
    path = tmp_path / "appliance.py"
    path.write_text(SCRIPT.format(stuck=str(stuck), code=code))
    resource = spec("appliance", "Generic Script", ScriptFilepath=str(path))
    assert ResourceState.ONLINE is driver.online(resource).state
    stuck.touch()

    first = terminate(driver, resource, 8)
    stuck.unlink()
    second = terminate(driver, resource, 9)

    assert state is first.state
    assert not first.terminated
    assert ResourceState.OFFLINE is second.state
