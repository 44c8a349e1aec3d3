"""Failover demo: three nodes keep a web server available while its owner crashes.

``clussvc demo`` (or ``script/demo``, which installs everything first) forms a cluster of three lab machines and creates
a group with an IP address, a web server and an application. A fourth machine fetches a page through that address a
hundred times a second while the demo crashes the owner. All cluster state shown comes from the ``cluster`` program. If
a step fails, the demo prints the end of each service log and exits with a non-zero status.

``--keep`` leaves the cluster running and prints commands to try.
"""

from __future__ import annotations

import argparse
import os
import select
import shlex
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from types import FrameType

import click

from clussvc.model.settings import AUTO, PROFILES
from cluster_cli.lab.cluster import (
    GROUP,
    NAME,
    STEP_TIMEOUT_S,
    TOKEN,
    WEB_RESOURCES,
    WEB_SERVER,
    WORKER,
    Cluster,
    CommandFailed,
)
from cluster_cli.lab.control_server import ControlServer
from cluster_cli.lab.lab import CLIENT_ADDRESS, VIP, Lab, LabError, Node, Probe, eventually
from cluster_cli.lab.probe import LIMIT_MS, RATE_HZ, longest_gap

QUIET_S = 1.0
"""How long every request must have succeeded before the next fault is injected."""
EVENTS_SHOWN = 12
MACHINE_COMMANDS = ("crash", "boot", "cut", "mute", "heal", "freeze", "thaw")


class Narrator:
    """Prints the progress of the demo, with the elapsed time."""

    def __init__(self) -> None:
        self._start_s = time.monotonic()

    def title(self, text: str) -> None:
        """Print a section heading."""
        click.echo()
        self._line(text, "bold cyan")

    def say(self, text: str, style: str = "") -> None:
        """Print one line of progress."""
        self._line(f"  {text}", style)

    def show(self, text: str) -> None:
        """Print the output of a program, indented."""
        click.echo()
        for line in text.rstrip().splitlines():
            click.echo(f"    {line}")
        click.echo()

    def command(self, words: str) -> None:
        """Print a command line."""
        self._line(f"  $ {words}", "green")

    def _line(self, text: str, style: str) -> None:
        words = style.split()
        colour = next((word for word in words if word != "bold"), None)
        elapsed = f"{time.monotonic() - self._start_s:6.1f} s "
        click.echo(f"{elapsed} {click.style(text, fg=colour, bold='bold' in words)}")


def run_command(narrator: Narrator, node: Node, *words: str) -> str:
    """Print a ``cluster`` command, run it against a node, and return its output. Raises CommandFailed."""
    narrator.command(shlex.join(("cluster", *words)))
    result = node.cluster(*words)
    if result.returncode:
        raise CommandFailed(node, words, result)
    return result.stdout


def run_demo(narrator: Narrator, lab: Lab, arguments: argparse.Namespace) -> None:
    """Run all steps of the demo."""
    cluster = Cluster(lab)
    form(narrator, cluster, arguments.profile)
    create_group(narrator, cluster)
    narrator.title("Starting a client")
    probe = lab.probe(rate_hz=RATE_HZ)
    start_s = time.monotonic()
    probe.wait_answered(since_s=start_s, answers=int(QUIET_S * RATE_HZ))
    narrator.say(f"{CLIENT_ADDRESS} fetches http://{VIP}/whoami {RATE_HZ} times a second. Each request uses a new")
    narrator.say(f"connection with a timeout of {LIMIT_MS} ms. Response: {probe.attempts()[-1].answer!r}.")
    outages_s = [crash_owner(narrator, cluster, probe, number) for number in range(1, arguments.rounds + 1)]
    if len(outages_s) > 1:
        narrator.title(
            f"{len(outages_s)} crashes: outage min {min(outages_s):.2f} s, median {statistics.median(outages_s):.2f} s,"
            f" max {max(outages_s):.2f} s"
        )
    attempts = probe.stop()
    answered = sum(1 for attempt in attempts if attempt.answer)
    narrator.title("Final state of the cluster")
    narrator.show(run_command(narrator, lab[1], "status"))
    narrator.say(f"The client sent {len(attempts)} requests and received {answered} responses.")
    cluster.check_worker()
    counted = len(cluster.worker_file.read_text().splitlines())
    narrator.say(f"The application counted to {counted} across the nodes, with no missing or duplicate number.")
    narrator.say(f"Outage seen by the client: {statistics.median(outages_s):.2f} s.", "bold")


