"""Sets up machines as nodes over ssh."""

from __future__ import annotations

import json
import shlex
from collections.abc import Sequence

from clussvc import api
from clussvc.admin.client import certificate_folder
from clussvc.diagnostics.validate.candidates import SUBNET_SEPARATOR
from clussvc.diagnostics.validate.fencing_advice import advice_for_new_cluster
from clussvc.model.problems import Level
from clussvc.model.resources.cluster_address import parse_cluster_address
from clussvc.model.win32 import Win32
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import STATUS_PENDING, CommandFailed, Session, WaitState
from clussvc.state.checks.names import check_name
from cluster_cli.commands.administration import access
from cluster_cli.commands.diagnosis import validate
from cluster_cli.commands.nodes import node
from cluster_cli.remote import ssh
from cluster_cli.remote.survey import Survey, survey

UP_WITHIN_S = 120.0
SUBNETS_WITHIN_S = 30.0
_ADD_MANUALLY = "'cluster node add NAME', which prints the command that the new machine joins with"


def create(
    session: Session,
    name: str,
    hosts: Sequence[str],
    port: str | None,
    profile: str | None,
    quorum: str | None,
    options: Sequence[str],
    cluster_address: str | None = None,
) -> Screen:
    """Create a cluster of the machines, and save an administrator certificate for the current user.

    ``options`` are those of ``clussvc create`` for a quorum disk and for the cluster address.
    """
    if bad := check_name("cluster", name):
        raise CommandFailed(bad.status, bad.message, bad.code)
    directory = certificate_folder(name)
    if (directory / "key.pem").exists():
        message = (
            f"A cluster named {name} was created before; {directory} holds your certificate for it. To add machines,"
            f" run 'cluster node add HOST --ssh --cluster {name}'. If that cluster no longer exists,"
            " delete the directory."
        )
        raise CommandFailed(Win32.INVALID_PARAMETER, message, "bad-argument")
    without_ssh = f"run 'cluster create {shlex.quote(name)} --address IP' on the first machine, then {_ADD_MANUALLY}"
    found = _validated(session, hosts, port, profile, name, without_ssh)
    if cluster_address:
        _require_unused(found, str(parse_cluster_address(cluster_address).ip))
    (first, host), *others = found.hosts.items()
    session.progress(
        f"Creating {name} on {first}, with the networks {', '.join(found.networks)} and the profile {found.profile}..."
    )
    args = [f"--quorum={quorum or 'majority'}", f"--profile={found.profile}", *options]
    ssh.run(host, "clussvc", "create", f"--cluster={name}", *args, *found.node_arguments(first))
    _start(host, f"run there: cluster node add --ssh {' '.join(each for _, each in others)}" if others else "")
    output = ssh.run(
        host,
        "cluster",
        "--output=json",
        "admincert",
        access.account(),
        "/role:administrator",
        "/folder:-",
        "/wait",
    )
    access.save_certificate(json.JSONDecoder().raw_decode(output, output.index('{\n  "'))[0], None)
    if len(others) == 1 and not quorum:
        session.note(
            f"Two nodes need a witness to tolerate the loss of one: cluster quorum set-witness PATH --cluster {name}"
        )
    for line in advice_for_new_cluster(is_virtual=found.is_virtual):
        session.note(line)
    return _join(session, found, dict(others))


def _require_unused(found: Survey, cluster_address: str) -> None:
    for addresses in found.networks.values():
        for name, address in addresses.items():
            if address == cluster_address:
                message = f"{address} belongs to {name}, but the cluster address moves; choose an unused address."
                raise CommandFailed(Win32.INVALID_PARAMETER, message, "bad-address")


def add(session: Session, hosts: Sequence[str], port: str | None, profile: str | None) -> Screen:
    """Add the machines to the cluster, with addresses on its existing networks in their order."""
    # A new cluster learns its subnets a few seconds after its first node is up.
    session.wait(lambda: WaitState.DONE if _subnets(session) else WaitState.PENDING, SUBNETS_WITHIN_S)
    if not (subnets := _subnets(session)):
        raise CommandFailed(
            Win32.INVALID_PARAMETER,
            "The cluster's subnets are not known; add the machines with 'cluster join'.",
            "bad-argument",
        )
    cluster = session.call(api.cluster.version())["cluster"]
    found = _validated(session, hosts, port, profile, cluster, f"run {_ADD_MANUALLY}", subnets)
    if len(found.networks) != len(subnets):
        raise CommandFailed(
            Win32.INVALID_PARAMETER,
            f"Each machine needs an address in {', '.join(subnets)}; or use 'cluster join' there.",
            "bad-argument",
        )
    return _join(session, found, found.hosts)


def _subnets(session: Session) -> tuple[str, ...]:
    networks = [each for each in session.call(api.network.status()) if each["address"]]
    return tuple(SUBNET_SEPARATOR.join(each["subnets"]) for each in networks)


def _validated(
    session: Session,
    hosts: Sequence[str],
    port: str | None,
    profile: str | None,
    cluster: str,
    without_ssh: str,
    subnets: tuple[str, ...] = (),
) -> Survey:
    session.progress("Validating the machines...")
    try:
        found = survey(hosts, port, profile, cluster, subnets)
    except CommandFailed as failed:
        if failed.report.code != "machine-failed":
            raise
        raise _with_advice(failed, f"Nothing was done. Without ssh, {without_ssh}.") from failed
    text = "\n".join(validate.lines([each for each in found.findings if each["level"] != Level.PASS]))
    if any(each["level"] == Level.FAIL for each in found.findings):
        raise CommandFailed(validate.NOT_VALID, f"{text}\nNothing was done.", "not-valid")
    session.progress(text)
    return found


def _join(session: Session, found: Survey, hosts: dict[str, str]) -> Screen:
    for at, (name, host) in enumerate(hosts.items()):
        session.progress(f"Adding {name}...")
        add_command, rest = (
            f"cluster node add --ssh{f' --cluster {session.target}' if session.target else ''} ",
            [*hosts.values()][at:],
        )
        try:
            token = session.call(api.cluster.make_join_token(name, 600))
            ssh.run(host, "clussvc", "join", "-", *found.node_arguments(name), stdin_text=token)
        except CommandFailed as failed:
            raise _with_advice(failed, f"Fix that, then continue with: {add_command}{' '.join(rest)}") from failed
        _start(host, f"continue with: {add_command}{' '.join(rest[1:])}" if rest[1:] else "")
        _wait_up(session, name)
        access.update_addresses(session)
    return node.status(session, None)


def _start(host: str, next_step: str) -> None:
    try:
        ssh.run(host, "systemctl", "enable", "--now", "clussvc")
    except CommandFailed as failed:
        advice = (
            f"{host} is a node now, but its service did not start. Fix that, and run 'systemctl enable --now clussvc'"
            " there."
        )
        raise _with_advice(failed, f"{advice} Then {next_step}" if next_step else advice) from failed


def _with_advice(failed: CommandFailed, advice: str) -> CommandFailed:
    return CommandFailed(failed.report.status, f"{failed}\n{advice}", failed.report.code)


def _wait_up(session: Session, name: str) -> None:
    def poll() -> WaitState:
        up = any((each["name"], each["state"]) == (name, "Up") for each in session.call(api.node.status()))
        return WaitState.DONE if up else WaitState.PENDING

    if session.wait(poll, UP_WITHIN_S) is not WaitState.DONE:
        raise CommandFailed(
            STATUS_PENDING, f"{name} has joined but is not up yet; see 'journalctl -u clussvc' there.", "not-up"
        )
