"""An Ansible control machine with the built collection, whose inventory is a lab."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from cluster_cli.lab.lab import REPOSITORY

RELEASE_DIRECTORY = "usr/local/lib/clussvc-release"
"""Where the stand-in package installs. It is private to each machine, as dpkg's database is."""

SSH = """#!/bin/bash
# Stand-in for ssh: the last two arguments are the host and the command.
host=${{*: -2:1}}
[[ ! -e {directory}/unreachable-$host ]] || {{ echo "No route to host" >&2; exit 255; }}
exec {directory}/lab/lab on "$host" "${{*: -1}}"
"""


@dataclass(frozen=True)
class Run:
    """The result of ansible-playbook."""

    status: int
    output: str

    @property
    def changed(self) -> set[str]:
        """The hosts on which a task reported a change."""
        return set(re.findall(r"^(\w+) +: ok=\d+ +changed=[1-9]", self.output, re.MULTILINE))


class ControlMachine:
    def __init__(self, directory: Path, inside: Sequence[str] = ()) -> None:
        """``inside`` is a command prefix that enters the network of the nodes."""
        self.directory, self._inside = directory, inside
        self.environment = {
            **{name: value for name, value in os.environ.items() if not name.startswith("ANSIBLE_")},
            "LC_ALL": "C.UTF-8",
            "ANSIBLE_HOME": str(directory / "home"),
            "ANSIBLE_INVENTORY": str(directory / "inventory.json"),
            "ANSIBLE_GATHERING": "explicit",
            "ANSIBLE_NOCOLOR": "1",
            "ANSIBLE_INTERNAL_POLL_INTERVAL": "0.05",
        }
        (directory / "ssh").write_text(SSH.format(directory=directory))
        (directory / "ssh").chmod(0o755)

    def ansible(self, program: str, *arguments: str | Path) -> Run:
        done = subprocess.run(
            [*self._inside, Path(os.environ["CLUSSVC_ANSIBLE_BIN"], f"ansible-{program}"), *arguments],
            env=self.environment,
            cwd=self.directory,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        with (self.directory / "ansible.log").open("a") as log:
            log.write(done.stdout)
        return Run(done.returncode, done.stdout)

    def succeed(self, program: str, *arguments: str | Path) -> Run:
        run = self.ansible(program, *arguments)
        assert run.status == 0, run.output[-6000:]
        return run

    def install_collection(self) -> None:
        self.succeed("galaxy", "collection", "build", REPOSITORY / "packaging/ansible")
        self.succeed("galaxy", "collection", "install", "--offline", *self.directory.glob("clussvc-cluster-*.tar.gz"))

    def lab(self, *words: str) -> str:
        command = [sys.executable, "-m", "cluster_cli.lab.main", "--dir", self.directory / "lab", *words]
        environment = {**os.environ, "PYTHONPATH": f"/{RELEASE_DIRECTORY}"} if words[0] == "up" else None
        done = subprocess.run(command, env=environment, capture_output=True, text=True)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def cluster(self, node: str, *words: str):
        return json.loads(self.lab("on", node, "cluster", "--output", "json", *words))

    def write_inventory(self, nodes: int, version: str) -> None:
        variables = {
            "ansible_ssh_executable": str(self.directory / "ssh"),
            "ansible_ssh_args": "",
            "ansible_ssh_transfer_method": "piped",
            "ansible_pipelining": True,
            "ansible_become": False,
            "ansible_remote_tmp": "/var/tmp/ansible",
            "ansible_python_interpreter": os.environ.get("CLUSSVC_NODE_PYTHON", "/usr/bin/python3"),
            "clussvc_cluster": "PAYROLL",
            "clussvc_timing_profile": "wan",
            "clussvc_package_file": str(self.package(version)),
        }
        hosts = {f"NODE{number}": {"clussvc_addresses": [f"10.77.0.1{number}"]} for number in range(1, nodes + 1)}
        (self.directory / "inventory.json").write_text(json.dumps({"clussvc": {"hosts": hosts, "vars": variables}}))

    def package(self, version: str, source: Path = REPOSITORY) -> Path:
        """Build a .deb that runs a source tree under this version. The lab's machines share /usr with the host, so
        they cannot install the real package.
        """
        root, package = self.directory / f"package-{version}", self.directory / f"clussvc_{version}.deb"
        files = {
            "DEBIAN/control": f"Package: clussvc\nVersion: {version}\nArchitecture: all\nDescription: Test\n",
            f"{RELEASE_DIRECTORY}/clussvc.dist-info/METADATA": f"Name: clussvc\nVersion: {version}\n",
            f"{RELEASE_DIRECTORY}/sitecustomize.py": (
                f"import sys\nsys.path.insert(1, {str(source)!r})\nimport clussvc\nclussvc.__version__ = {version!r}\n"
            ),
        }
        if not package.exists():
            for name, text in files.items():
                (root / name).parent.mkdir(parents=True, exist_ok=True)
                (root / name).write_text(text)
            subprocess.run(["dpkg-deb", "--build", root, package], check=True, capture_output=True)
        return package
