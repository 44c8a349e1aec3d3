"""OCF agent compatibility: ``python -m benchmarks.agents [AGENT ...]`` prints which agents of the distribution work.

Each agent with settings in ``agents.toml`` goes through a full lifecycle as an OCF Agent resource, as in ``cluster
restype /check``: start, monitor, stop, and again. It runs in private namespaces, with one unconnected interface and
without the host's sockets, so it cannot contact anything. Needs root.
"""

from __future__ import annotations

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
import tomllib
from collections import Counter
from pathlib import Path
from typing import Any, Final

from clussvc.resources.types.ocf.program import Agent
from clussvc.service.resource_types import resource_tester

AGENT_DIRECTORY: Final = Path("/usr/lib/ocf/resource.d/heartbeat")
KNOWN: Final = tomllib.loads(Path(__file__).with_suffix(".toml").read_text())
TIMEOUT_S: Final = 180
POSTGRESQL: Final = max(Path("/usr/lib/postgresql").glob("*/bin"), default=Path("/usr/bin"))

SANDBOX_SETUP: Final = """
mount --rbind /sys/fs/cgroup /mnt && mount -t sysfs sysfs /sys && mount --rbind /mnt /sys/fs/cgroup && umount -l /mnt &&
mount -t tmpfs tmpfs /run && mkdir -p /run/lock /run/resource-agents /run/trial && chmod 755 /run /run/trial &&
mount -t tmpfs tmpfs /tmp && chmod 1777 /tmp && mount -t tmpfs tmpfs /dev/shm &&
ip link set lo up && ip link add eth0 type veth peer name eth1 && ip link set eth1 up && ip link set eth0 up &&
ip address add 10.77.0.1/24 dev eth0 && ip address add 10.77.0.2/24 dev eth0 &&
ip address add fd77::1/64 dev eth0 nodad && ip route add default via 10.77.0.254 && exec "$@"
"""
WORKS, FAILS, MISSING, BROKEN = "works", "fails", "missing dependency", "agent is broken"


def classify(agent: str) -> tuple[str, str]:
    """Return the verdict for one agent, and a short explanation."""
    if agent in KNOWN["never"]["agents"]:
        return "not tried", "it needs a cloud provider"
    known = Agent(provider="heartbeat", type=agent)
    if refused := known.refusal({}) or ("it runs only as a promotable clone" if known.needs_promotion else ""):
        return "refused", refused.split(": ", 1)[-1]
    if agent in KNOWN["tried"]:
        needs = KNOWN["tried"][agent].get("needs", "sh")
        return run_sandboxed(agent) if shutil.which(needs) else (MISSING, needs)
    needs = KNOWN["untried"].get(agent, "settings")
    if " " not in needs and shutil.which(needs) is None:
        return MISSING, needs
    return "not tried", f"it needs {needs}"


def run_sandboxed(agent: str) -> tuple[str, str]:
    """Test one agent in private namespaces, by running this module there."""
    unshare = [
        "unshare",
        "--mount",
        "--net",
        "--pid",
        "--fork",
        "--kill-child",
        "--mount-proc",
        "--propagation",
        "private",
    ]
    args = [*unshare, "sh", "-c", SANDBOX_SETUP, "sh", sys.executable, "-m", "benchmarks.agents", "--inside", agent]
    completed = subprocess.run(args, capture_output=True, text=True, check=False, timeout=TIMEOUT_S)
    try:
        word, why = json.loads(completed.stdout.splitlines()[-1])
    except IndexError, ValueError:
        return FAILS, (completed.stderr.strip().splitlines() or ["no output"])[-1]
    return word, why


def run_lifecycle(agent: str) -> tuple[str, str]:
    """Run the lifecycle of an agent. Call it only inside the sandbox."""
    given = {name: value for name, value in KNOWN["tried"][agent].items() if name != "needs"}
    directory = Path(tempfile.mkdtemp(dir="/run/trial"))
    directory.chmod(0o755)
    for name, text in given.pop("files", {}).items():
        (directory / name).write_text(expand_placeholders(text, directory))
    if before := given.pop("before", ""):
        subprocess.run(["sh", "-c", expand_placeholders(before, directory)], cwd=directory, check=True)
    resource_tester.POLLS_S = 1.5
    values = {name: expand_placeholders(text, directory) for name, text in given.items()}
    outcome = resource_tester.run_resource_test("OCF Agent", agent, values)
    # Ignore the steps after the agent's processes were killed, because Pacemaker does not require them of an agent.
    steps = [step for step in outcome.steps if step.name not in ("final terminate", "cleanup")]
    problems = [f"{step.name}: {step.trouble}" for step in steps if step.trouble]
    if not problems:
        took = {step.name: step.took_ms for step in outcome.steps}
        return WORKS, f"start {took['online']} ms, stop {took['offline']} ms"
    if any(args in problems[0] for args in ("5 (not installed)", "Unable to load kernel")):
        return MISSING, problems[0]
    return (FAILS if starts_from_shell(agent, values) else BROKEN), problems[0]


def starts_from_shell(agent: str, values: dict[str, str]) -> bool:
    """Return whether the agent starts its service when called directly, with only the standard OCF environment."""
    known = Agent(provider="heartbeat", type=agent)
    environment = known.environment("by-hand", values, "", Path("/usr/sbin"))
    args = ["timeout", "20", str(known.path), "start"]
    return subprocess.run(args, env=environment, capture_output=True, check=False).returncode == 0


def expand_placeholders(text: Any, directory: Path) -> str:
    """Expand the placeholders of a setting. ``str.format`` cannot be used, because settings contain other braces."""
    return str(text).replace("{directory}", str(directory)).replace("{postgresql}", str(POSTGRESQL))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("agents", nargs="*", metavar="AGENT")
    parser.add_argument("--inside", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.inside:
        print(json.dumps(run_lifecycle(options.inside)), flush=True)
        # Remaining processes are killed with the sandbox.
        os._exit(0)
    if not AGENT_DIRECTORY.is_dir() or os.geteuid():
        sys.exit("benchmarks.agents: needs root, and the package resource-agents")
    counted: Counter[str] = Counter()
    print("| agent | | |\n|---|---|---|")
    for agent in options.agents or sorted(
        path.name for path in AGENT_DIRECTORY.iterdir() if not path.name.startswith(".")
    ):
        word, why = classify(agent)
        counted[word] += 1
        print(f"| {agent} | {word} | {' '.join(why.replace('|', '/').split())[:160]} |", flush=True)
    started = counted[WORKS] + counted[FAILS] + counted[BROKEN]
    print(f"\n{counted[WORKS]} of the {started} tested agents whose programs are installed work; {dict(counted)}")


if __name__ == "__main__":
    main()