def form(narrator: Narrator, cluster: Cluster, profile: str | None) -> None:
    """Form a cluster of the three machines."""
    lab = cluster.lab
    timing = f"timing profile {profile!r}" if profile else "default timing"
    narrator.title(f"Forming the cluster {NAME} on three machines ({timing})")
    first, *others = lab.nodes
    narrator.say("(The options that set each node's directories are omitted below.)")
    option = f" --profile {profile}" if profile else ""
    narrator.command(f"clussvc create --cluster {NAME}{option} --node {first.name} --address {first.address} ...")
    cluster.create(profile)
    narrator.say(f"{first.name} ({first.address}) is now a one-node cluster.")
    tokens = TOKEN.findall(run_command(narrator, first, "node", "add", *(node.name for node in others)))
    for node, token in zip(others, tokens, strict=True):
        narrator.command(f"clussvc join {token[:16]}... --node {node.name} --address {node.address} ...")
        cluster.join(node, token)
        eventually(
            lambda name=node.name: cluster.node_states(first).get(name) == "Up",  # type: ignore[misc]
            f"{node.name} joins",
            timeout_s=STEP_TIMEOUT_S,
        )
        narrator.say(f"{node.name} ({node.address}) is up.")
    cluster.wait_all_up()


def create_group(narrator: Narrator, cluster: Cluster) -> None:
    """Create the group of three resources and bring it online on its first preferred owner."""
    narrator.title(f"Creating the group {GROUP}: an IP address, a web server that depends on it, and an application")
    first = cluster.lab[1]
    run = partial(run_command, narrator, first)
    ip, server, worker = WEB_RESOURCES
    run("group", "create", GROUP, "AutoFailbackType=1", "FailbackDelay=0")
    run("group", "set-owners", GROUP, *(node.name for node in cluster.lab.nodes))
    for name, type_, *properties in (
        (ip, "IP Address", f"Address={VIP}", "SubnetMask=255.255.255.0"),
        (server, "Generic Script", f"ScriptFilepath={WEB_SERVER}"),
        (worker, "Generic Application", f"CommandLine={sys.executable} {WORKER} {cluster.worker_file}"),
    ):
        run("resource", "create", name, "--group", GROUP, "--type", type_, *properties)
    run("resource", "add-dependency", server, ip)
    run("resource", "add-dependency", worker, server)
    run("group", "start", GROUP, "--on", first.name, "--timeout", "10min")
    narrator.show(run("resource", "list", "--all"))


def crash_owner(narrator: Narrator, cluster: Cluster, probe: Probe, number: int) -> float:
    """Crash the owner, show and explain the failover, and then fail back. Return the outage in seconds."""
    lab = cluster.lab
    owner = cluster.owner(on=lab[1])
    observer = next(node for node in lab.nodes if node is not owner)
    cursor = last_event(cluster, observer)
    narrator.title(f"Crash {number}: unplugging {owner.name}, the owner of {GROUP}, and killing all its processes")
    fault_s = time.monotonic()
    owner.crash()
    probe.wait_answered(since_s=fault_s, answers=int(QUIET_S * RATE_HZ))
    gap = longest_gap(probe.attempts(), since_s=fault_s)
    assert gap is not None
    narrator.say(f"{gap.after.node} now responds. Client-visible outage: {gap.length_s:.2f} s.", "bold yellow")
    assert gap.after.node is not None and gap.after.node != owner.name, (
        f"{gap.after.node} still responds although it was crashed"
    )
    cluster.wait_group(gap.after.node, on=observer)
    narrator.say(f"The next commands run on {observer.name}.")
    show_events(narrator, observer, cursor)
    narrator.show(run_command(narrator, observer, "group", "explain", GROUP))
    rejoin_and_fail_back(narrator, cluster, probe, owner, observer)
    return gap.length_s


