"""Fixtures: dummy credentials, and one machine with a resource monitor and no route out."""

from __future__ import annotations

import importlib.util
import json
import os
import subprocess
import sys
from dataclasses import dataclass, replace

import pytest

from clussvc.model.monitor_messages import (
    BringOnline,
    CloseResource,
    EventReported,
    OpenResource,
    TerminateResource,
    WarningChanged,
)
from clussvc.model.states import ResourceState
from clussvc.plugin.monitor_link.standalone_monitor import COMMAND
from cluster_cli.lab.lab import Holder
from tests.adapters.resources.conftest import Driver, spec
from tests.sites.cloud.isolation import ENVIRONMENT, REGION

MAC, OWN_ADDRESS = "02:77:00:00:00:01", "10.77.1.11"
WAIT_S = 90.0
MACHINE = f"""
ip link set lo up; ip link add eth0 address {MAC} up type veth peer name loose; ip link set loose up
ip address add {OWN_ADDRESS}/24 dev eth0
"""
READY = """
import json, sys
from clussvc.resources.catalogue import installed_types
print(json.dumps(installed_types().find(sys.argv[1]).ready(json.loads(sys.argv[2]))))
"""


@pytest.fixture(scope="module", autouse=True)
def _isolated():
    if importlib.util.find_spec("botocore") is None:
        pytest.skip("needs botocore; run script/test-sites")
    with pytest.MonkeyPatch.context() as patch:
        for name in [name for name in os.environ if name.startswith("AWS_") or name.lower().endswith("_proxy")]:
            patch.delenv(name)
        for name, value in ENVIRONMENT.items():
            patch.setenv(name, value)
        yield
    assert "botocore" not in sys.modules, "botocore was loaded outside a namespace"


def _address(values):
    """Return the type and all properties of an address."""
    if ":" in values["Address"]:
        return "IPv6 Address", {"PrefixLength": 128, "Region": REGION, **values}
    return "IP Address", {"SubnetMask": "32", "Region": REGION, **values}


@dataclass
class Machine:
    """A network namespace whose only interface leads nowhere, and the monitor in it."""

    holder: Holder
    driver: Driver
    resource: object = None

    def run(self, *words, environment=None):
        done = subprocess.run(
            self.holder.enter(*words), capture_output=True, text=True, timeout=WAIT_S, env=environment, check=False
        )
        assert done.returncode == 0, done.stderr
        return done.stdout

    def ready(self, values, *, first="", environment=None):
        """Return what the readiness check reports. ``first`` is Python code that runs before it."""
        name, complete = _address(values)
        words = sys.executable, "-c", first + READY, name, json.dumps(complete)
        return "; ".join(json.loads(self.run(*words, environment=environment)))

    def begin(self, values):
        """Tell the monitor to bring an address online."""
        name, complete = _address(values)
        self.resource = replace(spec("IP", name, pending_timeout_ms=60_000, **complete), suspend_ms=120_000)
        self.driver.send(OpenResource(spec=self.resource))
        self.driver.send(BringOnline(resource=self.resource.resource, epoch=1))

    def start(self, values):
        """Bring an address online, and return the monitor's final report."""
        self.begin(values)
        return self.driver.wait_state(self.resource, ResourceState.ONLINE, ResourceState.FAILED)

    def online(self, values):
        report = self.start(values)
        assert report.state is ResourceState.ONLINE, report.detail

    def terminate(self):
        self.driver.send(TerminateResource(resource=self.resource.resource, epoch=2))
        self.driver.wait_state(self.resource, ResourceState.OFFLINE)
        self.driver.send(CloseResource(resource=self.resource.resource))

    @property
    def warning(self):
        return next((each.text for each in reversed(self.driver.received(WarningChanged))), "")

    @property
    def events(self):
        return [each.text for each in self.driver.received(EventReported)]


@pytest.fixture
def machine(tmp_path, _isolated):
    holder = Holder(("--net",), ("cat",), tmp_path / "holder.out")
    try:
        subprocess.run(holder.enter("sh", "-ec", MACHINE), check=True)
        driver = Driver(tmp_path / "run", command=tuple(holder.enter(*COMMAND)), wait_s=WAIT_S).start()
        yield Machine(holder, driver)
        driver.finish()
    finally:
        holder.stop()
