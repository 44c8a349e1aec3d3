"""NFS Share with the real NFS-Ganesha, in a network namespace that has the addresses of two groups."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from clussvc.model.monitoring import (
    OpenResource,
    PropertyValue,
    ProviderSpec,
    ResourceLogged,
    ResourceSpec,
    TakeOffline,
)
from clussvc.model.states import ResourceState
from clussvc.resources.type_info import complete_private
from clussvc.resources.types.nfs_share import NFSShare
from clussvc.resources.types.questions import ask_check
from tests.adapters.monitor.conftest import COMMAND, Driver, spec, wait_until

needs_servers = pytest.mark.skipif(
    os.geteuid() != 0 or not all(map(shutil.which, ("ip", "ganesha.nfsd", "nfs-cat"))),
    reason="needs root and the packages iproute2, nfs-ganesha-vfs and libnfs-utils",
)

FIRST, SECOND = "10.77.0.51", "10.77.0.52"


@dataclass
class Site:
    """A monitor among its addresses, and a disk."""

    namespace: str
    disk: Path
    driver: Driver

    def share(self, where: str = FIRST, **values: PropertyValue) -> ResourceSpec:
        """A share of the folder that is called like its address."""
        given = {"ShareName": "data", "Path": where, "StateFolder": f".nfs-{where}", "GracePeriod": 3, **values}
        made = spec(f"nfs-{where}", "NFS Share", **given)  # type: ignore[arg-type]
        disk = ProviderSpec(name="D", type="Physical Disk", private={"MountPoint": str(self.disk)})
        return replace(made, providers=(disk, ProviderSpec(name="IP", type="IP Address", private={"Address": where})))

    def read(self, path: str, where: str = FIRST) -> str:
        """What a client reads, or why not."""
        return self._client("nfs-cat", f"nfs://{where}/{path}?version=4")

    def write(self, path: str, where: str = FIRST) -> str:
        """Have a client make a file with the name of this machine; empty: it did."""
        done = self._client("nfs-cp", "/etc/hostname", f"nfs://{where}/{path}?version=4")
        return "" if done.startswith("copied") else done

    def _client(self, *words: str) -> str:
        inside = ["ip", "netns", "exec", self.namespace, *words]
        done = subprocess.run(inside, text=True, capture_output=True, timeout=30, check=False)
        return done.stdout + done.stderr


@pytest.fixture
def site() -> Iterator[Site]:
    """Put up, and taken down."""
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
        driver = Driver(folder / "run", command=("ip", "netns", "exec", name, *COMMAND)).start()
        yield Site(namespace=name, disk=folder / "disk", driver=driver)
        driver.finish()
        driver = None
    finally:
        if driver is not None:
            driver.host.stop(15_000)
        subprocess.run(["ip", "netns", "delete", name], check=True)
        shutil.rmtree(folder)


def online(site: Site, resource: ResourceSpec) -> None:
    """Bring it online."""
    report = site.driver.online(resource)
    assert ResourceState.ONLINE is report.state, report


def offline(site: Site, resource: ResourceSpec) -> None:
    """Take it offline in order."""
    site.driver.send(TakeOffline(resource=resource.resource, epoch=1))
    assert "" == site.driver.wait_state(resource, ResourceState.OFFLINE, ResourceState.FAILED).detail


@needs_servers
def test_two_groups_on_one_node(site: Site) -> None:
    """Each has its own server at its own address; a second one there is refused."""
    online(site, site.share())
    online(site, site.share(SECOND))
    assert (FIRST, SECOND) == (site.read("data/file"), site.read("data/file", SECOND))

    twice = replace(site.share(), resource="twice", name="twice")  # type: ignore[arg-type]
    refused = site.driver.online(twice)
    assert ResourceState.FAILED is refused.state
    assert f"port 2049 is taken on this node ({FIRST})" in refused.detail and "FurtherShares" in refused.detail

    offline(site, site.share())
    assert SECOND == site.read("data/file", SECOND)


@needs_servers
def test_rights_and_further_shares_change_while_it_serves(site: Site) -> None:
    """A client that may only read is told so; afterwards it may write, and sees another folder."""
    share = site.share(Access=("10.77.0.0/24", "grant", "R"))
    online(site, share)
    assert FIRST == site.read("data/file")
    assert "ROFS" in site.write("data/new")

    private = {**share.private, "Access": ("10.77.0.0/24", "grant", "C"), "FurtherShares": (f"other={SECOND}",)}
    site.driver.send(OpenResource(spec=replace(share, private=private)))
    site.driver.wait(ResourceLogged, lambda each: "it took over without going offline" in each.text)
    wait_until(lambda: SECOND == site.read("other/file"), "the other folder is there")
    wait_until(lambda: "" == site.write("data/new"), "the client may write")


@needs_servers
def test_a_client_with_locks_has_its_grace_period(site: Site) -> None:
    """Who may have had a lock when the server was killed is waited for; when nobody had one, nobody waits."""
    share = site.share()
    online(site, share)
    assert "" == site.write("data/new")

    process = int((site.driver.folder / "own" / share.resource / "pid").read_text())
    os.kill(process, signal.SIGKILL)
    site.driver.wait_state(share, ResourceState.FAILED)
    online(site, share)
    # This client does not wait by itself, as that of the kernel does.
    assert "NFS4ERR_GRACE" in site.write("data/newer")
    wait_until(lambda: "" == site.write("data/newer"), "the grace period is over")


@needs_servers
def test_what_cannot_be_served_is_refused(site: Site) -> None:
    """With its cause."""
    failed = site.driver.online(site.share(Path="nowhere"))
    assert ResourceState.FAILED is failed.state
    assert f"there is no folder {site.disk}/nowhere" in failed.detail


WRONG = {
    "a name with a slash": ({"ShareName": "a/b"}, "'a/b'"),
    "a path that ends its quotes": ({"Path": '/srv"; Squash = None; #'}, "the path"),
    "two of one name": ({"FurtherShares": ("data=/a",)}, "two shares 'data'"),
    "a further one without a path": ({"FurtherShares": ("other",)}, "the path '' of 'other'"),
    "half an access list": ({"Access": ("10.0.0.1", "grant")}, "Access"),
    "a client that is none": ({"Access": ("10.0.0.1; }", "grant", "C")}, "Access"),
    "a right that there is not": ({"Access": ("10.0.0.1", "grant", "X")}, "grant,X"),
}


@pytest.mark.parametrize(("values", "said"), WRONG.values(), ids=WRONG.keys())
def test_wrong_properties_are_refused_when_typed(values: dict[str, PropertyValue], said: str) -> None:
    """One sentence says what."""
    given = complete_private(NFSShare.info, {"ShareName": "data", "Path": "/srv", **values})
    problems = ask_check(NFSShare, given)
    assert 1 == len(problems) and said in problems[0], problems
