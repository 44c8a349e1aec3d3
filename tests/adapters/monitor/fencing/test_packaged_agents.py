"""Tests that every agent in the distribution's fence-agents package can be configured, and bad parameters are refused.

Agents run only for metadata and parameter validation, which contact no device.
"""

from __future__ import annotations

import shlex
import shutil
import subprocess
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import cache
from pathlib import Path

import click.testing
import pytest

from clussvc.admin.handlers.registry import make_handlers
from clussvc.admin.roles import Caller, Role
from clussvc.admin.server import AdminServer
from clussvc.model.ports.fence_agents import AgentMetadata
from clussvc.monitor.fencing.agents import read_metadata
from clussvc.service.workers.fencing import FencingManager
from cluster_cli.main import main
from tests.cli.fake_access import FakeAccess

TIMEOUT_MS = 120_000
"""There are many agents, and the machine may be busy."""


def shipped() -> list[str]:
    """Return the agents of the package, which some distributions split up. The list is empty if it is not installed."""
    if shutil.which("dpkg-query") is None:
        return []
    owned = subprocess.run(["dpkg-query", "-S", "/usr/sbin/fence_*"], capture_output=True, text=True, check=False)
    lines = (line.split(": ") for line in owned.stdout.splitlines() if line.startswith("fence-agents"))
    # fence_ack_manual is interactive and has no metadata.
    return sorted(name for _, path in lines if (name := Path(path).name) != "fence_ack_manual")


AGENTS = shipped()
pytestmark = pytest.mark.skipif(not AGENTS, reason="the package fence-agents is not installed")

BELIEVED = {"fence_kdump", "fence_ovh", "fence_rcd_serial"}
"""Agents that cannot verify that a machine is off."""


class WithAgents(FakeAccess):
    """A cluster whose first node has the real agents. They validate parameters, and device access is faked."""

    def __init__(self) -> None:
        super().__init__()
        self.validates = True
        self._fences = FencingManager(
            lambda ended: None, lambda node: (None, 0), holds_quorum=lambda: True, record=print
        )

    def fence_agent(self, agent):
        return metadata()[agent]

    def use_fence_device(self, device, action, timeout_ms):
        if action != "validate-all":
            super().use_fence_device(device, action, timeout_ms)
        elif self.validates:
            self._fences.use(device, action, self.config().node_name(device.node), timeout_ms=TIMEOUT_MS)

    def quarantine(self, name):
        """Put a node into quarantine."""
        config = self.config()
        node = replace(config.node_named(name), quarantined_until_ms=1 << 50)
        self._config = replace(config, nodes={**config.nodes, node.id: node})


@cache
def metadata() -> Mapping[str, AgentMetadata]:
    """Return the metadata of every agent, read once."""
    with ThreadPoolExecutor(4) as several:
        said = several.map(lambda agent: read_metadata(agent, timeout_ms=TIMEOUT_MS), AGENTS)
        return dict(zip(AGENTS, said, strict=True))


def create(agent: str, given: Mapping[str, str], *, verify: bool = True, validates: bool = True) -> dict[str, object]:
    """Create a device for NODE2 as ``cluster fence`` does. Return its parameters, or the refusal."""
    access = WithAgents()
    access.validates = validates
    servant = make_handlers(access, Caller(who="alice", role=Role.ADMINISTRATOR))["Fence"]
    private = [{"name": name, "text": text} for name, text in given.items()]
    common = [] if verify else [{"name": "Verify", "text": "0"}]
    answer = servant.create("request-1", "DEVICE", "NODE2", agent, common, private)
    device = access.config().fence_device_named("DEVICE")
    assert (device is None) == ("report" in answer)
    return dict(device.private) if device is not None else answer["report"]


def least(agent: str) -> dict[str, str]:
    """Return minimal parameters: the required ones, an address and a password, but not the machine's name."""
    known = metadata()[agent]
    ways_in = {"password", "ip"} & known.parameters
    return dict.fromkeys((known.required - {"action", known.machine_parameter}) | ways_in, "1")


