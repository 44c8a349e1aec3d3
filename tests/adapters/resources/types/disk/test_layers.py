"""Physical Disk with SCSI reservations, LVM and LUKS, which need a kernel with device mapper and a SCSI target.

``script/test-kernels`` runs these tests. Two monitors act as two nodes, each with its own path to the disk.
"""

from __future__ import annotations

import ctypes
import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import TakeOffline
from clussvc.model.states import ResourceState
from clussvc.resources.types.disk.physical_disk import PhysicalDisk
from clussvc.system.storage import volumes
from clussvc.system.storage.reserved_disks import reports_reservations
from tests.adapters.consensus.devices import kernel_target
from tests.adapters.resources.conftest import COMMAND, Driver, wait_until
from tests.adapters.resources.types.disk.machine import Machine, machine, needs_loops
from tests.loop_devices import ATTACH_LOOP

__all__ = ["machine"]
needs_target = pytest.mark.skipif(
    not kernel_target.available(), reason="the kernel of this machine has no SCSI target; script/test-kernels has one"
)
needs_mapper = pytest.mark.skipif(
    not os.path.exists("/dev/mapper/control") or "device-mapper" not in Path("/proc/devices").read_text(),
    reason="the kernel of this machine has no device mapper; script/test-kernels has one",
)
pytestmark = needs_loops
QUICK_KEY = ("--pbkdf", "pbkdf2", "--pbkdf-force-iterations", "1000")
USER_KEYRING = -4


def run(*words: str, said: str = "") -> str:
    done = subprocess.run(words, input=said, capture_output=True, text=True, check=False, timeout=120)
    assert done.returncode == 0, f"{words}: {done.stdout}{done.stderr}"
    return done.stdout


@contextmanager
def another_node(machine: Machine, name: str, *environment: str) -> Iterator[Driver]:
    """Provide another monitor in the same namespace."""
    made = Driver(machine.folder / name, command=machine.enter("env", *environment, *COMMAND))
    made.start()
    try:
        yield made
    finally:
        made.finish()


@needs_target
def test_a_preempted_node_cannot_write(machine: Machine) -> None:
    """The first node never releases the disk, as if it were paused. The second still gets exclusive access."""
    file = Path(machine.disk(size_mb=32))
    with kernel_target.KernelTarget(file) as target:
        one = replace(machine.spec(target.place(1)), node_name="NODE1")
        two = replace(machine.spec(target.place(2), MountPoint=str(machine.folder / "elsewhere")), node_name="NODE2")
        assert ResourceState.ONLINE is (report := machine.driver.online(one)).state, report
        assert reports_reservations(target.place(2))  # Validation's query, which must not disturb the owner.
        machine.run("sh", "-c", f"echo kept > {machine.point}/kept; sync {machine.point}/kept")
        with another_node(machine, "two") as second:
            assert ResourceState.ONLINE is (report := second.online(two, epoch=2)).state, report
            assert "kept\n" == machine.run("cat", f"{machine.folder}/elsewhere/kept")

            machine.driver.wait_state(one, ResourceState.FAILED)
            assert "fails" in machine.run(
                "sh",
                "-c",
                f"(echo late > {machine.point}/late && sync {machine.point}/late) || echo fails",
                check=False,
            )
            machine.terminate(one)

            stranger = replace(two, resource="stranger", name="stranger")
            refused = machine.driver.online(replace(stranger, private=dict(one.private)), epoch=2)
            assert "is reserved by another cluster or program" in refused.detail
            machine.terminate(stranger, epoch=2)


def volumes_of(folder: Path, node: str) -> str:
    """Return the environment variable that gives LVM the system ID of that node."""
    home = folder / f"lvm-{node}"
    home.mkdir()
    (home / "lvm.conf").write_text(
        'global { system_id_source = "lvmlocal" use_lvmpolld = 0 }\n'
        "activation { udev_sync = 0 udev_rules = 0 monitoring = 0 }\n"
        "devices { use_devicesfile = 0 obtain_device_list_from_udev = 0 }\n"
        f'backup {{ backup = 0 archive = 0 }}\nlocal {{ system_id = "{node}" }}\n'
    )
    return f"LVM_SYSTEM_DIR={home}"


