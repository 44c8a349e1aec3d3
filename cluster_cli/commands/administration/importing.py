"""``cluster import``: migrate a configuration of Pacemaker, keepalived, Samba or NFS."""

from __future__ import annotations

import bz2
import contextlib
import io
import ipaddress
import sys
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Protocol

from clussvc import api
from clussvc.admin.client import CommandRefused
from clussvc.api.requests import Change
from clussvc.model.errors import ClusterError
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.messages import without_outcome
from clussvc.model.reports import Report
from clussvc.model.resources.ocf_agents import NO_VALIDATION
from clussvc.model.resources.probes import TAKEOVER_GUIDE
from clussvc.model.security.risks import Risk, RiskKind
from clussvc.model.win32 import Win32
from clussvc.plugin.commands.lists import split_list
from clussvc.plugin.commands.output.screen import Screen, printable
from clussvc.plugin.commands.session import CHANGES_AT_ONCE, CommandFailed, Session
from cluster_cli.importers import OCF_TYPE, file_servers, keepalived, pacemaker
from cluster_cli.importers.file_servers import destination
from cluster_cli.importers.file_servers.plan import Plan as SharesPlan
from cluster_cli.importers.file_servers.sources import FILE_BYTES_MAX, Source, source_of
from cluster_cli.importers.pacemaker import fencing, formats
from cluster_cli.importers.pacemaker.plan import ImportedGroup, ImportedResource, ImportPlan


class Plan(Protocol):
    """A translated configuration."""

    @property
    def untranslated(self) -> list[str]:
        """What is left out. The import is complete if this is empty."""

    def lines(self) -> Iterator[str]:
        """Yield the preview, without secrets."""

    def data(self) -> dict[str, Any]:
        """Return the preview for JSON output."""

    def changes(self) -> Iterator[Change]:
        """Yield the changes for ``Session.change_many``."""


@dataclass(slots=True, kw_only=True)
class _Target:
    """The cluster that receives the import. A preview also works without one."""

    session: Session
    nodes: Sequence[str] = ()
    level: int = LEVEL_MAX
    unchecked: str = ""
    """Why it cannot check changes in advance."""

    def subnets(self) -> Iterator[ipaddress.IPv4Network | ipaddress.IPv6Network]:
        """Yield the subnets of the networks whose address and mask are known."""
        for each in self.session.call(api.network.status()) if self.nodes else ():
            with contextlib.suppress(ValueError):
                yield ipaddress.ip_network(f"{each['address']}/{each['mask']}", strict=False)

    def refusal(self, changes: Sequence[Change]) -> CommandRefused | None:
        """Run the checks of the real import, and change nothing."""
        try:
            if changes and not self.unchecked:
                self.session.call(api.configuration.suppose([*changes]))
        except CommandRefused as refused:
            if refused.report.code != "access-denied":
                return refused
            self.unchecked = "that needs the role administrator"
        return None


def run(session: Session, names: Sequence[str], given: Mapping[str, str | None], *, confirmed: bool) -> Screen:
    """Show how a configuration translates. If ``confirmed``, create its groups and its disabled fence devices."""
    options = {name: value for name, value in given.items() if value}
    if not names:
        raise CommandFailed(
            Win32.INVALID_PARAMETER, "Give a file, or - for standard input: cluster import FILE", "bad-argument"
        )
    creates = confirmed and not session.whatif
    files = {name: source_of(_read(name), None if name == "-" else Path(name)) for name in dict.fromkeys(names)}
    sources = [*files.values()]
    is_file_server = any(map(file_servers.format_of, sources))
    texts = {name: source.text for name, source in files.items()}
    target = _target(session, required=creates or session.whatif)
    plan = _shares(sources, options, target, creates) if is_file_server else _translate(texts, options, target)
    return _carry_out(plan, target, creates)