@pytest.mark.parametrize(
    ("agent", "given", "timeout_ms"),
    [
        ("fence_ipmilan", {}, 20_000),
        ("fence_ipmilan", {"power_timeout": "45"}, 77_000),  # This includes the agent's power_wait of 2 s.
        ("fence_aws", {}, 90_000),
        ("fence_azure_arm", {}, 180_000),
    ],
)
def test_the_default_timeout_covers_the_power_timeout(agent: str, given: dict[str, str], timeout_ms: int) -> None:
    if agent not in AGENTS:
        pytest.skip(f"{agent} is not installed")
    access = WithAgents()
    access.validates = False
    servant = make_handlers(access, Caller(who="alice", role=Role.ADMINISTRATOR))["Fence"]
    private = [{"name": name, "text": text} for name, text in (least(agent) | given).items()]
    servant.create("request-1", "DEFAULT", "NODE2", agent, [], private)
    servant.create("request-2", "CHOSEN", "NODE2", agent, [{"name": "timeout", "text": "5000"}], private)

    assert [each.timeout_ms for each in access.config().fence_devices.values()] == [timeout_ms, 5_000]


def test_every_agent_can_be_configured() -> None:
    """The required parameters suffice. On a device with several machines, the node's name selects one."""
    assert set(AGENTS) >= {"fence_apc", "fence_ipmilan", "fence_scsi", "fence_virsh", *BELIEVED}
    for agent in AGENTS:
        given = least(agent)
        made = create(agent, given, verify=agent not in BELIEVED, validates=False)
        if agent == "fence_heuristics_ping":
            assert "does not fence" in made["message"]
            continue
        parameter = metadata()[agent].machine_parameter
        assert made == given | ({parameter: "NODE2"} if parameter else {}), agent


def test_agents_accept_what_they_are_given() -> None:
    """One agent of each parameter shape accepts its parameters, and a missing password is reported."""
    shapes = {}
    for agent in set(AGENTS) - {"fence_heuristics_ping"}:
        known = metadata()[agent]
        shapes.setdefault((known.required, known.machine_parameter, frozenset(least(agent))), agent)
    assert len(shapes) > 10
    with ThreadPoolExecutor(4) as several:
        made = several.map(lambda one: create(one, least(one), verify=one not in BELIEVED), shapes.values())
        assert [] == [report for report in made if "message" in report]
    refused = create("fence_apc", {"ip": "1", "username": "admin"})
    assert "You have to enter password" in refused["message"]
    refused = create("fence_ipmilan", least("fence_ipmilan") | {"lanplus": "perhaps"})
    assert "Ignoring option 'lanplus'" in refused["message"]


@pytest.mark.parametrize("agent", sorted(BELIEVED))
def test_agents_without_status_require_verify_off(agent: str) -> None:
    refused = create(agent, least(agent), validates=False)
    assert "set Verify=0" in refused["message"]


def test_deprecated_parameter_names_are_aliases() -> None:
    """Either name works alone, and giving both is refused."""
    old = {"ipaddr": "1", "login": "admin", "passwd": "secret", "port": "7"}
    assert create("fence_apc", old) == old
    refused = create("fence_apc", old | {"plug": "8"}, validates=False)
    assert "it is a synonym of port" in refused["message"]


def test_agents_that_leave_a_machine_running_are_known() -> None:
    """These cut off disks or the network, or infer the state from silence."""
    running = {agent for agent, known in metadata().items() if known.leaves_running}
    assert running >= {"fence_scsi", "fence_mpath", "fence_brocade", "fence_ifmib", "fence_crosslink"}
    assert not running & {"fence_ipmilan", "fence_apc", "fence_virsh", "fence_vmware_rest", "fence_sbd", "fence_kdump"}


def test_examples_of_the_documentation_run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Run every command of the page in order, with the agents that it names."""
    page = Path(__file__).resolve().parents[4] / "docs/how-to/fencing.md"
    lines = [line for line in map(str.strip, page.read_text().splitlines()) if line.startswith("cluster ")]
    assert len(lines) > 8
    monkeypatch.chdir(tmp_path)
    for name in ("ipmi-password", "pdu-password"):
        Path(name).write_text("secret\n")
    access, socket = WithAgents(), str(tmp_path / "admin.sock")
    with AdminServer(access, socket):
        for line in lines:
            if "clear-quarantine" in line:
                access.quarantine("NODE2")
            # Ensure that no example can reach a real node on this machine.
            ours = {"CLUSSVC_SOCKET": socket, "CLUSSVC_CONFIG": str(tmp_path / "node.toml"), "CLUSSVC_CERTS": None}
            runner = click.testing.CliRunner(env=ours | {"XDG_CONFIG_HOME": str(tmp_path)})
            result = runner.invoke(main, shlex.split(line)[1:])
            assert result.exit_code == 0, f"{line}: {result.output}"