def rejoin_and_fail_back(narrator: Narrator, cluster: Cluster, probe: Probe, owner: Node, observer: Node) -> None:
    """Boot the crashed machine, and wait until it has rejoined and the group has failed back."""
    cursor = last_event(cluster, observer)
    narrator.title(f"Booting {owner.name} again")
    return_s = time.monotonic()
    owner.boot()
    owner.start_service()
    cluster.wait_nodes({node.name: "Up" for node in cluster.lab.nodes}, on=observer)
    narrator.say(f"{owner.name} is Up again after {time.monotonic() - return_s:.1f} s.")
    cluster.wait_group(owner.name, on=observer)
    failback_s = time.monotonic()
    cluster.wait_all_up()
    probe.wait_answered(since_s=failback_s, answers=int(QUIET_S * RATE_HZ))
    gap = longest_gap(probe.attempts(), since_s=return_s)
    assert gap is not None
    narrator.say(
        f"Failback: {GROUP} is back on its preferred owner {owner.name}. Outage: {gap.length_s:.2f} s.",
        "bold yellow",
    )
    show_events(narrator, observer, cursor)


def show_events(narrator: Narrator, node: Node, cursor: int) -> None:
    """Show the first events after the cursor."""
    narrator.show(run_command(narrator, node, "events", "list", "--after", str(cursor), "--limit", str(EVENTS_SHOWN)))


def last_event(cluster: Cluster, node: Node) -> int:
    """Return the cursor of the newest event."""
    newest = cluster.query("events", "/limit:1", on=node)
    return int(newest["cursor"]) if newest else 0


# --- keeping the cluster running --------------------------------------------------------------------------------------


def keep(narrator: Narrator, lab: Lab) -> None:
    """Keep the cluster running until Ctrl-C. Users control the machines as with ``script/lab``, or through a FIFO."""
    server = ControlServer(lab)
    server.enabled = {node.name for node in lab.nodes}
    control = lab.directory / "machines"
    os.mkfifo(control)
    program = Path(sys.executable).with_name("cluster")
    narrator.title("The cluster keeps running until you press Ctrl-C. In another terminal:")
    narrator.show(
        f"alias lab={shlex.quote(str(lab.directory / 'lab'))}\n"
        f"lab on {lab[2].name}        # a shell on that machine\n"
        f"lab crash {lab[1].name}; lab on client curl http://{VIP}/whoami; lab boot {lab[1].name}\n"
        "lab --help\n\n"
        "Or administer the cluster from outside the machines:\n"
        f"export CLUSSVC_SOCKET={lab[2].socket}\n"
        f"alias cluster={shlex.quote(str(program))}\n"
        "cluster status\n"
        f"cluster group move {GROUP} {lab[2].name}\n"
        f"cluster simulate node {lab[2].name} down\n"
        f"cluster group explain {GROUP}\n"
        "cluster events list --follow\n\n"
        f"(That is the socket of {lab[2].name}. The others are"
        f" {lab.directory}/n1/admin.sock and {lab.directory}/n3/admin.sock.)\n\n"
        f"Control the machines from any terminal ({', '.join(MACHINE_COMMANDS)}; ask sends a request):\n"
        f"  echo crash NODE1 > {control}\n"
        f"  echo boot NODE1 > {control}\n"
        f"  echo ask > {control}\n"
        f"Logs: {lab.directory}/n1/data/service.log and so on."
    )
    # Opened for reading and writing, so that the FIFO never reports end of file.
    with open(os.open(control, os.O_RDWR | os.O_NONBLOCK), "rb", buffering=0) as pipe:
        while not server.down:
            if server.listener.fileno() in select.select([pipe.fileno(), server.listener.fileno()], [], [])[0]:
                server.serve_one()
            for line in (pipe.read(4096) or b"").decode(errors="replace").splitlines():
                try:
                    narrator.say(run_machine_command(lab, line.split()))
                except (AssertionError, LabError) as problem:
                    narrator.say(str(problem), "red")


