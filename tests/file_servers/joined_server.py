"""A file server group on a lab cluster, and a client that uses it as a domain user."""

from __future__ import annotations

import itertools
import json
import shlex
import subprocess
from typing import Any

from cluster_cli.lab.lab import NETWORK, Node, eventually
from tests.lab.cluster import Cluster
from tests.lab.domain_controller import AD, PASSWORD, Domain

WAIT_S = 150.0
_numbers = itertools.count(1)


class JoinedServer:
    """A group from the template file-server on NODE1. Only its disk is online at first."""

    def __init__(self, cluster: Cluster, domain: Domain = AD) -> None:
        number = next(_numbers)
        self.cluster, self.lab, self.domain = cluster, cluster.lab, domain
        self.name, self.address = f"FS{number}", f"{NETWORK}.{150 + number}"
        self.host, self.resource = f"fs{number}.{domain.dns_name}", f"{self.name} Server"
        self.mount, self.image = f"/srv/{self.name}", self.new_disk(self.name)
        self.state = f"{self.mount}/.samba"
        self.password_file = self.lab.directory / "password"
        self.password_file.write_text(f"{PASSWORD}\n")
        self.owner: Node = self.lab[1]
        values = (f"address={self.address}/24", f"disk={self.image}")
        self.ok("group", self.name, "/create", "/node:NODE1", "/template:file-server", *values)
        self.ok("res", f"{self.name} Disk", "/online", "/wait:120")
        self.shell(f"install -d -m 777 {self.mount}/data")

    def new_disk(self, name: str) -> str:
        image = f"/srv/shared/{self.lab.directory.name}-{name}.img"
        done = self.lab[1].run("sh", "-c", f"truncate -s 64M {image} && mkfs.ext4 -qF {image}")
        assert not done.returncode, done.stderr
        return image

    def run(self, *words: str) -> subprocess.CompletedProcess[str]:
        """Run ``cluster`` on a node that is up, preferably not the owner."""
        node = next((each for each in self.lab.nodes if each.up and each is not self.owner), self.owner)
        return node.cluster(*words, timeout_s=2 * WAIT_S)

    def ok(self, *words: str) -> str:
        done = self.run(*words)
        assert not done.returncode, f"{words}\n{done.stdout}{done.stderr}"
        return done.stdout

    def refused(self, *words: str) -> str:
        done = self.run(*words)
        assert done.returncode, f"{words}\n{done.stdout}"
        return " ".join((done.stdout + done.stderr).split())

    def data(self, *words: str) -> Any:
        return json.loads(self.ok(*words, "--output", "json"))

    def login(self, user: str = "Administrator") -> tuple[str, ...]:
        return ("--user", user, "--password-file", str(self.password_file))

    def join_words(self, *options: str) -> tuple[str, ...]:
        return ("file-server", "join", self.name, "--domain", self.domain.dns_name, *self.login(), *options)

    def join(self, *options: str) -> JoinedServer:
        self.ok(*self.join_words(*options))
        return self.start()

    def start(self) -> JoinedServer:
        self.ok("group", self.name, "/online", "/wait:120")
        return self

    def move(self) -> None:
        target = next(each for each in self.lab.nodes if each is not self.owner)
        self.ok("group", self.name, f"/moveto:{target.name}", "/wait:120")
        self.owner = target

    def remove(self) -> None:
        self.ok("group", self.name, "/offline", "/wait:120")
        self.ok("group", "delete", self.name, "--force")

    def shell(self, script: str) -> str:
        """Run a script on the owner."""
        done = self.owner.run("sh", "-ec", script, timeout_s=WAIT_S)
        assert not done.returncode, f"{script}\n{done.stdout}{done.stderr}"
        return done.stdout.strip()

    def client(self, script: str) -> subprocess.CompletedProcess[str]:
        words = self.lab.enter_client("sh", "-ec", script)
        return subprocess.run(words, capture_output=True, text=True, timeout=WAIT_S, stdin=subprocess.DEVNULL)

    def kinit(self, user: str) -> None:
        """Give the client a new ticket cache of this user."""
        done = self.client(f"echo {PASSWORD} | kinit {user}@{self.domain.realm} && kvno cifs/{self.host}")
        assert not done.returncode, done.stderr

    def smb(self, commands: str, *, share: str = "data", ntlm: str = "") -> str:
        """Run smbclient with the client's ticket, or as the user ``ntlm``. Return "ok", or else its output."""
        login = "--use-kerberos=required -N"
        if ntlm:
            login = f"--use-kerberos=off -U {self.domain.workgroup}/{ntlm}%{PASSWORD}"
        done = self.client(f"smbclient //{self.host}/{share} -I {self.address} {login} -c {shlex.quote(commands)}")
        output = done.stdout + done.stderr
        return output if done.returncode or "NT_STATUS" in output else "ok"

    def warnings(self) -> str:
        """Return the problems of the group, as status shows them."""
        return json.dumps(self.data("group", "show", self.name), ensure_ascii=False)

    def wait_for_warning(self, text: str, *, present: bool = True) -> None:
        eventually(lambda: (text in self.warnings()) == present, f"{text!r} in status is {present}", timeout_s=WAIT_S)

    def wait_for_winbindd(self) -> None:
        """Wait until winbindd answers. The request does not touch its caches."""
        ping = ("nsenter", "-m", "-t", str(self.pids("smbd")[0]), "wbinfo", "--ping")
        eventually(lambda: not self.owner.run(*ping).returncode, "winbindd answers", timeout_s=WAIT_S)

    def pids(self, program: str) -> list[int]:
        """Return the processes on the owner that have this word and the server's run directory in their command."""
        found = self.owner.run("pgrep", "-f", f"{program} .*smb-{self.address}( |/|$)").stdout
        return sorted(map(int, found.split()))

    def failures(self) -> list[str]:
        events = self.data("events", "list", "--limit", "1000")["events"]
        own = [each for each in events if each["object"].startswith(f"{self.name} ")]
        assert own
        return [each["message"] for each in own if each["name"] == "resource.failed"]
