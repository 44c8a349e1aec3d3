"""Machines with systemd on a private network, which can reboot and get a new network stack at every boot."""

from __future__ import annotations

import contextlib
import re
import subprocess
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from cluster_cli.lab.lab import REPOSITORY, eventually
from tests.systemd.packages.network import Host

NETWORK = "192.0.2"
# Without a MAC address of its own, the bridge would change it when a machine reboots.
BRIDGE = f"""ip link add lan address 02:00:00:00:00:64 type bridge
ip address add {NETWORK}.100/24 dev lan; ip link set lan up; echo; cat"""
OPTIONS = ("--network-bridge=lan", "--capability=CAP_IPC_LOCK", "--system-call-filter=bpf")
NETWORK_UNIT = """[Unit]
Before=network-online.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=ip address add {address}/24 dev host0
ExecStart=ip link set host0 up
ExecStop=ip link delete host0
[Install]
WantedBy=multi-user.target network-online.target
"""


@dataclass(frozen=True)
class Lan:
    """The machines node1, node2 and so on, at 192.0.2.1 and up. Their switch has the address 192.0.2.100."""

    hosts: dict[str, Host]
    at_switch: list[str]
    """The command prefix that enters the network namespace of the switch."""


@contextlib.contextmanager
def boot_lan(
    directory: Path, *, count: int = 3, system: Path = Path("/"), options: Sequence[str] = ()
) -> Iterator[Lan]:
    """Boot machines that all see ``directory``. They start their enabled units at every boot."""
    with contextlib.ExitStack() as stack:
        switch = stack.enter_context(
            subprocess.Popen(["unshare", "--net", "sh", "-ec", BRIDGE], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        )
        assert switch.stdout is not None and switch.stdout.readline()
        lan = Lan({}, ["nsenter", f"--target={switch.pid}", "--net"])
        numbers = range(1, count + 1)
        names = "127.0.0.1 localhost\n" + "".join(f"{NETWORK}.{number} node{number}\n" for number in numbers)
        for number in numbers:
            name = f"node{number}"
            (directory / name).mkdir(exist_ok=True)
            machine = Host(
                directory / name,
                system=system,
                options=[*OPTIONS, f"--bind={directory}", *options],
                target="multi-user.target",
                network=f"/proc/{switch.pid}/ns/net",
            )
            lan.hosts[name] = stack.enter_context(machine)
            machine.write("/etc/hosts", names)
            machine.write("/etc/hostname", f"{name}\n")
            machine.write("/etc/systemd/system/lan.service", NETWORK_UNIT.format(address=f"{NETWORK}.{number}"))
            machine.sh(f"hostname {name}; systemctl enable --now lan")
        yield lan


def form_cluster(lan: Lan, options: str = "") -> None:
    """Install the working tree on machines with the host's root directory, and form a cluster of all of them."""
    programs = REPOSITORY / ".venv" / "bin"
    unit = (REPOSITORY / "packaging" / "clussvc.service").read_text().replace("/opt/clussvc/current/bin", str(programs))
    for machine in lan.hosts.values():
        machine.write("/etc/systemd/system/clussvc.service", unit)
        machine.sh(f"ln -sf {programs}/cluster {programs}/clussvc {programs}/nlb /usr/bin/")
    first, *others = lan.hosts
    founder = lan.hosts[first]
    founder.sh(f"cluster DEMO /create /ipaddr:{NETWORK}.1 /quorum:majority {options}; systemctl enable --now clussvc")
    eventually(lambda: " Up" in founder.run("cluster", "node").stdout, "the first node is up", timeout_s=120)
    for token, name in re.findall(r"(clj1-\S+) /node:(\w+)", founder.sh(f"cluster /addnodes:{','.join(others)}")):
        join = f"cluster /join:{token} /node:{name} /ipaddr:{NETWORK}.{name.removeprefix('node')}"
        lan.hosts[name].sh(f"{join}; systemctl enable --now clussvc")
    eventually(lambda: ", ".join(lan.hosts) in founder.sh("cluster /quorum"), "all nodes vote", timeout_s=120)
