"""``/nodes:HOST,...``: validate machines, make a cluster of them, or add them to one, from anywhere."""

from __future__ import annotations

import contextlib
import ipaddress
import json
import secrets
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass
from typing import Any

from clussvc.admin.client import certificate_folder
from clussvc.global_update.names import check_name
from clussvc.insight import founding
from clussvc.insight.findings import FAIL, PASS, worst_first
from clussvc.insight.ways import Networks, of_ways, ways_of
from clussvc.model.ids import NODES_MAX
from clussvc.model.settings import find_profile
from clussvc.setup.node_file import DEFAULT_PORT
from cluster_cli import machines
from cluster_cli.commands import certificates, examining, node
from cluster_cli.render import Screen
from cluster_cli.session import STATUS_PENDING, Failed, Progress, Session
from cluster_cli.syntax import Invocation, split_list

UP_WITHIN_S = 120.0


@dataclass(frozen=True, slots=True)
class Survey:
    """What was found, and chosen by that."""

    hosts: dict[str, str]
    """By the names that the nodes get."""
    networks: Networks
    port: int
    profile: str
    findings: list[dict[str, Any]]

    def place(self, name: str) -> list[str]:
        """For ``clussvc create`` and ``join``."""
        return [
            f"--node={name}",
            f"--port={self.port}",
            *(f"--address={each[name]}" for each in self.networks.values()),
        ]


def survey(invocation: Invocation, cluster: str = "", subnets: tuple[str, ...] = ()) -> Survey:
    """Changes nothing."""
    hosts = list(filter(None, split_list(invocation.argument("nodes") or "")))
    port, word = invocation.argument("port") or str(DEFAULT_PORT), secrets.token_hex(16)
    if not 0 < len(hosts) <= NODES_MAX or not port.isdecimal() or not 0 < int(port) < 65_536:
        raise Failed(87, f"Name 1 to {NODES_MAX} machines, and a port from 1 to 65535.", "bad-argument")
    with ThreadPoolExecutor(len(hosts)) as pool, contextlib.ExitStack() as stack:
        lines = [stack.enter_context(machines.surveyed(host)) for host in hosts]
        said = list(pool.map(lambda ask: ask({"topic": "facts", "cluster": cluster}) | ask({"topic": "clock"}), lines))
        if len({each["name"].casefold() for each in said}) < len(hosts):
            names = ", ".join(each["name"] for each in said)
            raise Failed(87, f"The machines call themselves {names}; each needs a name of its own.", "bad-argument")
        facts = {each["name"]: each for each in said}
        asks, networks = dict(zip(facts, lines, strict=True)), founding.common_networks(facts, subnets)
        listen = {"topic": "listen", "word": word, "port": int(port)}
        ears = {
            name: ask({**listen, "addresses": [each[name] for each in networks.values()]}) for name, ask in asks.items()
        }
        measured = pool.map(
            lambda name: asks[name]({"topic": "ways", "word": word, "ways": ways_of(name, networks, ears)}), asks
        )
        ways = [way for each in measured for way in each["ways"]]
    timing = find_profile(invocation.argument("profile") or founding.timing_for(facts, ways).profile)
    found = worst_first([*founding.of_candidates(facts, networks, ears, timing), *of_ways(ways, timing.lease_ms)])
    return Survey(dict(zip(facts, hosts, strict=True)), networks, int(port), timing.profile, [*map(asdict, found)])


def create(invocation: Invocation, session: Session, name: str) -> Screen:
    """Afterwards this account has a certificate for it."""
    if bad := check_name("cluster", name):
        raise Failed(bad.status, bad.message, bad.code)
    folder = certificate_folder(name)
    if (folder / "key.pem").exists():
        raise Failed(87, f"{folder} has the certificate of another cluster; move it away first.", "bad-argument")
    found = _approved(invocation, session, name)
    (first, host), *others = found.hosts.items()
    session.progress(
        f"Creating {name} on {first}, with the networks {', '.join(found.networks)} and the profile {found.profile}..."
    )
    words = [f"--quorum={invocation.argument('quorumresource') or 'majority'}", *["--force"] * invocation.has("force")]
    words += [f"--max-log-size={invocation.argument('maxlogsize') or 0}", f"--profile={found.profile}"]
    machines.run(host, "clussvc", "create", f"--cluster={name}", *words, *found.place(first))
    _start(host)
    made = machines.run(
        host,
        "cluster",
        "--output=json",
        "admincert",
        certificates.account(),
        "/role:administrator",
        "/folder:-",
        "/wait",
    )
    certificates.keep(json.JSONDecoder().raw_decode(made, made.index('{\n  "'))[0], None)
    if len(others) == 1 and not invocation.argument("quorumresource"):
        session.remark(f"Two nodes need a witness to bear the loss of one: cluster {name} /quorum /witness:PATH")
    return _join(session, found, dict(others))


def add(invocation: Invocation, session: Session) -> Screen:
    """On the networks that the cluster has, in their order."""
    networks = [each for each in session.call("Network", "status") if each["address"]]
    subnets = tuple(str(ipaddress.ip_network(f"{each['address']}/{each['mask']}")) for each in networks)
    found = _approved(invocation, session, session.call("Cluster", "version")["cluster"], subnets)
    if tuple(found.networks) != subnets:
        raise Failed(87, f"Each machine needs an address in {', '.join(subnets)}; or use /join there.", "bad-argument")
    return _join(session, found, found.hosts)


def _approved(invocation: Invocation, session: Session, cluster: str, subnets: tuple[str, ...] = ()) -> Survey:
    if invocation.has("ipaddress") or invocation.has("node") or invocation.argument("addnodes"):
        raise Failed(87, "With /nodes the machines say their names and addresses themselves.", "bad-argument")
    session.progress("Validating the machines...")
    found = survey(invocation, cluster, subnets)
    text = "\n".join(examining.lines([each for each in found.findings if each["level"] != PASS]))
    if any(each["level"] == FAIL for each in found.findings):
        raise Failed(examining.NOT_VALID, f"{text}\nNothing was done.", "not-valid")
    session.progress(text)
    return found


def _join(session: Session, found: Survey, hosts: dict[str, str]) -> Screen:
    for at, (name, host) in enumerate(hosts.items()):
        session.progress(f"Adding {name}...")
        try:
            token = session.call("Cluster", "make_join_token", name, 600)
            machines.run(host, "clussvc", "join", "-", *found.place(name), given=token)
        except Failed as failed:
            rest = f"cluster {session.target or '.'} /addnodes /nodes:{','.join([*hosts.values()][at:])}"
            raise Failed(
                failed.report.status, f"{failed}\nMend that, and go on with: {rest}", failed.report.code
            ) from failed
        _start(host)
        _wait_up(session, name)
        certificates.note_addresses(session)
    return node.status(session, None)


def _start(host: str) -> None:
    machines.run(host, "systemctl", "enable", "--now", "clussvc")


def _wait_up(session: Session, name: str) -> None:
    def look() -> Progress:
        up = any((each["name"], each["state"]) == (name, "Up") for each in session.call("Node", "status"))
        return Progress.DONE if up else Progress.PENDING

    if session.wait(look, UP_WITHIN_S) is not Progress.DONE:
        raise Failed(
            STATUS_PENDING, f"{name} has joined and is not up yet; see 'journalctl -u clussvc' there.", "not-up"
        )
