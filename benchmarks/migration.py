"""What a client misses of a virtual machine that is moved: ``python -m benchmarks.migration [--rounds 10]``.

The guest is Debian's kernel, as ``script/test-kernels`` keeps it, with busybox; it is emulated. The client pings it
every 5 ms through a bridge of its node. Beside the longest gap stands for how long QEMU says that it stopped the guest.
At the end the guest is shut down by its power button. Needs root.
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

from laboratory.formation import Cluster
from laboratory.lab import NETWORK, PREFIX, REPOSITORY, Lab

ADDRESS = f"{NETWORK}.210"
INIT = f"""#!/busybox sh
for each in /*.ko; do /busybox insmod $each; done
/busybox mount -t devtmpfs dev /dev
/busybox ifconfig eth0 {ADDRESS} up
/busybox httpd
/busybox head -c 24 $(/busybox ls /dev/input/event* | /busybox tail -n 1) >/dev/null && /busybox poweroff -f
"""


def linux(folder: Path) -> str:
    """Options of QEMU that boot it."""
    kernel = max(REPOSITORY.glob(".venv/kernels/*"), default=None)
    if kernel is None:
        raise SystemExit("there is no kernel for the guest: run script/test-kernels once")
    (root := folder / "root").joinpath("dev").mkdir(parents=True)
    wanted = ("virtio_pci", "virtio_net", "button", "evdev")
    listed = subprocess.check_output(["modprobe", "-aD", "-d", kernel, "-S", kernel.name, *wanted], text=True)
    for number, path in enumerate(dict.fromkeys(re.findall(r"insmod (\S+)", listed))):
        shutil.copy(path, root / f"{number:02}.ko")
    shutil.copy(shutil.which("busybox"), root)
    (root / "init").write_text(INIT)
    (root / "init").chmod(0o755)
    subprocess.run("find . | cpio --quiet -o -H newc >../start", shell=True, cwd=root, check=True)
    return f"-kernel {kernel}/boot/vmlinuz-{kernel.name} -initrd {folder}/start"


def bring_up(cluster: Cluster) -> None:
    """On machines whose cards are in bridges."""
    lab = cluster.lab
    for node in lab.nodes:
        bridge = (f"link add br0 address 02:78:00:00:00:0{node.number} up type bridge", "link set eth0 master br0")
        lab.node_ip(node, *bridge, "address flush dev eth0", f"address add {node.address}/{PREFIX} dev br0")
    cluster.form("lan")
    (disk := lab.folder / "disk").write_bytes(bytes(1 << 20))
    cluster.command("group", "VM", "/create", "/template:virtual-machine", f"disks={disk}", "memory=256", "bridges=br0")
    values = ("Accelerator=tcg", f"Options={linux(lab.folder)}", f"Probe={ADDRESS}:80", "ShutdownTimeout=10")
    cluster.command("res", "VM Machine", "/priv", *values)
    cluster.command("group", "VM", "/online:NODE1", "/wait:120")


def move(cluster: Cluster, number: int) -> tuple[float, float]:
    """The client's gap and QEMU's pause, in seconds."""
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
    assert times[-1] > moved_s, "the client has not found the guest again"
    pause_ms = re.findall(r"stood still for (\d+) ms", old.log.read_text())[number // 3]
    return max(later - first for first, later in itertools.pairwise(times)), int(pause_ms) / 1000


def main() -> None:
    parser = argparse.ArgumentParser(description="Measure live migrations.")
    parser.add_argument("--rounds", type=int, default=10)
    rounds = parser.parse_args().rounds
    with tempfile.TemporaryDirectory(prefix="lab-") as name, Lab(folder=Path(name)) as lab:
        bring_up(cluster := Cluster(lab))
        found = [move(cluster, number) for number in range(rounds)]
        gaps, pauses = zip(*found, strict=True)
        for what, values in {"client": gaps, "QEMU": pauses, "beyond": [gap - pause for gap, pause in found]}.items():
            print(f"| {what} | {min(values):.3f} | {statistics.median(values):.3f} | {max(values):.3f} |")
        cluster.command("group", "VM", "/offline", "/wait:60")
        assert not any("loses its power" in node.log.read_text() for node in lab.nodes)


if __name__ == "__main__":
    main()