def run_machine_command(lab: Lab, words: list[str]) -> str:
    """Execute one command from the FIFO, and return a line that describes the result."""
    if words == ["ask"]:
        return fetch_page(lab)
    if len(words) != 2 or words[0] not in MACHINE_COMMANDS or words[1].upper() not in {one.name for one in lab.nodes}:
        return f"unknown command {' '.join(words)!r}; use one of {', '.join(MACHINE_COMMANDS)} with a node, or 'ask'"
    what, node = words[0], lab.named(words[1].upper())
    if what == "boot":
        node.boot()
        node.start_service()
    else:
        act: Callable[[], None] = getattr(node, what)
        act()
    return f"{what} {node.name}: done"


def fetch_page(lab: Lab) -> str:
    """Send one request from the client machine, and describe the result."""
    program = f"import urllib.request as r; print(r.urlopen('http://{VIP}/whoami', timeout=2).read().decode().strip())"
    completed = subprocess.run(
        lab.enter_client(sys.executable, "-c", program), capture_output=True, text=True, timeout=20, check=False
    )
    return (
        f"the client received {completed.stdout.strip()!r}"
        if completed.returncode == 0
        else "the client received no response"
    )


# --- command line -----------------------------------------------------------------------------------------------------


def demo_parser() -> argparse.ArgumentParser:
    """Declare the options of the demo."""
    parser = argparse.ArgumentParser(
        prog="demo", description="Form a cluster of three lab machines, and crash the node that runs a web server."
    )
    parser.add_argument(
        "--keep", action="store_true", help="keep the cluster running until Ctrl-C, to try commands on it"
    )
    parser.add_argument("--profile", choices=[AUTO, *sorted(PROFILES)], help="timing profile (default: auto)")
    parser.add_argument("--rounds", type=int, default=1, help="how many times to crash the owner (default: 1)")
    return parser


def parse(words: list[str] | None = None) -> argparse.Namespace:
    """Parse the options of the demo."""
    parser = demo_parser()
    arguments = parser.parse_args(words)
    if not 1 <= arguments.rounds <= 1000:
        parser.error("--rounds must be between 1 and 1000")
    return arguments


def _lab(narrator: Narrator, directory: Path, *, keep: bool) -> Lab:
    """Create the lab. With ``keep``, each machine gets its own /etc and /var if the system permits overlay mounts."""
    if keep:
        try:
            return Lab(directory=directory / "own", own_files=True)
        except LabError as problem:
            narrator.say(
                f"The machines share this computer's /etc and /var; run as root to change that. {problem}", "yellow"
            )
    return Lab(directory=directory)


def _exit_on_signal(number: int, _: FrameType | None) -> None:
    raise SystemExit(128 + number)


def main() -> int:
    """Run the demo. Return 0 on success, 1 if a step failed, and 128 plus the signal number if interrupted."""
    arguments = parse()
    signal.signal(signal.SIGTERM, _exit_on_signal)
    signal.signal(signal.SIGHUP, _exit_on_signal)
    narrator = Narrator()
    with tempfile.TemporaryDirectory(prefix="lab-", ignore_cleanup_errors=True) as directory:
        try:
            with _lab(narrator, Path(directory), keep=arguments.keep) as lab:
                try:
                    run_demo(narrator, lab, arguments)
                    if arguments.keep:
                        keep(narrator, lab)
                except (AssertionError, subprocess.TimeoutExpired) as problem:
                    narrator.say(f"The demo failed: {problem}", "bold red")
                    for node in lab.nodes:
                        click.echo(node.tail())
                    return 1
        except LabError as problem:
            narrator.say(str(problem), "bold red")
            return 1
        except KeyboardInterrupt:
            narrator.say("Interrupted. Shutting down the lab.")
            return 0 if arguments.keep else 130
    return 0


if __name__ == "__main__":
    sys.exit(main())
