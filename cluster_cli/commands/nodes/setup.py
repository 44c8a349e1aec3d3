"""``cluster create`` and ``cluster join``, and the tokens with which machines join."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from clussvc import api
from clussvc.model.messages import Message, Suggestion
from clussvc.plugin.commands import outcomes
from clussvc.plugin.commands.declaration import argument, change, flag, option, together
from clussvc.plugin.commands.kinds import TEXT, Amount, Word
from clussvc.plugin.commands.lists import split_list
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session, UsageError
from cluster_cli.commands import common

TOKEN_VALID_S: Final = 3_600
TOKENS_MAX: Final = 16
"""The most join tokens that one command creates."""

_THIS_MACHINE: Final = together(
    option(
        "--address", Word("ip"), "The address at which other nodes reach this machine; one for each network.", many=True
    ),
    option("--node", TEXT, "The name of this node; the host name by default."),
    option("--port", Word("port"), "The port for traffic between nodes."),
)


@change("create", local=True)
@argument("name", TEXT)
@option("--hosts", Word("host,..."), "Validate these machines and make them the nodes, as root over ssh.")
@_THIS_MACHINE
@option(
    "--profile", Word("profile"), "The timing profile (auto, fast, lan, vm, wan, cloud), or a lease such as 1500ms."
)
@option(
    "--quorum",
    Word("quorum"),
    "majority (the default), local, or the path of a quorum disk.",
)
@flag("--erase", "Overwrite the data on the quorum disk.")
@option("--max-log-size", Amount("size", "KiB"), "The maximum size of the Raft log on a quorum disk.")
@option("--cluster-address", Word("ip/prefix"), "An unused address for administration, which moves between the nodes.")
@option("--cluster-interface", TEXT, "The network interface of that address; by default the one in its subnet.")
def create(
    session: Session,
    name: str,
    hosts: str | None,
    address: Sequence[str],
    node: str | None,
    port: str | None,
    profile: str | None,
    quorum: str | None,
    max_log_size: int | None,
    cluster_address: str | None = None,
    cluster_interface: str | None = None,
    erase: bool = False,
) -> Screen:
    """Create a cluster, on this machine or of several.

    On this machine, give --address or --cluster-address, and start the service afterwards. With --hosts,
    everything is chosen and started.
    """
    disk = _arguments(max_log_size=max_log_size) + ["--erase"] * erase
    if cluster_interface and not cluster_address:
        raise UsageError("--cluster-interface needs --cluster-address.")
    floating = _arguments(cluster_address=cluster_address, cluster_interface=cluster_interface)
    if cluster_address and not session.linux:
        floating.append("--or-node-address")
    if hosts is not None:
        from cluster_cli.commands.nodes import provisioning

        if address or node:
            raise UsageError("The names and addresses of remote machines are read from them; do not give them.")
        session.target = name
        return provisioning.create(
            session, name, split_list(hosts), port, profile, quorum, [*disk, *floating], cluster_address
        )
    machine = _machine(session, address, node, port) if address or not floating else _arguments(node=node, port=port)
    # cluster.exe chooses a shared disk, or else a local quorum, which no other node can join.
    settings = _arguments(profile=profile, quorum=quorum or "majority" * session.linux)
    return _set_up(session, ["create", "--cluster", name, *machine, *settings, *disk, *floating], name[:40])


@change("join", local=True)
@argument("token", TEXT)
@_THIS_MACHINE
def join(session: Session, token: str, address: Sequence[str], node: str | None, port: str | None) -> Screen:
    """Make this machine a node of a cluster.

    'cluster node add' on a node prints the TOKEN; - reads it from standard input. Start the service afterwards.
    """
    arguments = ["join", token, *_arguments(cluster=session.target), *_machine(session, address, node, port)]
    return _set_up(session, arguments, "this machine")


def _set_up(session: Session, arguments: Sequence[str], subject: str) -> Screen:
    lines = common.service_program(arguments, quiet=session.linux, own_code=session.linux)
    return outcomes.done("\n".join(lines) or f"Setup is complete for {subject}.")


def _machine(session: Session, addresses: Sequence[str], node: str | None, port: str | None) -> list[str]:
    if not addresses:
        wanted = "--address IP" if session.linux else "/ipaddr:IP"
        raise UsageError(f"Give {wanted}, the address at which other nodes reach this machine.")
    listed = (address for text in addresses for address in split_list(text))
    return [*(word for address in listed for word in ("--address", address)), *_arguments(node=node, port=port)]


def _arguments(**values: object) -> list[str]:
    """Return the options of ``clussvc`` that have a value."""
    return [word for name, value in values.items() if value for word in (f"--{name.replace('_', '-')}", str(value))]


def add_over_ssh(session: Session, hosts: Sequence[str], port: str | None = None, profile: str | None = None) -> Screen:
    """Validate machines and make them nodes."""
    from cluster_cli.commands.nodes import provisioning

    session.require_terminal()
    return provisioning.add(session, hosts, port, profile)


def join_tokens(session: Session, nodes: Sequence[str], valid_s: int | None, addresses: Sequence[str] = ()) -> Screen:
    """Issue a join token for each new node, or one for any node."""
    names = [name for name in dict.fromkeys(nodes) if name] or [""]
    if len(names) > TOKENS_MAX:
        raise UsageError(f"{len(names)} nodes were named; at most {TOKENS_MAX} can be added at once.")
    if addresses and names[1:]:
        raise UsageError("--address is for one node; add the nodes one by one, or omit it.")
    own = [address.strip() for text in addresses for address in split_list(text)]
    shown = ",".join(own) or "ITS-ADDRESS"
    valid_s = TOKEN_VALID_S if valid_s is None else valid_s
    within = f"{valid_s} seconds" if valid_s < 120 else f"{valid_s // 60} minutes"
    created, lines = [], []
    for name in names:
        # A node of release 0.5.0 does not know the argument addresses.
        request = api.cluster.make_join_token(name, valid_s, own) if own else api.cluster.make_join_token(name, valid_s)
        token = session.call(request)
        created.append({"node": name or None, "token": token, "valid_s": valid_s})
        if session.linux:
            command = f"cluster join {token}{name and f' --node {name}'} --address {shown}"
        else:
            command = f"cluster /join:{token}{name and f' /node:{name}'} /ipaddr:{shown}"
        lines += [f"On {name or 'the new machine'}, within {within}:", f"  {command}"]
    if session.call(api.cluster.quorum())["type"] == "Local Quorum":
        template = "No node can join while the cluster has a local quorum. First run: {command}"
        session.advise(Message(template, command=Suggestion("quorum set majority")))
    return Screen(text="\n".join(lines), data=created)
