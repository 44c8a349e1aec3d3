"""Container with the real podman and a private image store."""

import os
import re
import shlex
import shutil
import subprocess
import sys
import tarfile
from dataclasses import replace
from unittest.mock import Mock

import pytest

from clussvc.model.monitor_messages import OpenResource, ResourceLogged
from clussvc.monitor.logs.store import StoredLog, store_directory
from clussvc.plugin.types.type_info import complete_private
from clussvc.resources.types.container import selinux
from clussvc.resources.types.container.container import PODMAN, Container
from tests.adapters.resources.suspending import BUDGET_MS, Counter, needs_freezer, suspendable
from tests.adapters.resources.types.conftest import FIRST, needs, refusal
from tests.waiting import wait_until

real = needs(podman="podman", busybox="busybox-static", curl="curl")
WEB = """/busybox sh -c 'trap "echo in order >/data/end; exit" TERM; echo $WORD >>/data/index.html
/busybox env -i /busybox httpd -p $CLUSSVC_ADDRESS:80 -h /data; /busybox sleep 999 & wait'"""


@pytest.fixture(scope="module")
def image(machine, tmp_path_factory):
    packed = tmp_path_factory.mktemp("image") / "tiny.tar"
    with tarfile.open(packed, "w", dereference=True) as archive:
        archive.add(shutil.which("busybox"), "busybox")
    subprocess.run([*machine[0], "podman", "import", packed, "tiny"], check=True, capture_output=True)
    return "localhost/tiny"


def left(site):
    mounted = [line for line in site.run("findmnt", "-lno", "TARGET").split() if line.endswith(("merged", "data/shm"))]
    return mounted + site.run("ss", "-Hltn").splitlines()


@real
def test_a_container_serves_and_leaves_nothing_after_a_kill_or_stop(site, image):
    values = {"Image": image, "CommandLine": WEB, "Volumes": (".:/data",), "Environment": ("WORD=a b",), "Port": 80}
    web = site.online(site.resource("Container", **values))
    assert len(left(site)) > 1
    site.kill(web)
    assert left(site) == []

    site.online(web)
    assert site.curl(f"http://{FIRST}/") == "a b\na b"
    site.offline(web)
    assert (site.disk / "end").read_text() == "in order\n"
    assert (left(site), site.run("podman", "ps", "--all", "--quiet")) == ([], "")


@real
def test_failures_report_their_cause(site, image):
    assert "there is no image nowhere" in site.fails(site.resource("Container", Image="nowhere", CommandLine="x"))
    ends = site.resource("Container", Image=image, CommandLine="/busybox sh -c 'echo no licence; exit 4'", Port=80)
    assert "exit status 4. Output: no licence" in site.fails(ends)
    log = StoredLog(store_directory(site.driver.directory.parent), ends.resource)
    wait_until(lambda: "no licence" in (entry.text for entry in log.backwards()), "the output is in the log")

    values = {"CommandLine": WEB, "Volumes": (".:/data",), "HealthCommand": "/busybox cat /data/index.html"}
    ill = site.online(site.resource("Container", Image=image, is_alive_interval_ms=500, **values))
    (site.disk / "index.html").unlink()
    assert "HealthCommand exited with status 1: cat: can't open" in site.failure(ill)
    site.kill(ill)
    assert left(site) == []


@real
def test_a_container_has_its_user_secrets_files_checks_and_signals(site, image):
    script = (
        "trap '/busybox cat /etc/a /etc/key >/data/seen' HUP;"
        " trap 'echo $WORD $(/busybox id -u) $(ulimit -n) >/data/end; exit' USR1;"
        " echo edited >>/data/conf/keys; echo >/data/up; while :; do /busybox sleep 999 & wait; done"
    )
    values = {
        "CommandLine": shlex.join(["/busybox", "sh", "-c", script]),
        "Volumes": ("own:/data",),
        "User": "999",
        "SecretEnvironment": ("WORD=a b",),
        "ConfigFiles": ("/etc/a\none",),
        "SecretConfigFiles": ("/etc/key\n key", "/data/conf/keys create-only=yes\ndeclared "),
        "ReadinessCheck": "/busybox cat /data/up /etc/key",
        "StopSignal": "USR1",
        "ReloadSignal": "HUP",
        "OpenFilesLimit": 99,
    }
    app, seen = site.online(site.resource("Container", Image=image, **values)), site.disk / "own/seen"

    changed = {**app.private, "ConfigFiles": ("/etc/a\ntwo",), "ReloadRequest": 1}
    site.driver.send(OpenResource(spec=replace(app, private=changed)))
    wait_until(lambda: seen.exists() and "two key" == seen.read_text(), "it has reloaded")
    site.offline(app)

    assert "declared edited\n" == (site.disk / "own/conf/keys").read_text()
    assert "a b 999 99\n" == (site.disk / "own/end").read_text()
    assert not list(site.driver.directory.glob("own/*/*"))


