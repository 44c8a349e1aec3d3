"""Live migration benchmark: the outage that a client sees. Run ``python -m benchmarks.migration [--rounds 10]``.

The emulated guest runs Debian's kernel, as cached by ``script/test-kernels``, with busybox. The client pings it every 5
ms through a bridge on its node. The longest gap is reported together with the downtime that QEMU reports. Finally the
guest is shut down with its power button. Needs root.
"""

from __future__ import annotations

import argparse
import itertools
import re
import shutil
import statistics
import subprocess
import tempfile
import time
from pathlib import Path

from cluster_cli.lab.lab import NETWORK, PREFIX, REPOSITORY, Lab
from tests.lab.cluster import Cluster

ADDRESS = f"{NETWORK}.210"
INIT = f"""#!/busybox sh
for each in /*.ko; do /busybox insmod $each; done
/busybox mount -t devtmpfs dev /dev
/busybox ifconfig eth0 {ADDRESS} up
/busybox httpd
/busybox head -c 24 $(/busybox ls /dev/input/event* | /busybox tail -n 1) >/dev/null && /busybox poweroff -f
"""


def linux(directory: Path) -> str:
    """Build the guest's initrd, and return the QEMU options that boot it."""
    kernel = max(REPOSITORY.glob(".venv/kernels/*"), default=None)
    if kernel is None:
        raise SystemExit("there is no kernel for the guest: run script/test-kernels once")
    (root := directory / "root").joinpath("dev").mkdir(parents=True)
    wanted = ("virtio_pci", "virtio_net", "button", "evdev")
    listed = subprocess.check_output(["modprobe", "-aD", "-d", kernel, "-S", kernel.name, *wanted], text=True)
    for number, path in enumerate(dict.fromkeys(re.findall(r"insmod (\S+)", listed))):
        shutil.copy(path, root / f"{number:02}.ko")
    shutil.copy(shutil.which("busybox"), root)
    (root / "init").write_text(INIT)
    (root / "init").chmod(0o755)
    subprocess.run("find . | cpio --quiet -o -H newc >../start", shell=True, cwd=root, check=True)
    return f"-kernel {kernel}/boot/vmlinuz-{kernel.name} -initrd {directory}/start"


def bring_up(cluster: Cluster) -> None:
    """Put each node's interface into a bridge, form the cluster, and start the guest."""
    lab = cluster.lab
    for node in lab.nodes:
        bridge = (f"link add br0 address 02:78:00:00:00:0{node.number} up type bridge", "link set eth0 master br0")
        lab.node_ip(node, *bridge, "address flush dev eth0", f"address add {node.address}/{PREFIX} dev br0")
    cluster.form("lan")
    (disk := lab.directory / "disk").write_bytes(bytes(1 << 20))
    cluster.command("group", "VM", "/create", "/template:virtual-machine", f"disks={disk}", "memory=256", "bridges=br0")
    values = ("Accelerator=tcg", f"Options={linux(lab.directory)}", f"Probe={ADDRESS}:80", "ShutdownTimeout=10")
    cluster.command("res", "VM Machine", "/priv", *values)
    cluster.command("group", "VM", "/online:NODE1", "/wait:120")


def move(cluster: Cluster, number: int) -> tuple[float, float]:
    """Migrate the guest once. Return the client's gap and QEMU's downtime, in seconds."""
    lab = cluster.lab
    old, new = lab.nodes[number % 3], lab.nodes[(number + 1) % 3]
    with tempfile.TemporaryFile("w+") as answers:
        with subprocess.Popen(lab.enter_client("ping", "-Dni0.005", "-w120", ADDRESS), stdout=answers) as ping:
            time.sleep(0.3)
            cluster.command("group", "VM", f"/moveto:{new.name}", "/wait:100")
            moved_s = time.time()
            time.sleep(1)
            ping.terminate()
        answers.seek(0)
        times = [float(each) for each in re.findall(r"\[([\d.]+)\] 64 bytes", answers.read())]
    assert times[-1] > moved_s, "the client did not reach the guest after the move"
    pause_ms = re.findall(r"with a downtime of (\d+) ms", old.log.read_text())[number // 3]
    return max(later - first for first, later in itertools.pairwise(times)), int(pause_ms) / 1000


def main() -> None:
    parser = argparse.ArgumentParser(description="Measure live migrations.")
    parser.add_argument("--rounds", type=int, default=10)
    rounds = parser.parse_args().rounds
    with tempfile.TemporaryDirectory(prefix="lab-") as name, Lab(directory=Path(name)) as lab:
        bring_up(cluster := Cluster(lab))
        found = [move(cluster, number) for number in range(rounds)]
        gaps, pauses = zip(*found, strict=True)
        for what, values in {"client": gaps, "QEMU": pauses, "beyond": [gap - pause for gap, pause in found]}.items():
            print(f"| {what} | {min(values):.3f} | {statistics.median(values):.3f} | {max(values):.3f} |")
        cluster.command("group", "VM", "/offline", "/wait:60")
        assert not any("is powered off" in node.log.read_text() for node in lab.nodes)


if __name__ == "__main__":
    main()
