"""Snapshot tests of the commands' output and exit codes.

Each file in ``screens/`` is a scenario on a fresh cluster of three nodes. A line ``$ ...`` is a shell command, followed
by its output and by ``=> N``, its exit code. A line ``% ...`` injects an event into the cluster. Run pytest with
``--rewrite`` to record the actual output, and review the difference as a change of the product.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator
from pathlib import Path
from unittest import mock

import click.testing
import pytest

from clussvc.admin.server import AdminServer
from cluster_cli.main import main
from cluster_cli.nlb_main import main as nlb_main
from tests.cli.declared_results import record_answers, validate
from tests.cli.fake_access import FIRST_TYPES, FakeAccess, marker
from tests.cli.fake_nlb_host import BALANCING

SCREENS = Path(__file__).parent / "screens"
PROGRAMS = {"cluster": main, "nlb": nlb_main}
SCENARIOS = sorted(path.stem for path in SCREENS.glob("*.txt"))


def inject(access: FakeAccess, words: list[str]) -> None:
    """Inject the event of a ``%`` line."""
    match words:
        case ["hold"]:
            access.hold = True
        case ["planner"]:
            access.planned = True
        case ["settle"]:
            access.hold = False
            access.settle()
        case ["failing", *names]:
            access.failing = set(names)
        case ["package", name, package]:
            access.package_types.append(marker(name, package))
        case ["missing", what]:
            access.missing = (what,)
        case ["broken", device, why]:
            access.broken_devices[device] = why
        case ["liar", device]:
            access.liars.add(device)
        case ["occupied", place]:
            access.occupied.add(place)
        case ["quorum", "lost"]:
            access.quorum = False
        case ["network"]:
            access.add_network()
        case ["trouble", name, why]:
            access.report_interfaces(name, why)
        case ["misses", name, *others]:
            access.report_interfaces(name, "", tuple(others))
        case ["balancing", state]:
            access.balancer = BALANCING[state]
        case ["in-step", name, *nodes]:
            access.report_in_sync(name, *nodes)
        case ["unready", node, *pairs]:
            access.replies[node] = {
                "problems": {name: [why] for name, why in zip(pairs[::2], pairs[1::2], strict=True)}
            }
        case ["kill", name]:
            access.kill(name)
        case _:
            raise AssertionError(f"unknown happening: {words}")


def shown(output: str, directory: Path) -> list[str]:
    """Return the output lines without what varies between runs: ids, times and the test's directory."""
    text = output.replace(str(directory), "FOLDER")
    text = re.sub(r"[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}", "IDENTIFIER", text)
    text = re.sub(r"(Current time +=) [-0-9: ]{19}", r"\1 NOW", text)
    text = re.sub(r"(\(|State: .* for )[0-9.]+ (?:s|min|h|d)( ago\)|$)", r"\1AGE\2", text, flags=re.MULTILINE)
    return text.rstrip("\n").split("\n") if text.strip("\n") else []


def play(scenario: list[str], access: FakeAccess, socket: Path, directory: Path) -> Iterator[str]:
    """Run a scenario, and yield its lines with the actual output."""
    runner = click.testing.CliRunner(
        env={
            "CLUSSVC_SOCKET": str(socket),
            "XDG_CONFIG_HOME": str(directory),
            "CLUSSVC_CERTS": None,
            # Ensure that no scenario can touch a real node on this machine.
            "CLUSSVC_CONFIG": str(directory / "node.toml"),
        }
    )
    expected_follows = False
    for line in scenario:
        if line.startswith("% "):
            inject(access, shlex.split(line[2:]))
        elif line.startswith("$ "):
            words = shlex.split(line[2:].replace("FOLDER", str(directory)))
            # The fake nodes never confirm a quorum disk.
            with mock.patch("cluster_cli.commands.nodes.quorum.CHANGE_S", 0):
                result = runner.invoke(PROGRAMS[words[0]], words[1:])
            yield line
            yield from shown(result.output, directory)
            yield f"=> {result.exit_code}"
            expected_follows = True
            continue
        elif expected_follows:
            expected_follows = not line.startswith("=> ")
            continue
        yield line


LISTS_TYPES = ("refusals", "status", "types")


@pytest.mark.parametrize("name", SCENARIOS)
def test_scenario_output_matches(name: str, rewrite: bool, tmp_path: Path, monkeypatch) -> None:
    answers = record_answers(monkeypatch)
    path = SCREENS / f"{name}.txt"
    scenario = path.read_text().rstrip("\n").split("\n")
    access = FakeAccess(types=FIRST_TYPES if name in LISTS_TYPES else None)
    socket = tmp_path / "admin.sock"
    with AdminServer(access, socket):
        observed = list(play(scenario, access, socket, tmp_path))
    for declaration, answer in answers:
        validate(declaration, answer)
    if rewrite:
        path.write_text("\n".join(observed) + "\n")
        return
    assert scenario == observed


def test_scenario_files_are_found() -> None:
    assert len(SCENARIOS) >= 12