@real
def test_a_user_binds_a_low_port_only_if_allowed(site, image):
    line = "/busybox sh -c '/busybox httpd -f -p $CLUSSVC_ADDRESS:80 -h /'"
    values = {"Image": image, "CommandLine": line, "User": "999", "Port": 80}
    assert "Permission denied" in site.fails(site.resource("Container", **values))
    site.offline(site.online(site.resource("Container", PrivilegedPorts=1, **values)))


def test_invalid_properties_are_refused():
    assert "leave --restart to the cluster" in refusal("Container", Image="a", Options="--restart=always")
    assert "DIRECTORY:/TARGET" in refusal("Container", Image="a", Volumes=("data",))
    assert "NAME=VALUE" in refusal("Container", Image="a", Environment=("A",))


@pytest.fixture(scope="module")
def database(machine, tmp_path_factory):
    """Provide an image with two volumes, and a directory that belongs to the user of its server."""
    packed = tmp_path_factory.mktemp("image") / "database.tar"
    with tarfile.open(packed, "w", dereference=True) as archive:
        archive.add(shutil.which("busybox"), "busybox")
        directory = tarfile.TarInfo("state")
        directory.type, directory.uid, directory.mode = tarfile.DIRTYPE, 999, 0o700
        archive.addfile(directory)
    volumes = ("--change=VOLUME /var/lib/db", "--change=VOLUME /data/sub")
    subprocess.run([*machine[0], "podman", "import", *volumes, packed, "database"], check=True, capture_output=True)
    return "localhost/database"


def warnings(site):
    return " ".join(each.text for each in site.driver.reports if isinstance(each, ResourceLogged))


def ask(site, expression, **values):
    """Evaluate an expression about the type inside the namespace that has podman's store."""
    code = (
        "from clussvc.resources.types.container.container import Container;"
        "from clussvc.model.resources.probes import ResourceProbe;"
        "from clussvc.service.resource_types.probing import run_probes;"
        "from clussvc.plugin.types.config_check import ConfigCheck, run_check;"
        f"values = {complete_private(Container.info, values)!r}; print({expression})"
    )
    return site.run(sys.executable, "-c", code)


@real
def test_the_volumes_of_the_image_are_kept_on_the_disk(site, database):
    files = "/var/lib/db/rows /data/sub/rows /state/rows"
    line = f"/busybox sh -c 'echo row | /busybox tee -a {files}; /busybox httpd -f -p $CLUSSVC_ADDRESS:80'"
    values = {"CommandLine": line, "Volumes": ("new/data:/data", "state:/state"), "Port": 80, "StopTimeout": 0}
    # A limit that an earlier release has stored does not keep the container from starting.
    db = site.online(
        site.resource(
            "Container", Image=database, Options="--pids-limit=99 --user=999 --cap-add=NET_BIND_SERVICE", **values
        )
    )
    site.offline(db)
    site.offline(site.online(db))

    (kept,) = site.disk.glob(".clussvc-volumes/*/*/rows")
    found = [each.read_text() for each in (kept, site.disk / "new/data/sub/rows", site.disk / "state/rows")]
    assert found == ["row\nrow\n"] * 3
    assert (site.disk / "state").stat().st_uid == 999
    assert f"does not cover the volume /var/lib/db of the image, so its data is kept in {kept.parent}" in warnings(site)
    assert "--pids-limit=99 has no effect" in warnings(site)
    assert (left(site), site.run("podman", "volume", "ls", "--quiet")) == ([], "")


