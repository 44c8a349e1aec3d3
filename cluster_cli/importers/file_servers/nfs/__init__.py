"""Translation of /etc/exports to one NFS Share, whose clients mount the same paths as before."""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import permutations
from pathlib import PurePosixPath
from typing import Final

from cluster_cli.importers.file_servers.findings import Untranslatable
from cluster_cli.importers.file_servers.nfs import clients
from cluster_cli.importers.file_servers.nfs.syntax import Export, network
from cluster_cli.importers.file_servers.plan import Plan, Properties
from cluster_cli.importers.plans import PlannedResource

NFS_SHARE: Final = "NFS Share"
KEYTAB: Final = ".nfs/krb5.keytab"
NAME_LENGTH_MAX: Final = 255


@dataclass(frozen=True, slots=True, kw_only=True)
class _Share:
    export: Export
    name: str
    path: str
    entries: Sequence[str]


def translate(exports: Sequence[Export], plan: Plan) -> None:
    """Add the server of these exports to the plan."""
    root = _root(exports, plan)
    imported: dict[str, _Share] = {}
    for export in sorted(exports, key=lambda each: -each.path.rstrip("/").count("/")):
        errors = [*export.errors]
        try:
            if not errors:
                _require_inner_exports(export, [each for each in exports if each.path not in imported])
                imported[export.path] = _share(export, root, plan)
        except Untranslatable as error:
            errors.append(error)
        for each in errors:
            plan.findings.report(each.where, f"{export.path} is left out, because {each}")
    shares = [imported[each.path] for each in exports if each.path in imported]
    if not shares:
        return
    values: Properties = {"ShareName": shares[0].name, "Path": shares[0].path}
    if shares[1:]:
        values["FurtherShares"] = [f"{each.name}={each.path}" for each in shares[1:]]
    values["ShareAccess"] = [" ".join((each.name, *each.entries)) for each in shares]
    values["Versions"] = ["3", "4"] if _is_safe_in_version3(shares, plan) else ["4"]
    _report_root(exports, root, plan, has_version3="3" in values["Versions"])
    if "3" in values["Versions"]:
        plan.steps.append("NFS version 3 needs port 111: stop rpcbind on every node, or set Versions=4.")
    if any(re.search(r"sec=[\w:]*krb5", entry) for each in shares for entry in each.entries):
        values["Keytab"] = KEYTAB
        keytab = PurePosixPath(plan.destination.mount_point, KEYTAB)
        plan.steps.append(f"Put the Kerberos keys of nfs/NAME into {keytab}; until then, Kerberos clients are refused.")
    plan.steps.append(
        "If the old rpc.mountd ran with --manage-gids, as on Debian, set ManageGroups=1 on the NFS Share."
    )
    name = plan.destination.new_name("NFS")
    plan.resources.append(PlannedResource(name=name, type=NFS_SHARE, private=values, needs=plan.destination.providers))


def _root(exports: Sequence[Export], plan: Plan) -> str:
    """Return the directory that version 4 clients see as ``/``."""
    roots = [one for one in exports if any(each.options.others.get("fsid") in ("0", "root") for each in one.clients)]
    if roots[1:]:
        problem = f"{roots[0].path} has fsid=0 too, and a server has one root, so clients mount the full paths"
        plan.findings.report(roots[1].where, f"{problem}; remove fsid=0 from all but one export to keep its paths")
    return roots[0].path if len(roots) == 1 else "/"


def _report_root(exports: Sequence[Export], root: str, plan: Plan, *, has_version3: bool) -> None:
    """Report that version 3 clients must mount the paths of version 4, if those differ."""
    for export in (each for each in exports if each.path == root != "/"):
        change = f"clients of version 3 must mount paths without {root}"
        if has_version3:
            problem = f"the paths of version 3 are left out, because both versions use those of fsid=0, so {change}"
            plan.findings.report(export.where, f"{problem}; to keep their paths instead, remove fsid=0")
        else:
            plan.findings.note(export.where, f"fsid=0 is kept; if you turn version 3 on, {change}")


def _require_inner_exports(export: Export, left_out: Sequence[Export]) -> None:
    """Raise Untranslatable if an export that is left out would be served with the rights of this one."""
    for each in left_out:
        if each is not export and each.path.startswith(f"{export.path.rstrip('/')}/"):
            problem = f"its clients would reach {each.path}, which is left out"
            raise Untranslatable(export.where, f"{problem}; correct that export, or remove it to accept this")


def _share(export: Export, root: str, plan: Plan) -> _Share:
    where, path = export.where, PurePosixPath(export.path)
    if taken := plan.destination.of_type(NFS_SHARE):
        remedy = "delete it and import all exports together, or import into another group"
        raise Untranslatable(where, f"{taken[0].name} is the NFS server of the group's address; {remedy}")
    if not path.is_absolute():
        raise Untranslatable(
            where, "it is not an absolute path; end the line before it with a backslash, or correct it"
        )
    if not path.is_relative_to(root):
        remedy = "remove fsid=0, or move the directory below the root"
        raise Untranslatable(where, f"it is outside the root {root}, where only version 3 reached it; {remedy}")
    parts = path.relative_to(root).parts
    name = f"/{'/'.join(parts)}"
    is_plain = len(name) <= NAME_LENGTH_MAX and all(re.fullmatch(r"[\w.-]{1,80}", each) for each in parts)
    if re.search("[\udc80-\udcff]", export.path):  # Octal escapes can spell any bytes.
        raise Untranslatable(where, "the path is not UTF-8; rename the directory with convmv")
    if not is_plain or re.search(r'["\\]', export.path):
        problem = "the name of an NFS share has only letters, digits, dots, hyphens and underscores"
        raise Untranslatable(where, f"{problem}; rename the directory, or export its parent")
    entries = clients.entries(export, plan.findings)
    as_root = any(re.search(r"no_root_squash|anonuid=0\b", each) for each in entries)
    placed = plan.directories.place(export.path, where, as_root=as_root)
    _note_other_family(export, plan)
    return _Share(export=export, name=name, path=placed, entries=entries)


def _note_other_family(export: Export, plan: Plan) -> None:
    if versions := [ipaddress.ip_interface(each).version for each in plan.destination.addresses if each]:
        for each in export.clients:
            if (found := network(each.name)) is not None and found.version != min(versions):
                remedy = "list the client's other address, or import the export into a group with such an address"
                problem = f"{each.name} cannot connect, because the server has an IPv{min(versions)} address"
                plan.findings.report(each.where, f"{problem}; {remedy}")


def _is_safe_in_version3(shares: Sequence[_Share], plan: Plan) -> bool:
    """Return whether no client gains rights by walking from one export into another, as version 3 can.

    On the old server the inner export may have been a file system of its own, which hid it.
    """
    for outer, inner in permutations(shares, 2):
        if PurePosixPath(inner.name).is_relative_to(outer.name) and not _allows_all_of(inner.entries, outer.entries):
            problem = f"clients of {outer.export.path} could reach {inner.export.path} with greater rights than its own"
            remedy = "set Versions=3,4 if they could before, or if it does no harm"
            plan.findings.report(inner.export.where, f"version 3 is turned off, because {problem}; {remedy}")
            return False
    return True


def _allows_all_of(inner: Sequence[str], outer: Sequence[str]) -> bool:
    inner_names, outer_names = ({each.partition("(")[0] for each in listed} for listed in (inner, outer))
    has_all = "*" in inner_names or outer_names <= inner_names
    return [*inner] == [*outer] or (has_all and not any(clients.exceeds(x, y) for x in outer for y in inner))
