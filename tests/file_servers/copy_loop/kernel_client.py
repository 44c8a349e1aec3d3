"""A client machine with its own kernel, connected to the switch of a lab. It runs ``copier.py``."""

import json
import os
import subprocess
from collections import Counter

from cluster_cli.lab.lab import NETWORK, eventually

TIMEOUT_S = 600
PROGRESS_TIMEOUT_S = 150
"""Less than the 180 s after which the kernel's clients give up a connection that nobody has reset."""
EMULATOR = (
    "setpriv --pdeathsig KILL -- qemu-system-x86_64 -nodefaults -no-user-config -no-reboot -display none "
    "-machine q35 -accel tcg -cpu Westmere -m 1024 -serial stdio "
    "-virtfs local,path=/,mount_tag=host,security_model=none,readonly=on,multidevs=remap "
    "-netdev tap,id=n,ifname=tap0,script=no,downscript=no -device virtio-net-pci,netdev=n,romfile="
)


class KernelClient:
    """The emulated machine. Use it in a ``with`` statement."""

    def __init__(self, lab):
        machine = lab.add_machine("emulator")
        lab.plug("pe", machine, address=f"{NETWORK}.101", mac="02:77:00:00:00:fe")
        lab.holder_ip(
            machine,
            "link add br0 up type bridge forward_delay 0",
            "tuntap add tap0 mode tap",
            "link set tap0 master br0 up",
            "link set eth0 master br0",
        )
        self._console = lab.directory / "client.out"
        words = [*EMULATOR.split(), "-append", "console=ttyS0 quiet loglevel=1 panic=-1"]
        words += ["-kernel", os.environ["CLUSSVC_KERNEL"], "-initrd", os.environ["CLUSSVC_CLIENT_INITRAMFS"]]
        with self._console.open("wb") as output:
            self._process = subprocess.Popen(machine.enter(*words), stdin=subprocess.PIPE, stdout=output, stderr=output)

    def __enter__(self):
        return self

    def __exit__(self, kind, error, trace):
        self._process.kill()
        self._process.communicate()
        if error is not None:
            error.add_note(f"The client's console ends with:\n{self._console.read_text(errors='replace')[-2000:]}")

    def events(self, kind):
        """Return the reports of one kind so far."""
        assert self._process.poll() is None, "the client has exited"
        lines = self._console.read_text(errors="replace").split("\n")[:-1]
        return [json.loads(line[1:]) for line in lines if line.startswith(f'@{{"event": "{kind}"')]

    def count(self, kind):
        """Return the number of reports of one kind, by mount."""
        return Counter(each["mount"] for each in self.events(kind))

    def start_copying(self, mounts):
        """Mount each share with its arguments, and start its loop."""
        eventually(lambda: self.events("ready"), "the client has booted", timeout_s=TIMEOUT_S)
        for name, arguments in mounts.items():
            self._send(f"copy {name} {arguments}")

    def wait_for_progress(self, mounts, files):
        """Wait until each mount has acknowledged that many more files."""
        before = self.count("acknowledged")

        def is_done():
            now = self.count("acknowledged")
            return all(now[name] >= before[name] + files for name in mounts)

        eventually(is_done, f"every loop continues beyond {dict(before)}", timeout_s=PROGRESS_TIMEOUT_S)

    def verify(self):
        """Stop the loops, read every acknowledged file back, and return the damaged ones by mount."""
        self._send("verify")
        eventually(lambda: self.events("verified"), "the client has read its files", timeout_s=3 * TIMEOUT_S)
        return self.events("verified")[0]["damaged"]

    def _send(self, line):
        self._process.stdin.write(f"{line}\n".encode())
        self._process.stdin.flush()
