"""keepalived (VRRP version 3) as a contender. The server runs on every machine, and VRRP moves the address."""

from __future__ import annotations

import os
import signal
import subprocess
from pathlib import Path

from benchmarks.peers.contender import (
    NETMASK_BITS,
    address_owner,
    mount_private_directories,
    processes_named,
    server_command,
    server_of,
)
from cluster_cli.lab.lab import VIP, Lab, Node, environment

CONFIGURATION = """global_defs {{
    router_id {name}
    vrrp_version 3
    script_user root
    vrrp_garp_master_refresh 0
    # Without this, a master that was silent sends no gratuitous ARP when it takes the address back.
    vrrp_higher_prio_send_advert true
}}
vrrp_script answers {{
    script "{check}"
    interval 1
    timeout 1
    fall 1
    rise 1
}}
vrrp_instance WEB {{
    state BACKUP
    nopreempt
    interface eth0
    virtual_router_id 77
    priority {priority}
    advert_int {advert_s}
    virtual_ipaddress {{
        {address}/{bits} dev eth0
    }}
    track_script {{
        answers
    }}
}}
"""
CHECK = "#!/bin/bash\nexec 3<>/dev/tcp/127.0.0.1/80\n"


class Keepalived:
    """One VRRP instance with the address, and a script that checks the server."""

    faults = frozenset({"crash", "cut", "mute", "server", "move"})
    phase_s = 1.5
    hold_s = 6.0

    def __init__(self, lab: Lab, advert_s: str) -> None:
        self.name = f"keepalived {advert_s} s"
        self._lab = lab
        self._advert_s = advert_s
        self._processes: list[subprocess.Popen[bytes]] = []

    def begin(self) -> None:
        """Write the configurations and start everything."""
        check = self._lab.directory / "answers"
        check.write_text(CHECK)
        check.chmod(0o755)
        for node in self._lab.nodes:
            self._configuration(node).write_text(
                CONFIGURATION.format(
                    name=node.name,
                    check=check,
                    priority=150 - 10 * node.number,
                    advert_s=self._advert_s,
                    address=VIP,
                    bits=NETMASK_BITS,
                )
            )
            self.restart(node)

    @staticmethod
    def _configuration(node: Node) -> Path:
        return node.directory / "keepalived.conf"

    def _spawn(self, node: Node, *words: str) -> None:
        with (node.directory / "daemons.out").open("ab") as log:
            self._processes.append(
                subprocess.Popen(
                    node.enter(*words), stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment(), cwd="/"
                )
            )

    def ready(self) -> bool:
        """Return whether keepalived and the server run on every machine, and one machine has the address."""
        running = all(node.up and processes_named(node, "keepalived") and server_of(node) for node in self._lab.nodes)
        return running and address_owner(self._lab) is not None

    def active(self) -> Node | None:
        """Return the machine that has the address."""
        return address_owner(self._lab)

    def restart(self, node: Node) -> None:
        """Start the server, and then keepalived."""
        mount_private_directories(node, ())
        self.after(node)

    def move(self, source: Node, target: Node) -> None:
        """Stop keepalived cleanly on the source, because it has no move command."""
        del target
        for pid in processes_named(source, "keepalived"):
            os.kill(pid, signal.SIGTERM)

    def after(self, node: Node) -> None:
        """Start the server and keepalived if they are not running."""
        if server_of(node) is None:
            self._spawn(node, *server_command("WEB"))
        if not processes_named(node, "keepalived"):
            self._spawn(node, "keepalived", "-n", "-l", "-f", str(self._configuration(node)))

    def end(self) -> None:
        """Do nothing, because there are no helpers."""

    def version(self) -> str:
        """Return the names and versions of the contender's programs."""
        completed = subprocess.run(["keepalived", "--version"], capture_output=True, text=True, check=False)
        return (completed.stderr or completed.stdout).splitlines()[0]