def _carry_out(plan: Plan, target: _Target, creates: bool) -> Screen:
    session = target.session
    lines, data, changes = [*plan.lines()], plan.data(), [*plan.changes()]
    if isinstance(plan, ImportPlan):
        lines += fencing.fencing_lines(plan)
        data["fencing"]["devices"] = fencing.planned_devices(plan)
    refused = _name_conflict(plan, changes, target)
    # One request is atomic. Several are checked first, so that a refusal does not leave half of the groups.
    if refused is None and (not creates or len(changes) > CHANGES_AT_ONCE):
        refused = target.refusal(changes)
    if refused is not None and (creates or session.whatif):
        if session.whatif and not session.json:
            session.print_progress(printable("\n".join(lines)))
        raise CommandRefused(replace(refused.report, message=f"{_reason(refused)} Nothing was changed."))
    lines.append("")
    if plan.untranslated:
        lines.append("The translation is incomplete: see 'Not translated' above.")
    elif refused is None:
        lines.append("The translation is complete.")
    if not changes:
        lines.append("Nothing in it can be imported.")
    elif creates:
        if plan.untranslated and not session.asks:
            text = "The translation is incomplete; --dry-run lists what is missing."
            session.accept_risks([Risk.of(RiskKind.WEAKENS_PROTECTION, "incomplete-import", text)])
        session.change_many(changes)
        lines += _next_steps(plan)
    elif refused is not None:
        lines.append(f"Nothing was changed. The cluster would refuse the import: {_reason(refused)}")
    else:
        lines += [f"It was not checked against a cluster, because {target.unchecked}."] if target.unchecked else []
        lacks_group = isinstance(plan, SharesPlan) and not plan.destination.providers
        options = "/address:ADDRESS/PREFIX, /disk:DEVICE and /yes" if lacks_group else "/yes"
        advice = "" if session.whatif else f" Repeat the command with {options} to create these groups, offline."
        lines.append(f"Nothing was changed.{advice}")
    data |= {"complete": not plan.untranslated, "changed": creates and bool(changes)}
    data |= {"checked": creates or not target.unchecked, "refused": refused and _reason(refused)}
    return Screen(text="\n".join(lines).lstrip("\n"), data=data)


def _next_steps(plan: Plan) -> Iterator[str]:
    if isinstance(plan, SharesPlan):
        yield "The resources were created and are offline. Copy the data and the accounts to the group's disk first."
        yield "Continue with the guide 'Import a file server' (how-to/file-server)."
    elif not isinstance(plan, ImportPlan):
        yield "The groups were created and are offline. Start one with: cluster group start NAME"
    elif plan.groups:
        yield "The groups were created and are offline. Do not start or adopt them while Pacemaker is running."
        yield f"Continue with {TAKEOVER_GUIDE}."
    else:
        yield "Only node settings or fence devices were imported. No group was created."


def _name_conflict(plan: Plan, changes: Sequence[Change], target: _Target) -> CommandRefused | None:
    """Refuse an import whose groups exist, as they do after an earlier import."""
    existing = {each["name"].casefold() for each in target.session.call(api.group.status())} if target.nodes else set()
    created = (change.argument("name") for change in changes if change.is_a(api.group.create))
    names = [name for name in created if name.casefold() in existing]
    if not names:
        return None
    others = f", as do {', '.join(names[1:])}" if names[1:] else ""
    remedy = (
        "To refresh an earlier import, delete its offline groups with 'cluster group delete NAME', and import again. "
        "If a group is unrelated, rename it."
    )
    if isinstance(plan, SharesPlan):
        option = target.session.option("group")
        remedy = f"Name it with {option} and no address or disk to add the shares to it, or name a new group."
    message = f"Group {names[0]} already exists{others}. {remedy}"
    return CommandRefused(Report(code="object-exists", status=Win32.OBJECT_ALREADY_EXISTS, message=message))


def _note_missing_agents(plan: ImportPlan, target: _Target) -> None:
    agents = {each: each.private["Agent"] for each in plan.resources if each.type == OCF_TYPE}
    missing = target.session.call(api.insight.missing_agents(sorted({*agents.values()}))) if agents else {}
    for resource, agent in agents.items():
        banned = {*map(str.casefold, resource.banned)}
        if nodes := [node for node, names in missing.items() if agent in names and node.casefold() not in banned]:
            plan.note(resource.name, f"the agent {agent} is not installed on {', '.join(nodes)}; install it there")


def _waive_validation(plan: ImportPlan, target: _Target) -> None:
    """Turn off the validation of agents that reject their values. Pacemaker starts a resource without validating it."""

    def refusal(resource: ImportedResource, *meta: str) -> CommandRefused | None:
        alone = replace(resource, needs=[], banned=set(), meta=[*resource.meta, *meta])
        group = ImportedGroup(name=plan.group_of(resource).name, resources=[alone])
        return target.refusal([*ImportPlan(groups=[group]).changes()])

    for resource in plan.resources:
        if resource.type == OCF_TYPE and (refused := refusal(resource)) and not refusal(resource, NO_VALIDATION):
            resource.meta.append(NO_VALIDATION)
            plan.note(resource.name, f"it gets {NO_VALIDATION}, so test that it starts. {_reason(refused)}")


def _target(session: Session, *, required: bool) -> _Target:
    try:
        version = session.call(api.cluster.version())
        nodes = [each["name"] for each in session.call(api.node.status())]
    except ClusterError, CommandRefused:
        if session.target == "config":
            session.note("'config' was read as the name of a cluster; did you mean 'cluster config import-from'?")
        if session.whatif:
            session.note("A dry run checks the import against a cluster. Without one, use: cluster import FILE...")
        if required:
            raise
        return _Target(session=session, unchecked="none could be reached")
    return _Target(session=session, nodes=nodes, level=version["level"])