@needs_mapper
@pytest.mark.skipif(shutil.which("lvm") is None, reason="needs lvm2")
def test_a_volume_group_passes_from_node_to_node(machine: Machine) -> None:
    """The system ID moves with the volume group, and a foreign volume group is left alone."""
    first, second = (volumes_of(machine.folder, node) for node in ("NODE1", "NODE2"))
    file = machine.folder / "pv"
    with file.open("wb") as made:
        made.truncate(64 << 20)
    device = run(*ATTACH_LOOP, str(file)).strip()
    group = f"clu{os.getpid()}"
    try:
        run("env", first, "vgcreate", group, device)
        run("env", first, "lvcreate", "-y", "-Zn", "-Wn", "-L", "32M", "-n", "data", group)
        run("mkfs.ext4", "-q", "-F", f"/dev/mapper/{group}-data")
        run("env", first, "vgchange", "-an", group)
        resource = machine.spec(f"{group}/data")
        with another_node(machine, "one", first) as one, another_node(machine, "two", second) as two:
            assert ResourceState.ONLINE is (report := one.online(resource)).state, report
            machine.run("sh", "-c", f"echo kept > {machine.point}/kept")
            one.send(TakeOffline(resource=resource.resource, epoch=1))
            one.wait_state(resource, ResourceState.OFFLINE)
            assert not os.path.exists(f"/dev/mapper/{group}-data")

            assert ResourceState.ONLINE is one.online(resource).state
            settings = machine.folder / "lvm-NODE1" / "lvm.conf"
            mine = settings.read_text()
            settings.write_text(mine.replace('"NODE1"', '"NODE9"'))  # The volume group is now foreign to this node.
            one.send(TakeOffline(resource=resource.resource, epoch=1))
            assert "" == one.wait_state(resource, ResourceState.OFFLINE).detail
            assert not os.path.exists(f"/dev/mapper/{group}-data")
            settings.write_text(mine)

            assert ResourceState.ONLINE is (report := two.online(resource, epoch=2)).state, report
            assert "kept\n" == machine.run("cat", f"{machine.point}/kept")
            assert "NODE2" in run("env", second, "vgs", "--noheadings", "-o", "vg_systemid", group)
            two.send(TakeOffline(resource=resource.resource, epoch=2))
            two.wait_state(resource, ResourceState.OFFLINE)

            stranger = replace(resource, resource="stranger")
            refused = one.online(stranger, epoch=3)
            assert f"the volume group {group} belongs to the machine 'NODE2'" in refused.detail
    finally:
        subprocess.run(["env", second, "vgremove", "-ff", "-y", group], check=False, capture_output=True)
        run("losetup", "--detach", device)


@needs_mapper
@pytest.mark.skipif(shutil.which("lvm") is None, reason="needs lvm2")
def test_a_disk_that_the_devices_file_lacks_is_reported(machine: Machine, monkeypatch: pytest.MonkeyPatch) -> None:
    """As on RHEL, where a node does not see the volume group that another node has created."""
    first, second = (volumes_of(machine.folder, node) for node in ("NODE1", "NODE2"))
    home = Path(second.partition("=")[2])
    (home / "lvm.conf").write_text((home / "lvm.conf").read_text().replace("devicesfile = 0", "devicesfile = 1"))
    (home / "devices").mkdir()
    (home / "devices/system.devices").touch()
    monkeypatch.setenv("LVM_SYSTEM_DIR", str(home))
    with (machine.folder / "pv").open("wb") as made:
        made.truncate(64 << 20)
    device, group = run(*ATTACH_LOOP, made.name).strip(), f"dev{os.getpid()}"
    values = {"Disk": f"{group}/data", "MountPoint": str(machine.point)}
    try:
        run("env", first, "vgcreate", group, device)
        (problem,) = PhysicalDisk.ready(values)
        assert problem.endswith(f"run 'lvm lvmdevices --adddev {device}'")
        with pytest.raises(ClusterError, match="devices file"):
            volumes.take_group(group, "disk")
        run("sh", "-c", problem.split("'")[1])
        assert not PhysicalDisk.ready(values)
        with pytest.raises(ClusterError, match="belongs to the machine 'NODE1'"):
            volumes.take_group(group, "disk")
    finally:
        run("losetup", "--detach", device)


