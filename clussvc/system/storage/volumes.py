"""LVM logical volumes and LUKS-encrypted (dm-crypt) volumes: device mapper devices that one node uses at a time.

**LVM.** A volume group carries the *system ID* of the machine that may use it, and LVM on other machines leaves it
alone. The ID moves from node to node with the resource. An LVM tag names the resource, so that a volume group is taken
from another machine only if this resource has used it before.

**LUKS.** The key is a passphrase, or a *token* in the disk's header of any kind that cryptsetup supports, such as each
node's TPM or a key in the kernel keyring.
"""

from __future__ import annotations

import hashlib
import os
import re
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.system.host.distribution import package_hint
from clussvc.system.process.programs import run_tool

COMMAND_TIMEOUT_S: Final = 30.0
"""Timeout of a command. Most need a tenth of a second."""
_SKIP_SUSPENDED: Final = "devices{ignore_suspended_devices=1}"
"""LVM reads all devices in search of physical volumes, and must not wait for the volume of a suspended group."""


def _run(argv: Sequence[str], stdin: bytes = b"") -> tuple[int, str]:
    try:
        return run_tool(argv, COMMAND_TIMEOUT_S, stdin=stdin, variables={"LVM_SUPPRESS_FD_WARNINGS": "1"})
    except FileNotFoundError as error:
        package = package_hint({"cryptsetup": "cryptsetup-bin", "dmsetup": "dmsetup"}.get(argv[0], "lvm2"))
        raise ClusterError("program-not-found", f"there is no {argv[0]}: install {package}") from error


# --- LVM --------------------------------------------------------------------------------------------------------------


def split_name(disk: str) -> tuple[str, str] | None:
    """Split ``VG/LV`` or ``/dev/VG/LV`` into volume group and logical volume; None if it is not a volume."""
    group, _, volume = disk.removeprefix("/dev/").partition("/")
    if not group or not volume or "/" in volume or group in ("disk", "mapper"):
        return None
    # Some other disks also have paths like /dev/X/Y. A missing path may be an inactive volume.
    other = disk.startswith("/") and os.path.exists(disk) and not os.path.realpath(disk).startswith("/dev/dm-")
    return None if other else (group, volume)


def device_of(group: str, volume: str) -> str:
    """Return the device of a volume while it is active."""
    return f"/dev/mapper/{group.replace('-', '--')}-{volume.replace('-', '--')}"


def take_group(group: str, resource: str, before_writing: Callable[[], None] = lambda: None) -> str:
    """Assign a volume group to this machine. Returns a warning for the log, or an empty string.

    ``before_writing`` is called once the group is known to be this resource's.
    Raises ClusterError: ``no-disk``, ``owned-elsewhere``, ``no-system-id``, ``autoactivation``.
    """
    mine = _own_system_id()
    theirs, tags = _owner_and_tags(group)
    tag = f"clussvc-{hashlib.sha256(resource.encode()).hexdigest()[:16]}"
    known = tag in tags.split(",")
    if theirs not in ("", mine) and not known:
        raise ClusterError(
            "owned-elsewhere",
            f"the volume group {group} belongs to the machine {theirs!r}. Bring the group online there first, or "
            f"release it there: vgchange --systemid '' {group}",
        )
    before_writing()
    if theirs != mine:
        extra = f'local{{extra_system_ids=["{theirs}"]}}' if theirs else ""
        _lvm("vgchange", "-y", "--systemid", mine, group, config=extra)
    problem = _disable_autoactivation(group)
    if not known:
        # The tag comes last, so that a second attempt does not skip what the first one failed to do.
        if problem:
            raise ClusterError("autoactivation", problem)
        _lvm("vgchange", "--addtag", tag, group)
    return problem


def confirm_group(group: str) -> None:
    """Verify, without writing, that a volume group is still this machine's.

    Raises ClusterError: ``no-disk``, ``disk-lost``, ``no-system-id``.
    """
    theirs, _ = _owner_and_tags(group, "--readonly")
    if theirs != _own_system_id():
        raise ClusterError("disk-lost", f"the volume group {group} was given to {theirs!r} during the suspension")