def _shares(sources: Sequence[Source], options: Mapping[str, str], target: _Target, creates: bool) -> Plan:
    if "node" in options:
        raise CommandFailed(
            Win32.INVALID_PARAMETER, "The option node applies only to a keepalived.conf; leave it out.", "bad-argument"
        )
    group = destination.destination(options, target.session if target.nodes else None)
    plan = file_servers.translate(sources, group)
    if not group.providers and creates:
        raise CommandFailed(Win32.INVALID_PARAMETER, destination.NEEDS_GROUP, "bad-argument")
    if not group.providers:
        target.unchecked = target.unchecked or "the group has no address and disk yet"
        plan.findings.note(f"Group {group.group}", destination.NEEDS_GROUP)
    return plan


def _translate(texts: Mapping[str, str], options: Mapping[str, str], target: _Target) -> Plan:
    if given := next((name for name in destination.OPTIONS if name in options), None):
        raise CommandFailed(
            Win32.INVALID_PARAMETER,
            f"The option {given} applies only to an smb.conf or NFS exports; leave it out.",
            "bad-argument",
        )
    others = [name for name, text in texts.items() if not keepalived.is_keepalived(text)]
    if others and len(texts) > 1:
        problem = f"{others[0]} is not an smb.conf, an exports file or a keepalived.conf"
        raise CommandFailed(Win32.INVALID_PARAMETER, f"{problem}; import it with a command of its own.", "bad-argument")
    if not others:
        files = [(text, None if name == "-" else Path(name)) for name, text in texts.items()]
        node, subnets = options.get("node"), [*target.subnets()]
        if files[1:]:
            return keepalived.translate_several(files, target.nodes, split_list(node) if node else (), subnets)
        return keepalived.translate(*files[0], target.nodes, node, subnets)
    converted = formats.to_cib(texts[others[0]])
    if "node" in options:
        raise CommandFailed(
            Win32.INVALID_PARAMETER, "The option node applies only to a keepalived.conf; leave it out.", "bad-argument"
        )
    plan = pacemaker.translate(converted.xml, target.nodes, target.level)
    plan.untranslated[:0] = converted.problems
    plan.notes[:0] = converted.notes
    if not plan.groups and not plan.stonith and not plan.untranslated:
        plan.report("resources", "the input defines none; check whether it was cut off")
    if target.nodes:
        _note_missing_agents(plan, target)
        _waive_validation(plan, target)
        fencing.skip_existing_devices(plan, [each["name"] for each in target.session.call(api.fence.status())])
    if refused := target.refusal(plan.fence_changes):
        fencing.leave_devices_out(plan, _reason(refused))
    return plan


def _reason(refused: CommandRefused) -> str:
    return without_outcome(refused.report.message)


def _read(name: str) -> bytes:
    """Read a file or standard input, which may be compressed with bzip2."""
    shown = "Standard input" if name == "-" else name
    try:
        if name == "-":
            data = sys.stdin.buffer.read(FILE_BYTES_MAX + 1) if sys.stdin else b""
        else:
            with Path(name).open("rb") as file:
                data = file.read(FILE_BYTES_MAX + 1)
    except OSError as error:
        raise CommandFailed(
            Win32.FILE_NOT_FOUND, f"{shown} cannot be read: {error.strerror}.", "file-unreadable"
        ) from error
    if data.startswith(b"BZh") and len(data) <= FILE_BYTES_MAX:
        try:
            with bz2.open(io.BytesIO(data)) as unpacked:
                data = unpacked.read(FILE_BYTES_MAX + 1)
        except (OSError, EOFError) as error:
            raise CommandFailed(
                Win32.INVALID_PARAMETER, f"{shown} is a damaged bzip2 file; copy it again.", "bad-argument"
            ) from error
    if len(data) > FILE_BYTES_MAX:
        remedy = "Of a CIB, 'cibadmin --query --scope configuration' is enough."
        raise CommandFailed(
            Win32.INVALID_PARAMETER, f"{shown} is larger than {FILE_BYTES_MAX >> 20} MiB. {remedy}", "bad-argument"
        )
    if data.startswith((b"\x1f\x8b", b"\xfd7zXZ", b"PK\x03\x04")) or data[257:263] in (b"ustar\0", b"ustar "):
        raise CommandFailed(
            Win32.INVALID_PARAMETER, f"{shown} is an archive; unpack it, and import the cib.xml in it.", "bad-argument"
        )
    return data