def encrypted(machine: Machine) -> str:
    disk = str(machine.folder / "secret")
    with open(disk, "wb") as made:
        made.truncate(48 << 20)
    run("cryptsetup", "luksFormat", "-q", *QUICK_KEY, disk, "-", said="open sesame")
    run("cryptsetup", "open", "--key-file", "-", disk, "making", said="open sesame")
    run("mkfs.ext4", "-q", "-F", "/dev/mapper/making")
    run("cryptsetup", "close", "making")
    return disk


@needs_mapper
@pytest.mark.skipif(shutil.which("cryptsetup") is None, reason="needs cryptsetup-bin")
@pytest.mark.parametrize("key", ["passphrase", "token"])
def test_an_encrypted_disk_is_open_while_it_is_used(machine: Machine, key: str) -> None:
    """The disk is opened with Passphrase, or with a token in its header that finds the key in the kernel keyring."""
    disk = encrypted(machine)
    locked = machine.driver.online(machine.spec(disk))
    assert "is encrypted, and cannot be opened: no token" in locked.detail
    machine.terminate(machine.spec(disk))
    if key == "token":
        run("cryptsetup", "token", "add", "--key-description", "clussvc-test", disk)
        number = ctypes.CDLL(None).syscall(248, b"user", b"clussvc-test", b"open sesame", 11, USER_KEYRING)
        assert number > 0, "add_key"
    resource = machine.spec(disk, **({"Passphrase": "open sesame"} if key == "passphrase" else {}))

    assert ResourceState.ONLINE is (report := machine.driver.online(resource, epoch=2)).state, report
    secret = "too-long-to-occur-in-ciphertext"
    machine.run("sh", "-c", f"echo {secret} > {machine.point}/{secret}")
    point = f"/proc/{machine.holder.pid}/root{machine.point}"
    before = os.statvfs(point).f_blocks
    os.truncate(disk, 96 << 20)
    wait_until(lambda: os.statvfs(point).f_blocks > before * 3 // 2, "the file system has grown")
    machine.offline(resource, epoch=2)

    assert not machine.mounted()
    assert not os.path.exists("/dev/mapper/clussvc-disk")
    machine.wait_gone(disk)
    assert secret.encode() not in Path(disk).read_bytes()


@contextmanager
def tpm(folder: Path) -> Iterator[None]:
    """Attach a software TPM whose state is in that directory."""
    folder.mkdir(exist_ok=True)
    device = Path("/dev/tpmrm0")
    for _ in range(5):
        with subprocess.Popen(["swtpm", "chardev", "--vtpm-proxy", "--tpm2", "--tpmstate", f"dir={folder}"]) as chip:
            try:
                wait_until(lambda: device.exists() or chip.poll() is not None, "the chip is there")
                if device.exists():
                    yield
                    break
            finally:
                chip.terminate()
    else:
        pytest.fail("the kernel has given the chip up each time; it waits two seconds for an answer")
    wait_until(lambda: not device.exists(), "the chip is gone")


@pytest.mark.skipif(not os.environ.get("CLUSSVC_TPM"), reason="only in the machine of script/test-kernels")
def test_tpm_tokens_open_the_disk_only_on_enrolled_nodes(machine: Machine) -> None:
    """Nothing stored on any disk opens it on another machine. The PCRs are those in the manual."""
    disk = encrypted(machine)
    resource, nodes = machine.spec(disk), {"one": "7", "two": "7+23"}
    for node, registers in nodes.items():
        with tpm(machine.folder / node):
            run(
                "env",
                "PASSWORD=open sesame",
                "systemd-cryptenroll",
                "--tpm2-device=auto",
                f"--tpm2-pcrs={registers}",
                disk,
            )

    for epoch, node in enumerate(nodes, 1):
        with tpm(machine.folder / node):
            assert ResourceState.ONLINE is (report := machine.driver.online(resource, epoch=epoch)).state, report
        machine.run("sh", "-c", f"echo {node} >> {machine.point}/kept")
        assert machine.run("cat", f"{machine.point}/kept").split() == [*nodes][:epoch]
        machine.offline(resource, epoch=epoch)
    with tpm(machine.folder / "stranger"):
        assert "no token in its header opens it on this node" in machine.driver.online(resource, epoch=3).detail
