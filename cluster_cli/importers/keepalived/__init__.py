"""Import of keepalived.conf (docs/migration/from-keepalived.md).

The translation marks each statement that it reads. Any other is reported, unless :mod:`.keywords` lists it as
irrelevant, so an unknown keyword never changes the meaning silently.
"""

from __future__ import annotations

import re
import socket
from collections.abc import Iterable, Sequence
from pathlib import Path

from clussvc.model.win32 import Win32
from clussvc.plugin.commands.session import CommandFailed
from cluster_cli.importers.keepalived.instances import translate_instances
from cluster_cli.importers.keepalived.keywords import report_unread
from cluster_cli.importers.keepalived.plan import Plan, Subnets
from cluster_cli.importers.keepalived.preference import rank_by_priority, rank_by_state
from cluster_cli.importers.keepalived.syntax import Reader, refusal, short_name
from cluster_cli.importers.keepalived.virtual_servers import report_virtual_servers

_SIGNATURE = re.compile(
    r"^[^\S\n]*(@\S+\s+)?(global_defs|vrrp_(instance|script|sync_group|track_process)|virtual_server(_group)?"
    r"|static_ipaddress|include[rmwba]?)[\s{]",
    re.MULTILINE,
)


def is_keepalived(text: str) -> bool:
    """Return whether the text looks like a keepalived.conf."""
    return not text.lstrip().startswith("<") and bool(_SIGNATURE.search("\n".join(text.splitlines())))


def translate(
    text: str,
    path: Path | None = None,
    cluster_nodes: Sequence[str] = (),
    node: str | None = None,
    subnets: Subnets = (),
) -> Plan:
    """Translate the file of one node. ``path`` is None for standard input. Raises CommandFailed."""
    if node and "," in node:
        raise CommandFailed(
            Win32.INVALID_PARAMETER,
            f"{node} names several nodes; give a different file for each of them.",
            "bad-argument",
        )
    if node and cluster_nodes and not _named(node, cluster_nodes):
        raise CommandFailed(
            Win32.INVALID_PARAMETER,
            f"There is no node {node}; the nodes are: {', '.join(cluster_nodes)}.",
            "bad-argument",
        )
    survey = Reader("")
    router = survey.survey(text, path)
    guesses = (_named(each, cluster_nodes) for each in (node or router, socket.gethostname()))
    own = next(filter(None, guesses), node or "")
    if survey.conditions and not own:
        where = next(iter(survey.conditions.values()))
        raise refusal(where, "the @ conditions depend on the node; name one with --node NAME")
    strangers = _strangers(survey, [own, *cluster_nodes])
    if strangers and len(strangers) == len(survey.conditions):
        raise refusal(*strangers[0])
    plan = _translate_for(own, text, path, subnets)
    for where, problem in strangers:
        plan.report(where, problem)
    if survey.conditions and cluster_nodes:
        rank_by_priority(plan, own, {each: _translate_for(each, text, path, subnets) for each in cluster_nodes})
    else:
        rank_by_state(plan, own, cluster_nodes)
    return _with_quorum_note(plan, cluster_nodes)


def translate_several(
    files: Sequence[tuple[str, Path | None]],
    cluster_nodes: Sequence[str] = (),
    nodes: Sequence[str] = (),
    subnets: Subnets = (),
) -> Plan:
    """Translate the text and path of one file per node. ``nodes`` has their nodes, if given. Raises CommandFailed."""
    owners = _owners(files, cluster_nodes, nodes)
    plans = {node: _translate_for(node, *file, subnets) for node, file in zip(owners, files, strict=True)}

    def precedence(node: str) -> tuple[int, int]:
        groups = plans[node].groups
        return len(groups), sum(group.election.priority for group in groups if group.election)

    own = max(sorted(plans), key=precedence)
    plan = plans[own]
    rank_by_priority(plan, own, plans)
    for node, (text, path) in zip(owners, files, strict=True):
        plan.note(f"{path or 'Standard input'} is the file of {node}.")
        survey = Reader("")
        survey.survey(text, path)
        for where, problem in _strangers(survey, [*owners, *cluster_nodes]):
            plan.report(where, problem)
    if others := [node for node in cluster_nodes if node not in plans]:
        plan.note(f"The addresses may also run on {', '.join(others)}, for which no file was given.")
    return _with_quorum_note(plan, cluster_nodes)


def _owners(files: Sequence[tuple[str, Path | None]], known: Sequence[str], given: Sequence[str]) -> list[str]:
    """Return the node of each file: as given, or else by its ``router_id`` or its path. Raises CommandFailed."""
    owners = [_named(name, known or given) for name in given]
    for text, path in files[len(given) :]:
        names = [Reader("").survey(text, path), *((path.name, path.suffix[1:], path.parent.name) if path else ())]
        guesses = (_named(name, known) for name in names)
        owners.append(next(filter(None, guesses), "") if known else str(path or "-"))
    free = [node for node in known if node not in owners]
    if owners[len(given) :].count("") == len(free) == 1:
        owners[owners.index("", len(given))] = free[0]
    if not all(owners) or not len(files) == len(owners) == len({*owners}):
        example = ",".join(known[: len(files)] or ["NODE"] * len(files))
        remedy = f"name the nodes in the order of the files, as in --node {example}"
        raise CommandFailed(
            Win32.INVALID_PARAMETER,
            f"Each keepalived file needs a different node of the cluster; {remedy}",
            "bad-argument",
        )
    return owners


def _strangers(survey: Reader, nodes: Sequence[str]) -> list[tuple[str, str]]:
    """Return the place and the problem of each ``@`` condition that names none of the nodes."""
    return [
        (where, f"@{name} names no node of this cluster; write the node's name instead")
        for name, where in survey.conditions.items()
        if not _named(name, nodes)
    ]


def _with_quorum_note(plan: Plan, cluster_nodes: Sequence[str]) -> Plan:
    if plan.groups and len(cluster_nodes) == 2:
        plan.note("Unlike VRRP, two nodes need a witness or a quorum disk. Without one, losing either stops both.")
    return plan


def _translate_for(node: str, text: str, path: Path | None, subnets: Subnets) -> Plan:
    root, plan = Reader(node).read(text, path), Plan(subnets=subnets)
    translate_instances(root, plan)
    report_virtual_servers(root, plan)
    report_unread(root, plan)
    return plan


def _named(name: str, names: Iterable[str]) -> str:
    """Find a host name, ignoring its case and domain."""
    return next((each for each in names if short_name(each) == short_name(name)), "")