def test_only_directories_that_the_cluster_creates_are_relabelled(tmp_path, monkeypatch):
    """SELinux is faked, and podman's commands are only recorded."""
    (tmp_path / "enforce").write_text("1")
    monkeypatch.setattr(selinux, "ENFORCE", tmp_path / "enforce")
    monkeypatch.setattr(os, "getxattr", lambda path, _: path.stat() and b"system_u:object_r:httpd_sys_content_t:s0\0")
    for name in ("old", "asked", "image"):
        (tmp_path / name).mkdir()
    resource = Mock(id="C", run_folder=tmp_path / "run")
    resource.properties = {"Image": "tiny", "Volumes": ("old:/old", "new:/new", "asked:/asked:Z", "own:/own:Z")}
    resource.providers = lambda name: [Mock(MountPoint=tmp_path)] if name == "Physical Disk" else []
    resource.run = Mock(
        side_effect=lambda argv, **_: Mock(status=0, output="null" if "inspect" in argv else str(tmp_path / "image"))
    )

    Container(resource).start()

    (create,) = (each.args[0] for each in resource.run.call_args_list if "create" in each.args[0])
    volumes = [each.partition(":")[2] for each in create if each.startswith("--volume=")]
    assert ["/old", "/new:U,z", "/asked:Z", "/own:Z,U"] == volumes
    ((_, warning),) = (each.args for each in resource.raise_warning.call_args_list)
    assert warning.startswith(f"{tmp_path}/old has the SELinux label system_u:object_r:httpd_sys_content_t:s0, so")
    assert not selinux.label_problem(tmp_path / "old", "", "--security-opt label=disable")


@real
def test_a_volume_without_a_disk_is_reported_and_not_deleted(site, database):
    line = "/busybox sh -c 'echo row >/var/lib/db/rows; /busybox httpd -f -p $CLUSSVC_ADDRESS:80'"
    db = site.resource("Container", Image=database, CommandLine=line, Port=80, StopTimeout=0)
    site.offline(site.online(replace(db, providers=db.providers[1:])))

    kept = re.search(r"volume /var/lib/db stays on this node, in (\S+)\.", warnings(site))[1]
    assert site.run("cat", f"{kept}/rows") == "row"
    site.run("podman", "volume", "prune", "--force")
    check = "run_check(Container, ConfigCheck(type='Container', name='db', values=values))"
    found = ask(site, check, Image=database, Options="--tmpfs=/data/sub")
    assert ("declares the volume /var/lib/db" in found, "/data/sub" in found) == (True, False)


@real
def test_the_image_is_identified_and_a_foreign_container_is_found(site, image, database):
    ids = ask(site, f"*(Container.fingerprint({{'Image': each}}) for each in {(image, database)})", Image="a").split()
    assert len(set(ids)) == 2
    probe = "run_probes([ResourceProbe(resource='r', name='r', group_name='g', type='Container', values=values)], 'N')"
    options = ("--cgroups=disabled", "--network=host", "--ulimit=nofile=1024", "--ulimit=nproc=1024", "--name=old")
    site.run(*PODMAN, "run", "--detach", *options, f"--volume={site.disk}:/data", image, "/busybox", "sleep", "99")
    try:
        found = ask(site, probe, Image=image, Volumes=(f"{site.disk}:/data",))
        assert f"the container old runs the same image on {site.disk}', evidence=<Evidence.CERTAIN" in found
        assert "Evidence.SIMILAR" in ask(site, probe, Image=image)
    finally:
        site.run(*PODMAN, "rm", "--force", "--time=0", "old")


@real
@needs_freezer
def test_a_container_is_suspended_and_resumed_or_killed_while_frozen(site, image):
    line = "/busybox sh -c 'while :; do echo >>/data/count; /busybox usleep 10000; done'"
    counter = Counter(site.disk, output=site.disk / "count")
    box = site.online(suspendable(site.resource("Container", Image=image, CommandLine=line, Volumes=(".:/data",))))
    counter.wait_counting()
    assert site.driver.suspend(box, budget_ms=BUDGET_MS).not_suspended == {}
    assert site.driver.resume(box, epoch=1).detail == "resumed"
    counter.wait_counting()

    assert site.driver.suspend(box).suspended == (box.resource,)
    value = counter.value
    site.driver.renew_lease()
    site.kill(box)
    assert (value, []) == (counter.value, left(site))
