"""Volumes of LVM, and encrypted ones (LUKS), as one node at a time has them.

**LVM.** A volume group says which machine may use it, by the *system ID* of that machine; LVM on others leaves it
alone. That ID passes from node to node with the resource. A tag names the resource, so that only a volume group that
the cluster has had before is taken from another machine.

**LUKS.** The key is a *token* in the header of the disk, of whatever kind cryptsetup knows (a TPM of each node, a key
in the memory of the kernel), or a passphrase.
"""

from __future__ import annotations

import hashlib
import os
import re
import subprocess
from collections.abc import Sequence
from typing import Final

from clussvc.model.errors import ClusterError

LIMIT_S: Final = 30.0
"""How long a command may take; most need a tenth of a second."""


def _run(words: Sequence[str], said: bytes = b"") -> tuple[int, str]:
    environment = {**os.environ, "LC_ALL": "C", "LVM_SUPPRESS_FD_WARNINGS": "1"}
    try:
        done = subprocess.run(
            words, input=said, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False, timeout=LIMIT_S,
            env=environment,
        )  # fmt: skip
    except FileNotFoundError as error:
        package = "cryptsetup-bin" if words[0] == "cryptsetup" else "lvm2"
        raise ClusterError("program-not-found", f"there is no {words[0]} on this node: install {package}") from error
    except subprocess.TimeoutExpired as error:
        raise ClusterError("command-stuck", f"{words[0]} did not end within {LIMIT_S:g} s", retryable=True) from error
    return done.returncode, done.stdout.decode(errors="replace").strip()


# --- LVM --------------------------------------------------------------------------------------------------------------


def split_name(disk: str) -> tuple[str, str] | None:
    """VG and LV, of ``VG/LV`` or ``/dev/VG/LV``; None: that is no volume."""
    group, _, volume = disk.removeprefix("/dev/").partition("/")
    if not group or not volume or "/" in volume or group in ("disk", "mapper"):
        return None
    # Some disks have such names, too. A volume that is not active has no device.
    other = disk.startswith("/") and os.path.exists(disk) and not os.path.realpath(disk).startswith("/dev/dm-")
    return None if other else (group, volume)


def device_of(group: str, volume: str) -> str:
    """Where the volume is when it is active."""
    return f"/dev/mapper/{group.replace('-', '--')}-{volume.replace('-', '--')}"


def take_group(group: str, resource: str) -> str:
    """Make a volume group this machine's. Returns a warning for the log, or an empty string.

    Raises ClusterError: ``no-disk``, ``owned-elsewhere``, ``no-system-id``, ``autoactivation``.
    """
    mine = _own_system_id()
    status, output = _run(
        ("vgs", "--foreign", "--noheadings", "--separator", "|", "-o", "vg_systemid,vg_tags", group),
    )
    lines = [line.strip() for line in output.splitlines() if "|" in line]
    if status or not lines:
        raise ClusterError("no-disk", f"this node finds no volume group {group}: {output}")
    theirs, _, tags = lines[-1].partition("|")
    tag = f"clussvc-{hashlib.sha256(resource.encode()).hexdigest()[:16]}"
    known = tag in tags.split(",")
    if theirs not in ("", mine) and not known:
        raise ClusterError(
            "owned-elsewhere",
            f"the volume group {group} belongs to the machine {theirs!r}. Bring the group online there first, or give"
            f" it free there: vgchange --systemid '' {group}",
        )
    if theirs != mine:
        extra = f'local{{extra_system_ids=["{theirs}"]}}'
        _lvm("vgchange", "-y", *(("--config", extra) if theirs else ()), "--systemid", mine, group)
    problem = _disable_autoactivation(group)
    if not known:
        # The tag comes last, so that a second attempt does not skip what the first one failed to do.
        if problem:
            raise ClusterError("autoactivation", problem)
        _lvm("vgchange", "--addtag", tag, group)
    return problem


def _disable_autoactivation(group: str) -> str:
    """Keep the volumes from being activated at boot. Returns the problem if that is not possible."""
    status, output = _run(("vgs", "--noheadings", "--binary", "-o", "vg_autoactivation", group))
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
    """Make the volume a device. Raises ClusterError(``no-disk``)."""
    _lvm("lvchange", "-a", "y", f"{group}/{volume}")
    return device_of(group, volume)


def deactivate(group: str, volume: str) -> None:
    """Undo ``activate``. Raises ClusterError(``still-running``) when something uses it."""
    device = device_of(group, volume)
    if os.path.exists(device) and _run(("lvchange", "-a", "n", f"{group}/{volume}"))[0]:
        # Another machine may have taken the group meanwhile, and then LVM does not touch it any more.
        _, output = _run(("dmsetup", "remove", device))
        if os.path.exists(device):
            raise ClusterError("still-running", f"the volume {group}/{volume} cannot be deactivated: {output}")


def _own_system_id() -> str:
    _, output = _run(("lvm", "systemid"))
    found = output.rpartition("system ID:")[2].strip()
    if not found:
        raise ClusterError(
            "no-system-id",
            'this node has no system ID, which keeps others from its volume groups: set system_id_source = "uname" in'
            " /etc/lvm/lvm.conf, on all nodes",
        )
    return found


def _lvm(*words: str) -> None:
    status, output = _run(words)
    if status:
        raise ClusterError("no-disk", f"{' '.join(words)}: {output}")


# --- LUKS -------------------------------------------------------------------------------------------------------------


def unlock(device: str, name: str, passphrase: str) -> str:
    """Show what is encrypted there under that name; the device. Raises ClusterError(``locked``)."""
    status, output = _with_key(("open", "--type", "luks", device, name), device, passphrase)
    if status:
        way = (
            "its property Passphrase does not fit"
            if passphrase
            else "no token in its header opens it on this node (cryptsetup luksDump shows them): enrol the TPM of this"
            " node with systemd-cryptenroll, or set the property Passphrase"
        )
        raise ClusterError("locked", f"{device} is encrypted, and cannot be opened: {way}. {output}")
    return f"/dev/mapper/{name}"


def lock(name: str) -> None:
    """Undo ``unlock``; the kernel forgets the key. Raises ClusterError(``still-running``)."""
    if os.path.exists(f"/dev/mapper/{name}"):
        status, output = _run(("cryptsetup", "close", name))
        if status and os.path.exists(f"/dev/mapper/{name}"):
            raise ClusterError("still-running", f"the encrypted volume {name} cannot be closed: {output}")


def follow_size(device: str, name: str, passphrase: str) -> None:
    """Have an encrypted volume take notice that the device below has grown. Raises ClusterError(``locked``)."""
    # The key is in the kernel's memory, which gives it to nobody, so it is asked for again.
    status, output = _with_key(("resize", name), device, passphrase)
    if status:
        raise ClusterError("locked", f"the encrypted volume {name} cannot grow: {output}")


def _with_key(words: Sequence[str], device: str, passphrase: str) -> tuple[int, str]:
    """Tokens are tried one by one: by itself cryptsetup gives up at the first that belongs to another node's TPM."""
    if passphrase:
        return _run(("cryptsetup", *words, "--key-file", "-"), passphrase.encode())
    listed = _run(("cryptsetup", "luksDump", device))[1].rpartition("\nTokens:")[2].partition("\nDigests:")[0]
    status, output = 1, ""
    for token in re.findall(r"^ +([0-9]+): ", listed, re.MULTILINE):
        status, output = _run(("cryptsetup", *words, "--token-only", "--token-id", token))
        if not status:
            break
    return status, output
