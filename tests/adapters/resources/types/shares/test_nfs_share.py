"""NFS Share with the real NFS-Ganesha, in a network namespace that has the addresses of two groups."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from clussvc.model.ids import GroupId
from clussvc.model.monitor_messages import (
    DeadmanFired,
    EverythingTerminated,
    OpenResource,
    PropertyValue,
    ProviderSpec,
    ResourceLogged,
    ResourceSpec,
    TakeOffline,
    TerminateEverything,
)
from clussvc.model.states import ResourceState
from clussvc.plugin.sdk.validation import call_check
from clussvc.plugin.types.type_info import complete_private
from clussvc.resources.types.shares.nfs_share import LEASE_PARTS, NFSShare
from tests.adapters.resources.conftest import COMMAND, Driver, spec, wait_until
from tests.adapters.resources.suspending import BUDGET_MS, needs_freezer, suspendable

needs_servers = pytest.mark.skipif(
    os.geteuid() != 0 or not all(map(shutil.which, ("ip", "ganesha.nfsd", "nfs-cat"))),
    reason="needs root and the packages iproute2, nfs-ganesha-vfs and libnfs-utils",
)

FIRST, SECOND = "10.77.0.51", "10.77.0.52"


@dataclass
class Site:
    """A monitor in a namespace with addresses, and a disk."""

    namespace: str
    disk: Path
    driver: Driver

    def share(self, where: str = FIRST, **values: PropertyValue) -> ResourceSpec:
        """Return a share of the directory that is named after its address."""
        given = {"ShareName": "data", "Path": where, "StateFolder": f".nfs-{where}", "GracePeriod": 3, **values}
        made = spec(f"nfs-{where}", "NFS Share", **given)  # type: ignore[arg-type]
        disk = ProviderSpec(name="D", type="Physical Disk", private={"MountPoint": str(self.disk)})
        return replace(made, providers=(disk, ProviderSpec(name="IP", type="IP Address", private={"Address": where})))

    def read(self, path: str, where: str = FIRST) -> str:
        """Return the file as a client reads it, or the client's error."""
        return self._client("nfs-cat", f"nfs://{where}/{path}?version=4")

    def write(self, path: str, where: str = FIRST) -> str:
        """Create a file from a client. Return the client's error, or "" on success."""
        done = self._client("nfs-cp", "/etc/hostname", f"nfs://{where}/{path}?version=4")
        return "" if done.startswith("copied") else done

    def _client(self, *words: str) -> str:
        inside = ["ip", "netns", "exec", self.namespace, *words]
        done = subprocess.run(inside, text=True, capture_output=True, timeout=30, check=False)
        return done.stdout + done.stderr


@pytest.fixture
def site() -> Iterator[Site]:
    name = f"clu-nfs-{os.getpid()}"
    folder = Path(tempfile.mkdtemp(prefix="nfs-"))
    subprocess.run(["ip", "netns", "add", name], check=True)
    driver = None
    try:
        folder.chmod(0o755)
        subprocess.run(["ip", "-n", name, "link", "set", "lo", "up"], check=True)
        for each in (FIRST, SECOND):
            subprocess.run(["ip", "-n", name, "address", "add", f"{each}/32", "dev", "lo"], check=True)
            (folder / "disk" / each).mkdir(parents=True)
            (folder / "disk" / each).chmod(0o777)
            (folder / "disk" / each / "file").write_text(each)
        driver = Driver(folder / "run", command=("nsenter", f"--net=/run/netns/{name}", *COMMAND)).start()
        yield Site(namespace=name, disk=folder / "disk", driver=driver)
        driver.finish()
        driver = None
    finally:
        if driver is not None:
            driver.host.stop(15_000)
        subprocess.run(["ip", "netns", "delete", name], check=True)
        shutil.rmtree(folder)


def online(site: Site, resource: ResourceSpec) -> None:
    report = site.driver.online(resource)
    assert ResourceState.ONLINE is report.state, report


def offline(site: Site, resource: ResourceSpec) -> None:
    """Take the resource offline cleanly."""
    site.driver.send(TakeOffline(resource=resource.resource, epoch=1))
    assert "" == site.driver.wait_state(resource, ResourceState.OFFLINE, ResourceState.FAILED).detail


@needs_servers
def test_two_groups_on_one_node(site: Site) -> None:
    """Each group has its own server at its own address, and a second server at one address is refused."""
    online(site, site.share())
    online(site, site.share(SECOND))
    assert (FIRST, SECOND) == (site.read("data/file"), site.read("data/file", SECOND))

    twice = replace(site.share(), resource="twice", name="twice")  # type: ignore[arg-type]
    refused = site.driver.online(twice)
    assert ResourceState.FAILED is refused.state
    assert "port 2049 is taken" in refused.detail and f"({FIRST})" in refused.detail
    assert "FurtherShares" in refused.detail

    offline(site, site.share())
    assert SECOND == site.read("data/file", SECOND)


