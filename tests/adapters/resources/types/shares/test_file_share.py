"""File Server and File Share with the real Samba, in a network namespace that has the addresses of two groups."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from clussvc.model.monitor_messages import (
    BringOnline,
    OpenResource,
    PropertyValue,
    ProviderSpec,
    ResourceLogged,
    ResourceReported,
    ResourceSpec,
    TakeOffline,
    TerminateResource,
)
from clussvc.model.states import ResourceState
from clussvc.plugin.sdk.validation import call_check, call_ready
from clussvc.plugin.types.type_info import complete_private
from clussvc.resources.types.shares.file_share import FileShare
from clussvc.resources.types.shares.smb_server import SmbServer
from tests.adapters.resources.conftest import COMMAND, Driver, alive, marked, spec, wait_until
from tests.adapters.resources.suspending import BUDGET_MS, needs_freezer, suspendable
from tests.adapters.resources.types.conftest import rejected

pytestmark = [
    pytest.mark.namespaces,
    pytest.mark.skipif(os.geteuid() != 0 or shutil.which("ip") is None, reason="needs root and the ip command"),
    pytest.mark.skipif(shutil.which("smbd") is None, reason="needs the package samba"),
    pytest.mark.skipif(shutil.which("smbclient") is None, reason="needs the package smbclient"),
]

FIRST, SECOND = "10.77.0.51", "10.77.0.52"


def address(value: str = FIRST) -> ProviderSpec:
    """Return an IP Address dependency."""
    return ProviderSpec(name=f"IP {value}", type="IP Address", private={"Address": value})


SERVER = ProviderSpec(name="FS", type="File Server", private={})


@dataclass
class Site:
    """A monitor in a namespace with addresses, and a disk with a world-writable directory."""

    namespace: str
    disk: Path
    driver: Driver

    def server(self, where: str = FIRST) -> ResourceSpec:
        """Return a File Server at an address."""
        made = spec(f"fs-{where}", "File Server", StateFolder=str(self.disk / f".samba-{where}"))
        return replace(made, providers=(address(where),))

    def share(self, name: str, where: str = FIRST, *, alone: bool = False, **values: PropertyValue) -> ResourceSpec:
        """Return a File Share on the disk, which depends on a File Server unless it is ``alone``."""
        made = spec(name, "File Share", **{"ShareName": name, "Path": "data", **values})  # type: ignore[arg-type]
        disk = ProviderSpec(name="D", type="Physical Disk", private={"MountPoint": str(self.disk)})
        return replace(made, providers=(*(() if alone else (SERVER,)), disk, address(where)))

    def add_user(self, name: str, where: str = FIRST) -> None:
        """Give a system account a Samba password that equals its name."""
        settings = self.disk / f".samba-{where}" / "smb.conf"
        words = ["smbpasswd", "-c", str(settings), "-s", "-a", name]
        subprocess.run(words, input=f"{name}\n{name}\n", text=True, check=True, capture_output=True, timeout=20)

    def client(self, share: str, command: str, where: str = FIRST, user: str = "games") -> str:
        """Return the output of smbclient."""
        words = ["smbclient", f"//{where}/{share}", "-U", f"{user}%{user}", "-c", command]
        done = subprocess.run(self._inside(*words), text=True, capture_output=True, timeout=20, check=False)
        return done.stdout + done.stderr

    def listed(self, where: str = FIRST, user: str = "games") -> dict[str, str]:
        """Return the shares that the server lists, with their remarks."""
        words = ["smbclient", "-g", "-L", f"//{where}", "-U", f"{user}%{user}"]
        done = subprocess.run(self._inside(*words), text=True, capture_output=True, timeout=20, check=True)
        rows = (line.split("|", 2) for line in done.stdout.splitlines() if line.startswith("Disk|"))
        return {name: remark for _, name, remark in rows}

    def _inside(self, *words: str) -> list[str]:
        return ["ip", "netns", "exec", self.namespace, *words]


@pytest.fixture
def site() -> Iterator[Site]:
    """Provide a site outside tmp_path, which clients that run as other users cannot enter."""
    name = f"clu-smb-{os.getpid()}"
    folder = Path(tempfile.mkdtemp(prefix="smb-"))
    subprocess.run(["ip", "netns", "add", name], check=True)
    driver = None
    try:
        folder.chmod(0o755)
        (folder / "disk" / "data").mkdir(parents=True)
        (folder / "disk" / "data").chmod(0o777)
        subprocess.run(["ip", "-n", name, "link", "set", "lo", "up"], check=True)
        for each in (FIRST, SECOND):
            subprocess.run(["ip", "-n", name, "address", "add", f"{each}/32", "dev", "lo"], check=True)
        driver = Driver(folder / "run" / "m", command=("nsenter", f"--net=/run/netns/{name}", *COMMAND)).start()
        yield Site(namespace=name, disk=folder / "disk", driver=driver)
        driver.stop()
        # A health check that was interrupted while it published shares withdraws them with one last smbcontrol.
        wait_until(lambda: not marked(driver.directory), "no process is left")
        driver.finish()
        driver = None
    finally:
        if driver is not None:
            driver.host.stop(15_000)
        subprocess.run(["ip", "netns", "delete", name], check=True)
        shutil.rmtree(folder)


def online(site: Site, *resources: ResourceSpec) -> None:
    """Bring the resources online in this order."""
    for each in resources:
        report = site.driver.online(each)
        assert ResourceState.ONLINE is report.state, report


def offline(site: Site, resource: ResourceSpec) -> None:
    """Take the resource offline cleanly."""
    site.driver.send(TakeOffline(resource=resource.resource, epoch=1))
    assert "" == site.driver.wait_state(resource, ResourceState.OFFLINE, ResourceState.FAILED).detail


def test_shares_are_added_and_removed_without_disturbing_others(site: Site) -> None:
    """A file stays open in one share while another share is added, changed and removed. Nothing is left afterwards."""
    server, docs = site.server(), site.share("docs")
    online(site, server, docs)
    site.add_user("games")
    (site.disk / "data" / "big").write_bytes(bytes(1 << 20))
    words = ["smbclient", f"//{FIRST}/docs", "-U", "games%games"]
    with subprocess.Popen(
        site._inside(*words), text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
    ) as client:
        assert client.stdin is not None and client.stdout is not None
        client.stdin.write("posix\nopen big\n")
        client.stdin.flush()
        wait_until(lambda: site.listed(), "the server answers")

        more = site.share("more", Remark="first")
        online(site, more)
        assert {"docs": "", "more": "first"} == site.listed()
        changed = replace(more, private={**more.private, "Remark": "second"})
        site.driver.send(OpenResource(spec=changed))
        site.driver.wait(ResourceLogged, lambda each: "reloaded without going offline: Remark" in each.text)
        assert "second" == site.listed()["more"]
        offline(site, more)
        assert "BAD_NETWORK_NAME" in site.client("more", "ls")

        said, _ = client.communicate("ls big\nquit\n", timeout=20)
        assert "big" in said and "1048576" in said and "NT_STATUS" not in said.replace("NT_STATUS_INVALID_LEVEL", "")

    offline(site, docs)
    offline(site, server)
    assert [] == [path.name for path in site.driver.directory.parent.iterdir() if path.name.startswith("smb-")]
    assert not list((site.driver.directory / "state").iterdir())


def test_shares_with_different_state_folders_cannot_share_a_server(site: Site) -> None:
    docs = site.share("docs", alone=True)
    online(site, docs, site.share("other", SECOND, alone=True, StateFolder="second"))
    refused = site.driver.online(site.share("more", alone=True, StateFolder="third"))
    assert ResourceState.FAILED is refused.state
    assert "was not true within" not in refused.detail
    assert f"runs the server at {FIRST}: it has StateFolder {site.disk}/.samba and" in refused.detail

    subprocess.run(
        ["smbpasswd", "-c", str(site.disk / ".samba" / "smb.conf"), "-s", "-a", "games"],
        input="games\ngames\n",
        text=True,
        check=True,
        capture_output=True,
    )
    assert "blocks available" in site.client("docs", "ls")
    offline(site, docs)
    online(site, docs)
    assert "blocks available" in site.client("docs", "ls"), "the password has followed"


def wait_for_all(site: Site, resources: list[ResourceSpec], state: ResourceState) -> None:
    """Wait until the latest report of each resource has this state."""

    def latest() -> dict[str, ResourceState]:
        return {each.resource: each.state for each in site.driver.reports if isinstance(each, ResourceReported)}

    while any(latest().get(each.resource) is not state for each in resources):
        site.driver.wait(ResourceReported, lambda _: True)


def implicit_shares(site: Site, count: int) -> list[ResourceSpec]:
    """Return shares that depend only on the disk and the address."""
    return [site.share(f"s{number}", alone=True, StateFolder=f".samba-{FIRST}") for number in range(count)]


def main_process(site: Site) -> int:
    return int((site.driver.directory.parent / f"smb-{FIRST}" / "smbd.pid").read_text())


def test_an_implicit_server_and_its_sessions_last_until_the_last_share_stops(site: Site) -> None:
    first, kept, last = implicit_shares(site, 3)
    online(site, first, kept, last)
    site.add_user("games")
    main, words = main_process(site), ["smbclient", f"//{FIRST}/s1", "-U", "games%games"]
    with subprocess.Popen(site._inside(*words), text=True, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as client:
        print("mkdir before", file=client.stdin, flush=True)
        wait_until((site.disk / "data" / "before").exists, "the client is connected")
        offline(site, first)
        site.driver.send(TerminateResource(resource=last.resource, epoch=1))
        site.driver.wait_state(last, ResourceState.OFFLINE)
        online(site, first)
        offline(site, first)
        client.communicate("mkdir after\n", timeout=60)

    assert (site.disk / "data" / "after").exists()
    assert (["s1"], main) == (list(site.listed()), main_process(site))
    offline(site, kept)
    assert not alive(main)


@needs_freezer
def test_a_server_that_was_handed_over_is_suspended_and_watched(site: Site) -> None:
    first, *others = map(suspendable, implicit_shares(site, 3))
    online(site, first, *others)
    offline(site, first)
    assert 2 == len(site.driver.suspend(*others, budget_ms=BUDGET_MS).suspended)
    assert "/r-s2\n" in Path(f"/proc/{main_process(site)}/cgroup").read_text()
    assert [ResourceState.ONLINE] * 2 == [site.driver.resume(each).state for each in others]

    os.kill(main_process(site), signal.SIGKILL)
    wait_for_all(site, others[1:], ResourceState.FAILED)
    site.driver.send(TerminateResource(resource=others[1].resource, epoch=2))
    wait_for_all(site, others[:1], ResourceState.FAILED)


@pytest.mark.suite("cluster")
def test_shares_that_start_together_are_all_served_by_one_server(site: Site) -> None:
    shares = implicit_shares(site, 24)
    online(site, site.server(SECOND))
    assert "depend on one File Server" in site.driver.online(site.share("stray", SECOND, alone=True)).detail
    for share in shares:
        site.driver.send(OpenResource(spec=share))
        site.driver.send(BringOnline(resource=share.resource, epoch=1))
    wait_for_all(site, shares, ResourceState.ONLINE)
    site.add_user("games")

    assert {share.private["ShareName"] for share in shares} == set(site.listed())


def test_a_share_is_served_at_an_ipv6_address(site: Site) -> None:
    where = "fd77::51"
    subprocess.run(["ip", "-n", site.namespace, "address", "add", f"{where}/64", "dev", "lo", "nodad"], check=True)
    share = site.share("docs", where, alone=True, StateFolder=f".samba-{where}")
    below = ProviderSpec(name="IP", type="IPv6 Address", private={"Address": where}, stands_for="IP Address")
    online(site, replace(share, providers=(share.providers[0], below)))
    site.add_user("games", where)
    assert "blocks available" in site.client("docs", "ls", where)


def test_the_bare_name_of_a_group_gets_a_hint() -> None:
    values = complete_private(FileShare.info, {"Security": ("users", "grant", "C", "no-such", "grant", "C")})
    group, unknown = (problem for problem in FileShare.ready(values) if "there is no user" in problem)

    assert ("write @users" in group, "@" in unknown) == (True, False)


def test_a_built_in_group_of_windows_gets_a_hint() -> None:
    values = complete_private(FileShare.info, {"Security": ("Administrators", "grant", "F")})

    assert any("@GROUP" in problem for problem in FileShare.ready(values))


def test_access_lists_and_hidden_shares(site: Site) -> None:
    access = ("games", "grant", "R", "@daemon", "grant", "C", "nobody", "deny", "F")
    online(site, site.server(), site.share("docs", Security=access), site.share("secret$"))
    for user in ("games", "daemon", "nobody", "mail"):
        site.add_user(user)

    assert "blocks available" in site.client("docs", "ls")
    assert "NT_STATUS_ACCESS_DENIED" in site.client("docs", "mkdir a")
    assert "" == site.client("docs", "mkdir b", user="daemon")
    assert "NT_STATUS_ACCESS_DENIED" in site.client("docs", "ls", user="nobody")
    assert "NT_STATUS_ACCESS_DENIED" in site.client("docs", "ls", user="mail")
    assert "" == site.client("secret$", "mkdir c", user="mail")
    assert ["docs"] == list(site.listed())


def test_subdirectory_shares_are_added_and_removed_automatically(site: Site) -> None:
    for name in ("anna", "lost+found", ".hidden", "50%"):
        (site.disk / "data" / name).mkdir()
    online(site, site.server(), site.share("homes-of-all", ShareSubDirs=1, HideSubDirShares=1, WriteThrough=0))
    site.add_user("games")
    told = [each.text for each in site.driver.reports if isinstance(each, ResourceLogged)]
    assert ["the directory '50%' is not shared: the name of a share cannot have '%' in it"] == told

    assert "blocks available" in site.client("anna$", "ls")
    assert "BAD_NETWORK_NAME" in site.client("otto$", "ls")
    (site.disk / "data" / "otto").mkdir()
    wait_until(lambda: "blocks available" in site.client("otto$", "ls"), "the new folder is shared")
    (site.disk / "data" / "anna").rmdir()
    wait_until(lambda: "BAD_NETWORK_NAME" in site.client("anna$", "ls"), "the removed one is not")


@pytest.mark.parametrize("homes_first", [False, True])
def test_no_subdirectory_name_harms_the_server(site: Site, homes_first: bool) -> None:
    """A configured share keeps its name in either order, and neither a link nor a name for [global] becomes a share."""
    for name in ("Data", "anna", "globals", "Glo bal"):
        (site.disk / "homes" / name).mkdir(parents=True)
    (site.disk / "homes" / "link").symlink_to(site.disk)
    (site.disk / "data" / "real").touch()
    homes, data = site.share("all", Path="homes", ShareSubDirs=1, Remark="two  blanks"), site.share("data")
    online(site, site.server(), *((homes, data) if homes_first else (data, homes)))
    site.add_user("games")
    (site.disk / "homes" / "otto").mkdir()
    wait_until(lambda: "otto" in site.listed(), "the new folder is shared")

    listed = {name: remark.replace("\N{WORD JOINER}", "") for name, remark in site.listed().items()}
    assert {"data": "", **dict.fromkeys(("all", "anna", "otto"), "two  blanks")} == listed
    assert "real" in site.client("data", "ls")
    assert "globals" not in (site.disk / f".samba-{FIRST}" / "smb.conf").read_text()
    if not any("'Data' is not shared: another share" in getattr(each, "text", "") for each in site.driver.reports):
        site.driver.wait(ResourceLogged, lambda each: "'Data' is not shared: another share" in each.text)

    running = {"disk": site.disk, "online": True, "Path": "data"}
    server = replace(SERVER, private={"StateFolder": f".samba-{FIRST}"})
    assert "already has a share 'ALL'" in rejected("File Share", upon=(server,), ShareName="ALL", **running)
    assert "" == rejected("File Share", upon=(server,), ShareName="anna", **running)


def test_a_new_subdirectory_never_takes_the_name_of_an_existing_share(site: Site) -> None:
    """The name is kept while the server runs, and after a restart with the shares starting in another order."""
    for path in ("homes/anna/real", "projects"):
        (site.disk / path).mkdir(parents=True)
    (site.disk / "data" / "real").touch()
    homes, projects = (site.share(f"all-{name}", Path=name, ShareSubDirs=1) for name in ("homes", "projects"))
    server, data = site.server(), site.share("data")
    online(site, server, homes, projects, data)
    site.add_user("games")
    for path in ("homes/Anna", "projects/anna", "projects/Data", "homes/last", "projects/zlast"):
        (site.disk / path).mkdir()
    wait_until(lambda: {"last", "zlast"} <= set(site.listed()), "the new folders were seen")
    assert "real" in site.client("anna", "ls")

    for each in (data, projects, homes, server):
        offline(site, each)
    online(site, server, projects)
    assert {"all-projects", "zlast"} == set(site.listed())
    online(site, homes, data)
    assert "real" in site.client("anna", "ls")
    assert "real" in site.client("data", "ls")

    offline(site, data)
    (site.disk / "data").rename(site.disk / "old")
    wait_until(lambda: "Data" in site.listed(), "the name is free when the folder that had it is gone")


def test_every_subdirectory_that_is_not_shared_is_reported(site: Site) -> None:
    names = [f"{number}%" for number in range(70)]
    for name in (*names, "a  b"):
        (site.disk / "data" / name).mkdir()
    online(site, site.server(), site.share("all", ShareSubDirs=1))

    def logged() -> list[str]:
        return [each.text for each in site.driver.reports if isinstance(each, ResourceLogged)]

    if not any("more directories" in each for each in logged()):
        site.driver.wait(ResourceLogged, lambda each: "more directories" in each.text)
    problems = {problem for text in logged() for problem in text.split("; ")}
    assert {
        f"the directory '{name}' is not shared: the name of a share cannot have '%' in it" for name in names
    } < problems
    assert any(r"'a\x20\x20b' is not shared" in each for each in problems)


def test_renaming_the_directory_of_a_share_does_not_fail_it(site: Site) -> None:
    """No other node would have the directory either. The share works again as soon as the directory is back."""
    (site.disk / "data" / "plans").mkdir()
    plans = site.share("plans", Path="data/plans", ShareSubDirs=1)
    server = replace(SERVER, private={"StateFolder": f".samba-{FIRST}"})
    plans = replace(plans, providers=(server, *plans.providers[1:]))
    online(site, site.server(), site.share("data"), plans)
    site.add_user("games")
    assert "" == site.client("data", "rename plans old")
    site.driver.wait(ResourceLogged, lambda each: "is gone; restore it" in each.text)
    offline(site, plans)
    online(site, plans)
    assert "" == site.client("data", "rename old plans")
    assert "blocks available" in site.client("plans", "ls")


def test_a_dfs_root_leads_to_another_server(site: Site) -> None:
    """With two servers on one node, the client opens the root and reads a file on the other server."""
    (site.disk / "data" / "there").write_text("x")
    (site.disk / "root").mkdir()
    (site.disk / "root" / "link").symlink_to(rf"msdfs:{SECOND}\target")
    online(site, site.server(), site.share("dfs", Path="root", IsDfsRoot=1))
    online(site, site.server(SECOND), site.share("target", SECOND))
    site.add_user("games")
    site.add_user("games", SECOND)

    assert "there" in site.client("dfs", "cd link; ls")


def test_special_characters_in_a_remark_are_shown_literally(site: Site) -> None:
    remark = '%u of 100% "x" ; # é %%U \\'
    online(site, site.server(), site.share("docs", Remark=remark), site.share("next"))
    site.add_user("games")

    listed = site.listed()
    assert {"docs", "next"} == set(listed)
    assert remark == listed["docs"].replace("\N{WORD JOINER}", "").replace("\\\\", "\\")


def test_a_share_that_cannot_be_served_fails_with_the_cause(site: Site) -> None:
    online(site, site.server(), site.share("docs"))
    for resource, why in (
        (site.share("lost", Path="nowhere"), f"there is no directory {site.disk}/nowhere"),
        (replace(site.share("twice"), private={"ShareName": "DOCS", "Path": "data"}), "already has the name 'DOCS'"),
        (site.share("who", Security=("no-such-user", "grant", "F")), "there is no user no-such-user"),
        (site.share("elsewhere", SECOND), "its File Server does not run on this node"),
        (replace(site.share("bare", alone=True), providers=()), "depends on no Physical Disk"),
        (replace(site.share("mute", Path=str(site.disk)), providers=()), "depends on no resource of type IP Address"),
    ):
        failed = site.driver.online(resource)
        assert ResourceState.FAILED is failed.state
        assert why in failed.detail
    site.add_user("games")
    assert ["docs"] == list(site.listed())


def test_the_next_monitor_stops_the_server_of_a_killed_one(site: Site) -> None:
    server, docs = site.server(), site.share("docs")
    online(site, server, docs)
    main = int((site.driver.directory.parent / f"smb-{FIRST}" / "smbd.pid").read_text())
    monitor = site.driver.host.pid
    assert monitor is not None
    os.kill(monitor, signal.SIGKILL)
    wait_until(lambda: site.driver.host.pid != monitor, "the monitor is gone")
    site.driver.start()

    assert not alive(main)
    assert not (site.driver.directory.parent / f"smb-{FIRST}").exists()
    online(site, server, docs)


def test_a_hung_server_fails(site: Site) -> None:
    server = replace(site.server(), is_alive_interval_ms=500)
    online(site, server)
    main = int((site.driver.directory.parent / f"smb-{FIRST}" / "smbd.pid").read_text())
    os.kill(main, signal.SIGSTOP)
    site.driver.wait_state(server, ResourceState.FAILED)


@pytest.mark.skipif(
    not os.path.exists("/dev/loop-control") or shutil.which("mkfs.ext4") is None,
    reason="needs loop devices and the package e2fsprogs",
)
def test_a_share_is_served_after_each_mount_of_its_disk(site: Site) -> None:
    """Accounts persist, and nothing keeps the disk busy. The time until the first read is printed (``-s``)."""
    image, point = site.disk / "image", site.disk / "mounted"
    with image.open("wb") as file:
        file.truncate(64 << 20)
    subprocess.run(["mkfs.ext4", "-q", "-F", str(image)], check=True)
    disk = spec("disk", "Physical Disk", Disk=str(image), MountPoint=str(point))
    below = ProviderSpec(name="disk", type="Physical Disk", private={"MountPoint": str(point)})
    name = ProviderSpec(name="name", type="Network Name", private={"Name": "a-name-that-is-too-long-for-netbios"})
    server = replace(spec("fs", "File Server"), providers=(below, address(), name))
    share = replace(spec("docs", "File Share", ShareName="docs", Path="."), providers=(SERVER, below, address()))
    for number in range(3):
        online(site, disk)
        mounted_s = time.monotonic()
        online(site, server, share)
        if number == 0:
            words = ["nsenter", "-t", str(site.driver.host.pid), "-m", "smbpasswd", "-c", f"{point}/.samba/smb.conf"]
            subprocess.run([*words, "-s", "-a", "games"], input="games\ngames\n", text=True, check=True)
        assert "blocks available" in site.client("docs", "ls")
        if number:
            print(f"\na client had read it {time.monotonic() - mounted_s:.2f} s after the disk was mounted")
        for each in (share, server, disk):
            offline(site, each)
        assert not os.path.ismount(point)


WRONG = {
    "a name with a line break": {"ShareName": "a]\n[b"},
    "a name that Samba uses": {"ShareName": "Homes"},
    "a name of blanks": {"ShareName": " "},
    "a name that is too long": {"ShareName": "x" * 81},
    "a percent sign in the path": {"Path": "/srv/%u"},
    "two blanks in the path": {"Path": "/srv/a  b"},
    "a name for the global section": {"ShareName": "Globals"},
    "a line break in the path": {"Path": "/srv/a\nguest ok = yes"},
    "a line break in the remark": {"Remark": "a\nguest ok = yes"},
    "half an access list": {"Security": ("games", "grant")},
    "a user that is none": {"Security": ('a", "root', "grant", "F")},
    "nobody": {"Security": ("games", "deny", "F")},
    "subfolders of a DFS root": {"ShareSubDirs": 1, "IsDfsRoot": 1},
    "a caching that there is not": {"CSCCache": 5},
}


@pytest.mark.parametrize("values", WRONG.values(), ids=WRONG.keys())
def test_invalid_properties_are_refused(values: dict[str, PropertyValue]) -> None:
    problems = call_check(FileShare, complete_private(FileShare.info, {"ShareName": "docs", "Path": "/srv", **values}))
    assert 1 == len(problems) and next(iter(values)) in problems[0], problems


def test_ready_reports_unknown_users_of_the_access_list() -> None:
    values = {"ShareName": "docs", "Path": "/srv", "Security": ("no-such-user", "grant", "R")}
    assert any("no-such-user" in problem for problem in call_ready(FileShare, values).problems)


def test_concurrent_cleanups_remove_the_server_directory(tmp_path: Path) -> None:
    """All shares of a dead monitor clean up at once, and none of them keeps the next server from starting."""
    folder = tmp_path / "smb-192.0.2.10"
    with ThreadPoolExecutor(4) as pool:
        for _ in range(300):
            (folder / "shares").mkdir(parents=True)
            list(pool.map(SmbServer.remove, [SmbServer(folder) for _ in range(4)]))
            assert not folder.exists()
    wait_until(lambda: not os.listdir(tmp_path), "what was put aside is removed")


@needs_freezer
def test_a_session_survives_a_suspension_and_a_discard_leaves_the_disk_alone(site: Site) -> None:
    both = server, docs = suspendable(site.server()), suspendable(site.share("docs"))
    online(site, *both)
    site.add_user("games")
    words = ["smbclient", f"//{FIRST}/docs", "-U", "games%games", "--timeout", "120"]
    with subprocess.Popen(site._inside(*words), text=True, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as client:

        def make_directory(name: str) -> Path:
            client.stdin.write(f"mkdir {name}\n")
            client.stdin.flush()
            return site.disk / "data" / name

        def files() -> dict[Path, int]:
            return {each: each.lstat().st_mtime_ns for each in site.disk.rglob("*")}

        try:
            wait_until(make_directory("before").exists, "the client is connected")
            assert 2 == len(site.driver.suspend(*both, budget_ms=BUDGET_MS).suspended)
            during = make_directory("during")
            assert [ResourceState.ONLINE] * 2 == [site.driver.resume(each).state for each in both]
            wait_until(during.exists, "the session continues")

            assert 2 == len(site.driver.suspend(*both, budget_ms=BUDGET_MS).suspended)
            before = files()
            make_directory("never")
            for each in (docs, server):
                site.driver.send(TerminateResource(resource=each.resource, epoch=2))
                site.driver.wait_state(each, ResourceState.OFFLINE)
            assert before == files()
        finally:
            client.kill()
