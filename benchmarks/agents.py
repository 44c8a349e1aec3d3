"""Which OCF agents of the distribution work: ``python -m benchmarks.agents [AGENT ...]`` prints a table of all.

Each that has settings in ``agents.toml`` lives its whole life as a resource of the type OCF Agent, as ``cluster restype
/check`` does it: start, monitor, stop, and again. It does so in namespaces of its own, without a network beyond one
unplugged cable and without the sockets of this machine, so nobody else is talked to. Needs root.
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

from clussvc.resources.types.ocf_program import Agent
from clussvc.service import trial

FOLDER: Final = Path("/usr/lib/ocf/resource.d/heartbeat")
KNOWN: Final = tomllib.loads(Path(__file__).with_suffix(".toml").read_text())
LIMIT_S: Final = 180
POSTGRESQL: Final = max(Path("/usr/lib/postgresql").glob("*/bin"), default=Path("/usr/bin"))

WORLD: Final = """
mount --rbind /sys/fs/cgroup /mnt && mount -t sysfs sysfs /sys && mount --rbind /mnt /sys/fs/cgroup && umount -l /mnt &&
mount -t tmpfs tmpfs /run && mkdir -p /run/lock /run/resource-agents /run/trial && chmod 755 /run /run/trial &&
mount -t tmpfs tmpfs /tmp && chmod 1777 /tmp && mount -t tmpfs tmpfs /dev/shm &&
ip link set lo up && ip link add eth0 type veth peer name eth1 && ip link set eth1 up && ip link set eth0 up &&
ip address add 10.77.0.1/24 dev eth0 && ip address add 10.77.0.2/24 dev eth0 &&
ip address add fd77::1/64 dev eth0 nodad && ip route add default via 10.77.0.254 && exec "$@"
"""
WORKS, FAILS, MISSING, BROKEN = "works", "fails", "something missing", "broken itself"


def judge(agent: str) -> tuple[str, str]:
    """What becomes of one agent, in a word and in a sentence."""
    if agent in KNOWN["never"]["agents"]:
        return "not tried", "it belongs to a cloud"
    known = Agent(provider="heartbeat", type=agent)
    if refused := known.refusal({}) or ("it needs a Leadership" if known.needs_leader else ""):
        return "refused", refused.split(": ", 1)[-1]
    if agent in KNOWN["tried"]:
        needs = KNOWN["tried"][agent].get("needs", "sh")
        return in_own_world(agent) if shutil.which(needs) else (MISSING, needs)
    needs = KNOWN["untried"].get(agent, "settings")
    if " " not in needs and shutil.which(needs) is None:
        return MISSING, needs
    return "not tried", f"it needs {needs}"


def in_own_world(agent: str) -> tuple[str, str]:
    """Run this module for the one agent where it can harm nobody."""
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
    words = [*unshare, "sh", "-c", WORLD, "sh", sys.executable, "-m", "benchmarks.agents", "--inside", agent]
    done = subprocess.run(words, capture_output=True, text=True, check=False, timeout=LIMIT_S)
    try:
        word, why = json.loads(done.stdout.splitlines()[-1])
    except (IndexError, ValueError):
        return FAILS, (done.stderr.strip().splitlines() or ["it says nothing"])[-1]
    return word, why


def live(agent: str) -> tuple[str, str]:
    """Its life, inside."""
    given = {name: value for name, value in KNOWN["tried"][agent].items() if name != "needs"}
    folder = Path(tempfile.mkdtemp(dir="/run/trial"))
    folder.chmod(0o755)
    for name, text in given.pop("files", {}).items():
        (folder / name).write_text(filled(text, folder))
    if before := given.pop("before", ""):
        subprocess.run(["sh", "-c", filled(before, folder)], cwd=folder, check=True)
    trial.POLLS_S = 1.5
    values = {name: filled(text, folder) for name, text in given.items()}
    outcome = trial.try_out("OCF Agent", agent, values)
    # What comes after its processes were killed is more than Pacemaker asks of an agent.
    steps = [step for step in outcome.steps if step.name not in ("terminate at last", "end of the monitor")]
    troubles = [f"{step.name}: {step.trouble}" for step in steps if step.trouble]
    if not troubles:
        took = {step.name: step.took_ms for step in outcome.steps}
        return WORKS, f"start {took['online']} ms, stop {took['offline']} ms"
    if any(words in troubles[0] for words in ("5 (something is not installed)", "Unable to load kernel")):
        return MISSING, troubles[0]
    return (FAILS if by_hand(agent, values) else BROKEN), troubles[0]


def by_hand(agent: str, values: dict[str, str]) -> bool:
    """Whether the agent starts its service when nobody but a shell calls it, with what the standard asks for."""
    known = Agent(provider="heartbeat", type=agent)
    environment = known.environment("by-hand", values, "", Path("/usr/sbin"))
    words = ["timeout", "20", str(known.path), "start"]
    return subprocess.run(words, env=environment, capture_output=True, check=False).returncode == 0


def filled(text: Any, folder: Path) -> str:
    """Settings hold braces of their own."""
    return str(text).replace("{folder}", str(folder)).replace("{postgresql}", str(POSTGRESQL))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("agents", nargs="*", metavar="AGENT")
    parser.add_argument("--inside", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.inside:
        print(json.dumps(live(options.inside)), flush=True)
        # Whatever is left ends with the world.
        os._exit(0)
    if not FOLDER.is_dir() or os.geteuid():
        sys.exit("benchmarks.agents: needs root, and the package resource-agents")
    counted: Counter[str] = Counter()
    print("| agent | | |\n|---|---|---|")
    for agent in options.agents or sorted(path.name for path in FOLDER.iterdir() if not path.name.startswith(".")):
        word, why = judge(agent)
        counted[word] += 1
        print(f"| {agent} | {word} | {' '.join(why.replace('|', '/').split())[:160]} |", flush=True)
    started = counted[WORKS] + counted[FAILS] + counted[BROKEN]
    print(f"\n{counted[WORKS]} of the {started} that were tried and have their programs work; {dict(counted)}")


if __name__ == "__main__":
    main()
