"""Fixtures for real servers: a monitor in its own network, with the addresses of two groups and a directory
as a disk.
"""

from __future__ import annotations

import os
import subprocess
import tempfile
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from clussvc.model.monitor_messages import CloseResource, ProviderSpec, TakeOffline, TerminateResource
from clussvc.model.resources.config_check import Remark
from clussvc.model.states import ResourceState
from clussvc.plugin.monitor_link.standalone_monitor import COMMAND, StandaloneMonitor
from clussvc.plugin.sdk.validation import call_check
from clussvc.plugin.types.config_check import ConfigCheck, run_check
from clussvc.plugin.types.type_info import complete_private
from clussvc.resources.catalogue import installed_types
from cluster_cli.lab.lab import Holder
from tests.adapters.resources.conftest import SLOWNESS, DriverWithLog, spec
from tests.programs import usable

FIRST, SECOND = "10.77.0.51", "10.77.0.52"
TIMEOUT_S = 180 * SLOWNESS
MACHINE = f"""
ip link set lo up; ip link add eth0 up type veth peer name client; ip link set client up
ip address add {FIRST}/24 dev eth0; ip address add {SECOND}/24 dev eth0
umount -Rl /sys/fs/cgroup; mount -t cgroup2 none /sys/fs/cgroup  # podman refuses a mixture of both versions.
for each in /run /dev/shm /var/lib/containers; do [ ! -d $each ] || mount -t tmpfs tmpfs $each; done
"""


def needs(**programs):
    """Skip unless these programs are installed. Each keyword is a program, and its value the package."""
    lacking = [package for program, package in programs.items() if not usable(program.replace("_", "-", 2))]
    return pytest.mark.skipif(bool(lacking), reason=f"needs the packages {', '.join(lacking)}, unconfined")


def refusal(type_name, **values):
    """Return the problems that the type's ``check`` reports for these values."""
    found = installed_types().find(type_name)
    return "; ".join(call_check(found, complete_private(found.info, values)))


def rejected(type_name, *, disk=None, online=False, upon=(), **values):
    """Return the problems that the server's own checker reports for these values."""
    found = installed_types().find(type_name)
    below = (ProviderSpec(name="D", type="Physical Disk", private={"MountPoint": str(disk)}),) if disk else ()
    check = ConfigCheck(
        type=type_name,
        name="R",
        values=complete_private(found.info, values),
        changed=tuple(values),
        providers=(*upon, *below),
        online=online,
    )
    answers = run_check(found, check, limit_s=TIMEOUT_S)
    return "; ".join(answer for answer in answers if answer != Remark.PROTECTED.encode("").strip())


@dataclass
class Site:
    """Test helper that runs resources and clients in the namespace."""

    inside: tuple[str, ...]
    driver: StandaloneMonitor
    disk: Path
    made: list

    def resource(self, type_name, *, at=FIRST, upon=(), **values):
        """Return a resource that depends on the disk and an address. It is polled only if the test sets an interval."""
        calm = {"looks_alive_interval_ms": 0, "is_alive_interval_ms": 600_000, "pending_timeout_ms": TIMEOUT_S * 1000}
        below = (
            ProviderSpec(name="D", type="Physical Disk", private={"MountPoint": str(self.disk)}),
            ProviderSpec(name="IP", type="IP Address", private={"Address": at}),
        )
        made = spec(f"{self.disk.name}-{len(self.made)}", type_name, **{**calm, **values})
        self.made.append(replace(made, providers=(*upon, *below)))
        return self.made[-1]

    def online(self, resource):
        report = self.driver.online(resource)
        assert report.state is ResourceState.ONLINE, report.detail
        return resource

    def fails(self, resource):
        """Check that the resource fails to come online, and return the reason."""
        report = self.driver.online(resource)
        assert report.state is ResourceState.FAILED
        self.kill(resource)
        return report.detail

    def failure(self, resource):
        return self.driver.wait_state(resource, ResourceState.FAILED).detail

    def offline(self, resource):
        self.driver.send(TakeOffline(resource=resource.resource, epoch=1))
        assert self.driver.wait_state(resource, ResourceState.OFFLINE, ResourceState.FAILED).detail == ""

    def kill(self, resource):
        """Terminate the resource, as when its node loses its lease."""
        self.driver.send(TerminateResource(resource=resource.resource, epoch=1))
        self.driver.wait_state(resource, ResourceState.OFFLINE)

    def run(self, *words, check=True, **more):
        """Run a client in the namespace and return its output."""
        words = [*self.inside, *map(str, words)]
        done = subprocess.run(words, capture_output=True, text=True, timeout=TIMEOUT_S, check=False, **more)
        assert not (check and done.returncode), done.stdout + done.stderr
        return (done.stdout + ("" if check else done.stderr)).strip()

    def curl(self, *words):
        return self.run("curl", "--silent", "--show-error", "--noproxy", "*", *words)


@pytest.fixture(scope="module")
def run_directory():
    """The monitor's directory, if a module needs a particular one."""


@pytest.fixture(scope="module")
def machine(tmp_path_factory, run_directory):
    if os.geteuid():
        pytest.skip("needs root")
    folder = tmp_path_factory.mktemp("servers")
    holder = Holder(("--net", "--mount", "--ipc"), ("cat",), folder / "holder.out")
    try:
        inside = ("nsenter", "-t", str(holder.pid), "-n", "-m", "-i", "--")
        subprocess.run([*inside, "sh", "-ec", MACHINE], check=True)
        driver = DriverWithLog(run_directory or folder / "run", command=(*inside, *COMMAND), wait_s=TIMEOUT_S).start()
        yield inside, driver
        driver.finish()
    finally:
        holder.stop()


@pytest.fixture
def site(machine):
    with tempfile.TemporaryDirectory(prefix="disk-") as name:
        os.chmod(name, 0o755)
        made = Site(*machine, Path(name), [])
        yield made
        for resource in reversed(made.made):
            made.kill(resource)
            made.driver.send(CloseResource(resource=resource.resource))