@needs_servers
def test_rights_and_further_shares_change_while_online(site: Site) -> None:
    """A read-only client cannot write. After the change it can, and sees a further directory."""
    share = site.share(Access=("10.77.0.0/24", "grant", "R"))
    online(site, share)
    assert FIRST == site.read("data/file")
    assert "ROFS" in site.write("data/new")

    private = {**share.private, "Access": ("10.77.0.0/24", "grant", "C"), "FurtherShares": (f"other={SECOND}",)}
    site.driver.send(OpenResource(spec=replace(share, private=private)))
    site.driver.wait(ResourceLogged, lambda each: "reloaded without going offline" in each.text)
    wait_until(lambda: SECOND == site.read("other/file"), "the other folder is there")
    wait_until(lambda: "" == site.write("data/new"), "the client may write")


@needs_servers
def test_a_client_with_locks_has_its_grace_period(site: Site) -> None:
    """After a kill the server waits for clients that may have held locks. It does not wait if there were none."""
    share = site.share()
    online(site, share)
    assert "" == site.write("data/new")

    process = int((site.driver.directory / "own" / share.resource / "pid").read_text())
    os.kill(process, signal.SIGKILL)
    site.driver.wait_state(share, ResourceState.FAILED)
    online(site, share)
    # Unlike the kernel's client, this one does not retry.
    assert "NFS4ERR_GRACE" in site.write("data/newer")
    wait_until(lambda: "" == site.write("data/newer"), "the grace period is over")


@needs_servers
def test_a_missing_directory_fails_with_the_cause(site: Site) -> None:
    failed = site.driver.online(site.share(Path="nowhere"))
    assert ResourceState.FAILED is failed.state
    assert f"there is no directory {site.disk}/nowhere" in failed.detail


WRONG = {
    "a name that leaves the root": ({"ShareName": "a/../b"}, "'a/../b'"),
    "a path that ends its quotes": ({"Path": '/srv"; Squash = None; #'}, "the path"),
    "two of one name": ({"FurtherShares": ("data=/a",)}, "two shares 'data'"),
    "a further one without a path": ({"FurtherShares": ("other",)}, "the path '' of 'other'"),
    "half an access list": ({"Access": ("10.0.0.1", "grant")}, "Access"),
    "a client that is none": ({"Access": ("10.0.0.1; }", "grant", "C")}, "Access"),
    "a right that there is not": ({"Access": ("10.0.0.1", "grant", "X")}, "grant,X"),
}


@pytest.mark.parametrize(("values", "said"), WRONG.values(), ids=WRONG.keys())
def test_invalid_properties_are_refused(values: dict[str, PropertyValue], said: str) -> None:
    given = complete_private(NFSShare.info, {"ShareName": "data", "Path": "/srv", **values})
    problems = call_check(NFSShare, given)
    assert 1 == len(problems) and said in problems[0], problems


@needs_servers
@needs_freezer
def test_only_a_short_suspension_is_resumed(site: Site) -> None:
    """After a longer one the server would drop the locks of clients that could not renew their leases."""
    patient, strict = suspendable(site.share(GracePeriod=180)), suspendable(site.share(SECOND, GracePeriod=1))
    strict = replace(strict, group=GroupId("other"))
    assert [ResourceState.ONLINE] * 2 == [site.driver.online(each).state for each in (patient, strict)]
    assert 2 == len(site.driver.suspend(patient, strict, budget_ms=BUDGET_MS).suspended)
    time.sleep(1 / LEASE_PARTS + 0.01)

    assert ResourceState.ONLINE is site.driver.resume(patient).state
    assert "the NFS leases of its clients may have expired" in site.driver.resume(strict).detail
    assert " file" in site._client("nfs-ls", f"nfs://{FIRST}/data?version=4")

    # A pause of the machine counts too. To the monitor it looks like a lease that ended long ago.
    site.driver.expire_lease(in_ms=-2 * BUDGET_MS, budget_ms=BUDGET_MS)
    site.driver.wait(DeadmanFired)
    site.driver.send(TerminateEverything(ticket=3, why="a pause", keep=(patient.resource,)))
    assert (patient.resource,) == site.driver.wait(EverythingTerminated).suspended
    assert "the NFS leases of its clients may have expired" in site.driver.resume(patient, 3).detail