def _owner_and_tags(group: str, *options: str) -> tuple[str, str]:
    status, output = _run_lvm(
        "vgs", *options, "--foreign", "--noheadings", "--separator", "|", "-o", "vg_systemid,vg_tags", group
    )
    lines = [line.strip() for line in output.splitlines() if "|" in line]
    if status or not lines:
        raise ClusterError("no-disk", unlisted_devices(group) or f"this node finds no volume group {group}: {output}")
    owner, _, tags = lines[-1].partition("|")
    return owner, tags


def unlisted_devices(group: str) -> str:
    """Return a problem if LVM's devices file hides disks of a volume group from this node, or else an empty string.

    RHEL 9 and later use that file, and LVM adds a disk to it only on the node that ran vgcreate or vgextend. Nothing is
    written, and no lock is taken.
    """
    if not Path(os.environ.get("LVM_SYSTEM_DIR", "/etc/lvm"), "devices/system.devices").exists():
        return ""
    hidden = disks_of(group, "--devicesfile", "") - disks_of(group)
    if not hidden:
        return ""
    commands = "; ".join(f"lvm lvmdevices --adddev {each}" for each in sorted(hidden))
    return f"the LVM devices file of this node lacks disks of the volume group {group}: run '{commands}'"


def disks_of(group: str, *options: str) -> set[str]:
    """Return the physical volumes of a volume group."""
    _, output = _run_lvm(
        "pvs", *options, "--readonly", "--foreign", "--noheadings", "--separator", "|", "-o", "vg_name,pv_name"
    )
    rows = (line.strip().partition("|") for line in output.splitlines())
    return {disk for name, _, disk in rows if name == group and disk.startswith("/")}


def _disable_autoactivation(group: str) -> str:
    """Keep the volumes from being activated at boot. Returns the problem if that is not possible."""
    status, output = _run_lvm("vgs", "--noheadings", "--binary", "-o", "vg_autoactivation", group)
    if not status:
        if output.split()[-1:] != ["0"]:
            _lvm("vgchange", "--setautoactivation", "n", group)
        return ""
    # LVM before 2.03.12 has no such flag, only a list in the configuration of each machine.
    status, output = _run(("lvmconfig", "activation/auto_activation_volume_list"))
    if not status and all(entry.partition("/")[0] != group for entry in re.findall(r'"([^"]*)"', output)):
        return ""
    return (
        f"this node would activate the volume group {group} at boot, and its LVM cannot turn that off for one group:"
        " set auto_activation_volume_list in /etc/lvm/lvm.conf to the node's own volume groups, on all nodes"
    )


def activate(group: str, volume: str) -> str:
    """Activate a volume and return its device. Raises ClusterError(``no-disk``)."""
    _lvm("lvchange", "-a", "y", f"{group}/{volume}")
    return device_of(group, volume)


def deactivate(group: str, volume: str) -> None:
    """Deactivate a volume. Raises ClusterError(``still-running``) if it is in use."""
    device = device_of(group, volume)
    if os.path.exists(device) and _run_lvm("lvchange", "-a", "n", f"{group}/{volume}")[0]:
        # LVM refuses if another machine has taken the volume group meanwhile.
        remove_mapping(device)


def remove_mapping(device: str) -> None:
    """Remove a logical volume from the kernel without accessing its disk, whose metadata LVM might repair.

    Raises ClusterError(``still-running``) if it is in use.
    """
    if os.path.exists(device):
        # Without --verifyudev, the device file stays where no udev runs.
        status, output = _run(("dmsetup", "remove", "--retry", "--verifyudev", device))
        if status and os.path.exists(device):
            raise ClusterError("still-running", f"the volume {device} cannot be deactivated: {output}")


def local_free_bytes(group: str) -> int:
    """Return the free space of a volume group that only this node uses. Raises ClusterError(``no-disk``)."""
    rows = _report("vgs", "vg_free,vg_shared,vg_tags", group)
    if not rows:
        raise ClusterError("no-disk", f"there is no volume group {group}: create it, or name another one")
    free, shared, tags = rows[0]
    if shared == "1" or "clussvc-" in tags:
        raise ClusterError("no-disk", f"the volume group {group} is on shared storage: name one on local disks")
    return int(free)


def volume_sizes(group: str = "") -> dict[tuple[str, str], int]:
    """Return the size in bytes by volume group and logical volume. Raises ClusterError."""
    rows = _report("lvs", "vg_name,lv_name,lv_size", *filter(None, [group]))
    return {(in_group, volume): int(size) for in_group, volume, size in rows}


