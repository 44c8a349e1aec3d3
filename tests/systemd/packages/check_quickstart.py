"""The installation page and the quickstart, followed as written on three machines that have no checkout."""

import re
import subprocess
import sys
from itertools import takewhile

import pytest

from cluster_cli.lab.lab import REPOSITORY, WaitTimeout, eventually
from tests.docs.pages import DOCS, code_blocks
from tests.guides.markup import Checks, parse, split_commands
from tests.systemd.packages.archive import Archive
from tests.systemd.packages.conftest import minimal_root
from tests.systemd.packages.network import three_machines

PAGES = DOCS / "getting-started"
BLOCKS = {
    "deb": ["apt-get install ./clussvc_"],
    "wheel": ["-m venv", ".whl", "ln -sf "],
    "git": ["-m venv", "git+URL", "ln -sf "],
}
"""For each source, a piece of each block of the installation page that applies to it."""


@pytest.fixture(scope="module")
def downloads(dist, tmp_path_factory):
    """A directory that stands in for the network: the artifacts, a clone, and the wheels that pip would download."""
    directory = tmp_path_factory.mktemp("downloads")
    (wheel,) = dist.glob("*x86_64.whl")
    download = [sys.executable, "-m", "pip", "wheel", "-q", "--wheel-dir", directory / "index"]
    subprocess.run([*download, wheel, "setuptools"], check=True)
    (directory / "index" / wheel.name).rename(directory / wheel.name)
    subprocess.run(["cp", *dist.glob("*.deb"), directory], check=True)
    subprocess.run(["git", "clone", "-q", "--bare", REPOSITORY, directory / "clone"], check=True)
    return directory


def shell(machine, command, umask):
    """Return the exit code and the output of a command in root's usual environment."""
    variables = [
        "PATH=/usr/local/bin:/usr/sbin:/usr/bin",
        "HOME=/root",
        "CLUSSVC_WAIT=yes",  # As at a terminal.
        "PIP_NO_INDEX=1",
        "PIP_FIND_LINKS=/srv/dist/index",
    ]
    words = [*machine.enter_command(), "env", "-i", *variables, "bash", "-ec", f"umask {umask}; cd; {command}"]
    return run(words)


def run(words):
    done = subprocess.run(
        words, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=900
    )
    return done.returncode, done.stdout


def install(machine, archive, source, umask):
    blocks = [text for _, text in code_blocks(PAGES / "installation.md")]
    archive.run_on(machine, "install", "-y", "python3")  # The quickstart's web server.
    machine.sh("cp /srv/dist/clussvc* .")
    variables = ""
    for piece in BLOCKS[source]:
        (block,) = [text for text in blocks if piece in text]
        for command in split_commands(block):
            if packages := re.fullmatch(r"apt-get install ([\w -]+)", command):
                archive.run_on(machine, "install", "-y", *packages[1].split())
            elif command.startswith("umask "):
                umask = command.split()[1]  # It lasts for this login. The quickstart is followed in another.
            elif command.startswith("release="):
                variables = f"{command}; "
            elif not command.startswith(("dnf ", "zypper ")):
                exit_code, output = shell(machine, variables + command.replace("URL", "file:///srv/dist/clone"), umask)
                assert 0 == exit_code, f"{command}\n{output}"


def perform(network, machine, command, checks, umask):
    """Run one command of the quickstart, and return its output."""
    outputs = []

    def problem():
        if machine == "client":
            exit_code, output = run([*network.at_switch, "env", "no_proxy=*", "sh", "-c", command])
        else:
            exit_code, output = shell(network.hosts[machine.lower()], command, umask)
        outputs.append(output)
        return checks.problem(exit_code, output)

    if checks.wait:
        try:
            eventually(lambda: not problem(), f"{command} has the expected result", timeout_s=120)
        except WaitTimeout as timeout:
            timeout.add_note(f"{problem()}\n{outputs[-1]}")
            raise
    else:
        assert "" == problem(), f"{command}\n{outputs[-1]}"
    return outputs[-1]


@pytest.mark.parametrize("umask", ["022", "077"])
@pytest.mark.parametrize("source", BLOCKS)
def test_an_installation_follows_the_quickstart_through_a_failover(source, umask, downloads, tmp_path):
    page = (PAGES / "quickstart.md").read_text().replace("10.77.0.1", "192.0.2.").replace("10.77.0.", "192.0.2.")
    # A busy test host must not cause failovers of its own.
    tokens = {"cluster create PAYROLL": "cluster create PAYROLL --profile wan"}
    archive = Archive(tmp_path, "bookworm")
    system = minimal_root("bookworm")
    subprocess.run([REPOSITORY / "script/install-python", system], check=True)
    with three_machines(tmp_path, system, downloads) as network:
        for machine in network.hosts.values():
            install(machine, archive, source, umask)

        for step in takewhile(lambda step: "script/lab boot" not in step.commands[0], parse(page)):
            (name,) = step.machines
            if step.commands == ("script/lab crash NODE1",):
                (network.hosts["node1"].cgroup / "cgroup.kill").write_text("1")
                continue
            for command in step.commands:
                checks = step.checks if command is step.commands[-1] else Checks()
                for placeholder, value in tokens.items():
                    command = command.replace(placeholder, value)
                if step.stdin:
                    command += f" <<'END'\n{step.stdin}END"
                output = perform(network, name, command, checks, umask)
                tokens |= {word: re.search(pattern, output)[1] for word, pattern in checks.save}

        assert "Version 1" in perform(network, "client", "curl -s http://192.0.2.200:8000/", Checks(), umask)
