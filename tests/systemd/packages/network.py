"""Machines with systemd on a private network, and a client of their web service."""

from __future__ import annotations

import contextlib
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from tests.systemd.machine import Machine

ADDRESS = "192.0.2.50"
# The administrator's application. It is in Perl because that is the only interpreter of a minimal Debian.
SERVER = r"""#!/usr/bin/perl
use IO::Socket::INET;
$SIG{PIPE} = "IGNORE";
chomp(my $host = `hostname`);
open(my $starts, ">>", "/var/tmp/starts"); print $starts "$$\n"; close $starts;
my $listener = IO::Socket::INET->new(LocalPort => 8080, Listen => 64, ReuseAddr => 1) or die;
while (1) { my $client = $listener->accept or next; print $client "$host $$"; close $client }
"""
CLIENT = f"""
import socket, time
while True:
    try:
        with socket.create_connection(("{ADDRESS}", 8080), 10) as server:
            print(server.recv(100).decode() or "failed", flush=True)
    except OSError:
        print("failed", flush=True)
    time.sleep(0.02)
"""
# Long enough that a busy test host does not cause failovers of its own.
PROFILE = "/profile:wan"
CREATE_GROUP = (
    f"cluster group WEB /create /template:application user=root address={ADDRESS}/24 program=/usr/local/bin/myserver"
)


class Host(Machine):
    """A machine that takes shell commands."""

    def sh(self, line: str, *, fails: bool = False) -> str:
        """Run a line in a clean environment, check whether it fails, and return all its output."""
        shell = ["env", "-i", "PATH=/usr/sbin:/usr/bin", "HOME=/root", "sh", "-ec", f"cd; {line}"]
        completed = subprocess.run(
            [*self.enter_command(), *shell],
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=900,
        )  # fmt: skip
        assert bool(completed.returncode) == fails, f"{line}\n{completed.stdout}"
        return completed.stdout


@dataclass(frozen=True)
class Network:
    """Three machines, and the file in which the client records every reply."""

    hosts: dict[str, Host]
    log: Path
    at_switch: list[str]
    """The command prefix that enters the client's network namespace."""

    def replies(self) -> list[str]:
        """Return the replies so far. Each is ``HOST PID`` or ``failed``."""
        return self.log.read_text().split("\n")[:-1]

    def serving(self) -> str:
        """Return the host that gave the last reply, or ``failed``."""
        return ["failed", *self.replies()][-1].split()[0]


def host(directory: Path, system: Path, dist: Path, *options: str) -> Host:
    """Return a machine that has the artifacts in ``/srv/dist``."""
    directory.mkdir(exist_ok=True)
    options = ("--capability=CAP_NET_ADMIN", f"--bind-ro={dist}:/srv/dist", *options)
    return Host(directory, system=system, options=options)


@contextlib.contextmanager
def three_machines(directory: Path, system: Path, dist: Path) -> Iterator[Network]:
    """Boot node1 to node3. The client runs in the namespace of their switch."""
    with contextlib.ExitStack() as stack:
        bridge = "ip link add lan type bridge; ip address add 192.0.2.100/24 dev lan; ip link set lan up; echo; cat"
        switch = stack.enter_context(
            subprocess.Popen(["unshare", "--net", "sh", "-ec", bridge], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        )
        assert switch.stdout.readline()
        at_switch = ["nsenter", f"--target={switch.pid}", "--net"]
        network = Network({}, directory / "replies", at_switch)
        for number in (1, 2, 3):
            name = f"node{number}"
            machine = network.hosts[name] = stack.enter_context(
                host(directory / name, system, dist, f"--bind={directory}")
            )
            cable = f"ip link add {name} up master lan type veth peer name eth0 netns {machine.pid}"
            subprocess.run([*at_switch, *cable.split()], check=True)
            machine.sh(f"hostname {name}; ip address add 192.0.2.{number}/24 dev eth0; ip link set eth0 up")
            machine.write("/etc/hosts", "127.0.0.1 localhost\n" + "".join(f"192.0.2.{n} node{n}\n" for n in (1, 2, 3)))
            machine.write("/usr/local/bin/myserver", SERVER, mode=0o755)
        with network.log.open("w") as log:
            client = stack.enter_context(subprocess.Popen([*at_switch, sys.executable, "-c", CLIENT], stdout=log))
        stack.callback(client.kill)
        yield network


def enable_ssh(network: Network, key: Path) -> None:
    """Let root use ssh between the machines, with a new key."""
    subprocess.run(["ssh-keygen", "-qN", "", "-t", "ed25519", "-f", key], check=True)
    public = key.with_suffix(".pub").read_text()
    for machine in network.hosts.values():
        machine.write("/root/.ssh/id_ed25519", key.read_text(), mode=0o600)
        machine.write("/root/.ssh/authorized_keys", public)
        machine.write("/root/.ssh/known_hosts", f"node1,node2,node3 {public}")
        machine.sh(
            "mkdir -p /run/sshd;"
            "systemd-run /usr/sbin/sshd -Df /dev/null -h /root/.ssh/id_ed25519 -o 'Subsystem=sftp internal-sftp';"
            "timeout 60 sh -c 'until ss -Hltn | grep -q :22; do sleep 0.1; done'"
        )
