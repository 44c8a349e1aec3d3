"""Pre-flight validation over ssh of machines that are not nodes yet (``/nodes:HOST,...``)."""

from __future__ import annotations

import contextlib
import secrets
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from clussvc.api.results.history import FindingRow
from clussvc.diagnostics.validate import candidates
from clussvc.diagnostics.validate.network_paths import Networks, path_findings, paths_from
from clussvc.diagnostics.validate.rows import finding_row, worst_first
from clussvc.model.ids import NODES_MAX
from clussvc.model.settings import find_profile
from clussvc.model.win32 import Win32
from clussvc.plugin.commands.session import CommandFailed
from clussvc.setup.node_config import DEFAULT_PORT
from cluster_cli.remote import ssh


@dataclass(frozen=True, slots=True)
class Survey:
    """The findings about the machines, and the settings that were chosen for them."""

    hosts: dict[str, str]
    """The ssh host for each node name."""
    networks: Networks
    port: int
    profile: str
    findings: list[FindingRow]
    is_virtual: bool = False
    """Whether any of the machines runs on a hypervisor."""

    def node_arguments(self, name: str) -> list[str]:
        """Return a node's arguments for ``clussvc create`` and ``clussvc join``."""
        return [
            f"--node={name}",
            f"--port={self.port}",
            *(f"--address={each[name]}" for each in self.networks.values()),
        ]


def survey(
    machines: Sequence[str],
    given_port: str | None,
    profile: str | None,
    cluster: str = "",
    subnets: tuple[str, ...] = (),
) -> Survey:
    """Inspect the machines and the networks between them, without changing anything."""
    hosts = list(filter(None, machines))
    port, token = given_port or str(DEFAULT_PORT), secrets.token_hex(16)
    if not 0 < len(hosts) <= NODES_MAX or not port.isdecimal() or not 0 < int(port) < 65_536:
        raise CommandFailed(
            Win32.INVALID_PARAMETER, f"Name 1 to {NODES_MAX} machines, and a port from 1 to 65535.", "bad-argument"
        )
    with ThreadPoolExecutor(len(hosts)) as pool, contextlib.ExitStack() as stack:
        channels = [stack.enter_context(ssh.open_survey(host)) for host in hosts]
        replies = list(
            pool.map(lambda query: query({"topic": "facts", "cluster": cluster}) | query({"topic": "clock"}), channels)
        )
        if len({each["name"].casefold() for each in replies}) < len(hosts):
            names = ", ".join(each["name"] for each in replies)
            raise CommandFailed(
                Win32.INVALID_PARAMETER,
                f"The machines have the host names {names}; each needs a distinct name.",
                "bad-argument",
            )
        facts = {each["name"]: each for each in replies}
        queries, networks = dict(zip(facts, channels, strict=True)), candidates.common_networks(facts, subnets)
        requests = (
            {"topic": "host", "peers": candidates.peers_of(name, networks), "port": int(port)} for name in facts
        )
        for name, reply in zip(
            queries, pool.map(lambda query, request: query(request), channels, requests), strict=True
        ):
            facts[name] = reply | facts[name]
        listen = {"topic": "listen", "word": token, "port": int(port)}
        listeners = {
            name: query({**listen, "addresses": [each[name] for each in networks.values()]})
            for name, query in queries.items()
        }
        measured = pool.map(
            lambda name: queries[name]({"topic": "ways", "word": token, "ways": paths_from(name, networks, listeners)}),
            queries,
        )
        paths = [path for each in measured for path in each["ways"]]
    timing = find_profile(profile or candidates.timing_for(facts, paths).setting)
    found = worst_first(
        [*candidates.candidate_findings(facts, networks, listeners, timing), *path_findings(paths, timing.lease_ms)]
    )
    is_virtual = any(machine.get("virtual") for machine in replies)
    return Survey(
        dict(zip(facts, hosts, strict=True)),
        networks,
        int(port),
        timing.setting,
        [*map(finding_row, found)],
        is_virtual,
    )
