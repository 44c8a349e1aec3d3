"""A lab cluster of two nodes with the file server FILES, and Samba's clients."""

from __future__ import annotations

import contextlib
import subprocess
from collections.abc import Iterator
from pathlib import Path

from cluster_cli.lab.cluster import CommandFailed
from cluster_cli.lab.lab import NETWORK, Lab, environment
from tests.lab.cluster import Cluster

ADDRESS = f"{NETWORK}.210"
DISK = "/srv/FILES"
SETTINGS = f"{DISK}/.samba/smb.conf"
SERVER = "FILES Server"
USERS = ("anna", "otto", "vera")
PASSWORD = "secret"


class SambaCluster:
    """The cluster, and commands on its current owner and on the client."""

    def __init__(self, lab: Lab, file_system: str) -> None:
        self.lab, self.cluster, self.owner = lab, Cluster(lab), lab[1]
        self.cluster.form("vm")
        for node in lab.nodes:
            for uid, name in enumerate(USERS, 2001):
                assert 0 == node.run("useradd", "--uid", str(uid), "--gid", "users", name).returncode
        disk = self.image("files", file_system)
        values = (f"address={ADDRESS}/24", f"disk={disk}")
        self.command("group", "create", "FILES", "--node", "NODE1", "--template", "file-server", *values)
        self.command("resource", "start", "FILES Disk", "--timeout", "120")
        self.shell(f"install -d -m 777 {DISK}/data")
        self.command("group", "start", "FILES", "--timeout", "120")
        for name in USERS:
            self.add_user(name, SETTINGS)

    def command(self, *words: str) -> str:
        """Run the ``cluster`` program, and return all of its output. Raises CommandFailed."""
        done = self.lab[1].cluster(*words, timeout_s=180)
        if done.returncode:
            raise CommandFailed(self.lab[1], words, done)
        return done.stdout + done.stderr

    def image(self, name: str, file_system: str) -> Path:
        """Create a sparse file with a file system."""
        path = self.lab.directory / f"{name}.img"
        with path.open("wb") as file:
            file.truncate(2 << 30)
        subprocess.run([f"mkfs.{file_system}", "-q", str(path)], check=True, capture_output=True)
        return path

    def add_user(self, name: str, settings: str) -> None:
        """Give an account a Samba password."""
        self.shell(f"printf '{PASSWORD}\\n{PASSWORD}\\n' | smbpasswd -c {settings} -s -a {name}")

    def shell(self, script: str) -> str:
        """Run shell commands on the owner, and return their output."""
        done = self.owner.run("sh", "-ec", script, timeout_s=120)
        assert 0 == done.returncode, done.stdout + done.stderr
        return done.stdout

    def share(self, name: str, *values: str, mode: str = "777") -> None:
        """Bring a new share online, whose directory belongs to anna."""
        self.shell(f"install -d -o anna -m {mode} {DISK}/{name}")
        kind = ("--group", "FILES", "--type", "File Share")
        self.command("resource", "create", name, *kind, f"ShareName={name}", f"Path={name}", *values)
        self.command("resource", "add-dependency", name, SERVER)
        self.command("resource", "start", name, "--timeout", "120")

    def move(self) -> None:
        """Move the group to the other node."""
        self.owner = self.lab[3 - self.owner.number]
        self.command("group", "move", "FILES", self.owner.name, "--timeout", "120")

    def run(self, *words: str, timeout_s: float = 120) -> str:
        """Run a program on the client in the lab's directory, and return all of its output."""
        line = self.lab.enter_client("env", "-C", str(self.lab.directory), *words)
        pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        return subprocess.run(line, **pipes, errors="replace", timeout=timeout_s, check=False, env=environment()).stdout

    def client(self, share: str, command: str, *options: str, user: str = "anna", program: str = "smbclient") -> str:
        """Return the output of a command of smbclient or rpcclient. Without a user, it connects anonymously."""
        login = f"{user}%{PASSWORD}" if user else "%"
        return self.run(program, f"//{ADDRESS}/{share}".rstrip("/"), "-U", login, *options, "-c", command)

    def acl(self, share: str, path: str, *options: str, user: str = "anna") -> str:
        """Return the output of smbcacls."""
        return self.run("smbcacls", f"//{ADDRESS}/{share}", path, "-U", f"{user}%{PASSWORD}", *options)


@contextlib.contextmanager
def samba_cluster(directory: Path, file_system: str) -> Iterator[SambaCluster]:
    """Run the cluster in a new lab."""
    directory.chmod(0o755)
    with Lab(directory=directory, nodes=2, own_files=True) as lab:
        yield SambaCluster(lab, file_system)