def _report(command: str, columns: str, *names: str) -> list[list[str]]:
    options = ("--noheadings", "--binary", "--units", "b", "--nosuffix", "--separator", "|")
    _, output = _run_lvm(command, *options, "-o", columns, *names)
    rows = (line.strip().split("|") for line in output.splitlines())
    return [row for row in rows if len(row) == columns.count(",") + 1]


def create(group: str, volume: str, size_bytes: int) -> None:
    """Create a fully allocated volume, rounded up to whole extents. Raises ClusterError(``no-disk``)."""
    _lvm("lvcreate", "--yes", "--name", volume, "--size", f"{size_bytes}b", group)


def rename(group: str, volume: str, new_name: str) -> None:
    """Rename a volume. Raises ClusterError(``no-disk``)."""
    _lvm("lvrename", group, volume, new_name)


def extend(group: str, volume: str, size_bytes: int) -> None:
    """Enlarge a volume to this size. Raises ClusterError(``no-disk``)."""
    _lvm("lvextend", "--size", f"{size_bytes}b", f"{group}/{volume}")


def remove(group: str, volume: str) -> None:
    """Delete a volume. Raises ClusterError(``no-disk``), also if it is in use."""
    _lvm("lvremove", "--yes", f"{group}/{volume}")


def _own_system_id() -> str:
    _, output = _run(("lvm", "systemid"))
    found = output.rpartition("system ID:")[2].strip()
    if not found:
        raise ClusterError(
            "no-system-id",
            "this node has no LVM system ID, which protects its volume groups from other machines: set "
            'system_id_source = "uname" in /etc/lvm/lvm.conf, on all nodes',
        )
    return found


def _run_lvm(command: str, *arguments: str, config: str = "") -> tuple[int, str]:
    return _run((command, "--config", f"{_SKIP_SUSPENDED} {config}".strip(), *arguments))


def _lvm(*argv: str, config: str = "") -> None:
    status, output = _run_lvm(*argv, config=config)
    if status:
        raise ClusterError("no-disk", f"{' '.join(argv)}: {output}")


# --- LUKS -------------------------------------------------------------------------------------------------------------


def unlock(device: str, name: str, passphrase: str) -> str:
    """Open an encrypted device under this name and return the mapped device. Raises ClusterError(``locked``)."""
    status, output = _with_key(("open", "--type", "luks", device, name), device, passphrase)
    if status:
        remedy = (
            "its property Passphrase is wrong"
            if passphrase
            else "no token in its header opens it on this node (cryptsetup luksDump shows them): enrol the TPM of this"
            " node with systemd-cryptenroll, or set the property Passphrase"
        )
        raise ClusterError("locked", f"{device} is encrypted, and cannot be opened: {remedy}. {output}")
    return f"/dev/mapper/{name}"


def lock(name: str) -> None:
    """Close an encrypted volume, which removes its key from the kernel. Raises ClusterError(``still-running``)."""
    if os.path.exists(f"/dev/mapper/{name}"):
        status, output = _run(("cryptsetup", "close", name))
        if status and os.path.exists(f"/dev/mapper/{name}"):
            raise ClusterError("still-running", f"the encrypted volume {name} cannot be closed: {output}")


def update_size(device: str, name: str, passphrase: str) -> None:
    """Resize an encrypted volume after its device has grown. Raises ClusterError(``locked``)."""
    # The kernel does not hand out the volume key, so it must be supplied again.
    status, output = _with_key(("resize", name), device, passphrase)
    if status:
        raise ClusterError("locked", f"the encrypted volume {name} cannot grow: {output}")


def _with_key(argv: Sequence[str], device: str, passphrase: str) -> tuple[int, str]:
    """Run cryptsetup with the passphrase, or with each token in turn.

    Left to itself, cryptsetup would give up at the first token that belongs to another node's TPM.
    """
    if passphrase:
        return _run(("cryptsetup", *argv, "--key-file", "-"), passphrase.encode())
    listed = _run(("cryptsetup", "luksDump", device))[1].rpartition("\nTokens:")[2].partition("\nDigests:")[0]
    status, output = 1, ""
    for token in re.findall(r"^ +([0-9]+): ", listed, re.MULTILINE):
        status, output = _run(("cryptsetup", *argv, "--token-only", "--token-id", token))
        if not status:
            break
    return status, output
