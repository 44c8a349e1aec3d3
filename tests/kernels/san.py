"""A disk of the kernel's iSCSI target, which two simulated nodes reach through open-iscsi and multipathd.

Each path is an iSCSI session to a port of its own on loopback. A path is cut by dropping its packets, so it falls
silent as after a broken cable, and the kernel needs several seconds to give it up.
"""

from __future__ import annotations

import errno
import os
import re
import subprocess
from pathlib import Path

import pytest

from clussvc.system.storage.multipath.paths import ScsiPath
from tests.adapters.consensus.devices.kernel_target import CORE, ISCSI
from tests.adapters.resources.conftest import wait_until

needs_multipath = pytest.mark.skipif(
    not os.environ.get("CLUSSVC_MULTIPATH"), reason="only in the machine of script/test-kernels"
)
WAIT_S = 120
STANDBY = 2
"""The ALUA state."""


def run(*words: str, said: str = "", check: bool = True) -> str:
    done = subprocess.run(words, input=said, capture_output=True, text=True, check=False, timeout=WAIT_S)
    assert not (check and done.returncode), f"{words}: {done.stdout}{done.stderr}"
    return done.stdout


class San:
    """Paths are named by node (1 or 2) and number. ``close`` disconnects them; the target ends with the machine."""

    def __init__(self, file: Path) -> None:
        self.file, self._number = file, 1 + len(list(CORE.glob("*/san*")))
        self._store = CORE / f"fileio_{100 + self._number}" / f"san{self._number}"
        self._store.mkdir(parents=True)
        (self._store / "control").write_text(f"fd_dev_name={file},fd_dev_size={file.stat().st_size}")
        (self._store / "wwn" / "vpd_unit_serial").write_text(f"{os.getpid():08x}{self._number:04x}")
        (self._store / "enable").write_text("1")
        self._connected: set[tuple[int, int]] = set()

    def _target(self, node: int) -> str:
        return f"iqn.2026-11.test:san{self._number}-node{node}"

    def _port(self, node: int, path: int) -> int:
        return 20_000 + 100 * self._number + 10 * node + path

    def _iscsiadm(self, node: int, path: int, *words: str, check: bool = True) -> None:
        portal = f"127.0.0.1:{self._port(node, path)},{path}"
        run("iscsiadm", "-m", "node", "-T", self._target(node), "-p", portal, "-I", f"node{node}", *words, check=check)

    def connect(self, node: int, *paths: int, standby: bool = False) -> None:
        """Log in, and wait until the paths are in the node's map."""
        for path in paths:
            self.log_in(node, path, standby=standby)
        for path in paths:
            self.wait(node, path, "A")
        run("udevadm", "settle")

    def log_in(self, node: int, path: int, *, standby: bool = False) -> None:
        group = ISCSI / self._target(node) / f"tpgt_{path}"
        if not group.exists():
            self._serve(group, self._port(node, path), standby=standby)
            interface = Path(f"/etc/iscsi/ifaces/node{node}")
            interface.parent.mkdir(exist_ok=True)
            interface.write_text(f"iface.transport_name = tcp\niface.initiatorname = iqn.2026-11.test:node{node}\n")
            self._iscsiadm(node, path, "-o", "new")
        self._iscsiadm(node, path, "--login")
        self._connected.add((node, path))
        wait_until(lambda: self.name(node, path), "the path has a device", limit_s=WAIT_S)

    def _serve(self, group: Path, port: int, *, standby: bool) -> None:
        group.mkdir(parents=True)
        for setting, value in (("authentication", 0), ("generate_node_acls", 1), ("demo_mode_write_protect", 0)):
            (group / "attrib" / setting).write_text(str(value))
        (group / "np" / f"127.0.0.1:{port}").mkdir()
        (group / "lun" / "lun_0").mkdir()
        (group / "lun" / "lun_0" / "disk").symlink_to(self._store)
        if standby:
            (ports := self._store / "alua" / "standby").mkdir()
            for setting, value in (("tg_pt_gp_id", 1), ("alua_access_state", STANDBY)):
                (ports / setting).write_text(str(value))
            (group / "lun" / "lun_0" / "alua_tg_pt_gp").write_text("standby")
        (group / "enable").write_text("1")

    def log_out(self, node: int, path: int) -> None:
        """Remove the path's device from the kernel."""
        self._iscsiadm(node, path, "--logout", check=False)
        self._connected.discard((node, path))

    def name(self, node: int, path: int) -> str:
        """Return the path's device, such as ``sdb``; empty if it has none."""
        for session in Path("/sys/class/iscsi_session").iterdir():
            found = [(session / each).read_text().strip() for each in ("targetname", "tpgt")]
            if found == [self._target(node), str(path)]:
                return next((each.name for each in session.glob("device/target*/*/block/*")), "")
        return ""

    def map(self, node: int) -> str:
        """Return the node's multipath device."""
        for each, path in sorted(self._connected):
            for holder in Path(f"/sys/block/{self.name(each, path)}/holders").glob("*") if each == node else ():
                return f"/dev/mapper/{(holder / 'dm' / 'name').read_text().strip()}"
        return ""

    def state(self, node: int, path: int) -> str:
        """Return what dmsetup reports: A for an active path, F for a failed one, and "" if it is not in the map."""
        number = Path(f"/sys/block/{self.name(node, path)}/dev").read_text().strip()
        found = re.search(f" {number} ([AF]) ", run("dmsetup", "status", "--target", "multipath"))
        return found[1] if found else ""

    def wait(self, node: int, path: int, state: str) -> None:
        what = f"path {path} of node {node} has the state {state!r}"
        wait_until(lambda: self.state(node, path) == state, what, limit_s=WAIT_S)

    def cut(self, node: int, *paths: int) -> None:
        """Drop all packets of the paths, without waiting for anybody to notice."""
        for port in (self._port(node, path) for path in paths):
            rules = f"type filter hook input priority 0; tcp dport {port} drop; tcp sport {port} drop;"
            run("nft", "-f", "-", said=f"table ip cut{port} {{ chain input {{ {rules} }}; }}\n")

    def repair(self, node: int, *paths: int) -> None:
        for path in paths:
            run("nft", "delete", "table", "ip", f"cut{self._port(node, path)}", check=False)

    def keys(self) -> list[int]:
        """Return the registered keys as the target lists them, one for each path."""
        listed = (self._store / "pr" / "res_pr_registered_i_pts").read_text()
        return sorted(int(each, 16) for each in re.findall(r"Key: 0x([0-9a-f]+)", listed))

    def is_reserved(self) -> bool:
        return "No SPC-3 Reservation holder" not in (self._store / "pr" / "res_holder").read_text()

    def holding_path(self) -> int:
        """Return the number of the path that holds the reservation."""
        found = re.search(r"Portal Group Tag: (\d+)", (self._store / "pr" / "res_pr_holder_tg_port").read_text())
        assert found
        return int(found[1])

    def may_write(self, node: int, path: int) -> bool:
        """Rewrite the disk's last sector through one path, and return whether the target has allowed that."""
        device, at = ScsiPath(self.name(node, path), writable=True), self.file.stat().st_size - 4096
        try:
            device.write(at, device.read(at, 4096))
        except OSError as error:
            if error.errno != errno.EBADE:
                raise
            return False
        return True

    def close(self) -> None:
        run("nft", "flush", "ruleset")
        for device in filter(None, (self.map(1), self.map(2))):
            run("multipathd", "disablequeueing", "map", os.path.basename(device), check=False)
        for node, path in sorted(self._connected):
            self.log_out(node, path)
