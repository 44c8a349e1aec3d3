"""Import of smb.conf and /etc/exports (docs/how-to/file-server.md).

The import never grants access that the old server did not, and reports every line that it does not take over.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from pathlib import Path, PurePosixPath
from typing import Final, Literal

from clussvc.model.win32 import Win32
from clussvc.plugin.commands.session import CommandFailed
from cluster_cli.importers.file_servers import nfs, samba
from cluster_cli.importers.file_servers.caches import turn_off_caches
from cluster_cli.importers.file_servers.directories import Directories
from cluster_cli.importers.file_servers.findings import Findings
from cluster_cli.importers.file_servers.nfs import syntax as nfs_syntax
from cluster_cli.importers.file_servers.plan import Destination, Plan
from cluster_cli.importers.file_servers.samba import parameters, shares
from cluster_cli.importers.file_servers.samba import syntax as samba_syntax
from cluster_cli.importers.file_servers.sources import Source, read_source

Format = Literal["smb.conf", "exports"]
_LINE_MAX: Final = 300
"""The length of the beginning of a line from which its format is recognised."""


def format_of(source: Source) -> Format | None:
    """Recognise a file by its first statement, or by its name if that is not enough."""
    lines = [line for _, each in source.lines() if (line := each.strip()[:_LINE_MAX]) and line[0] not in "#;"]
    name, first = source.path.name if source.path else "", lines[0] if lines else ""
    if first.startswith("<"):
        return None
    has_section = any(re.match(r"\[[^\]]+\]($|\s+[#;])", line) for line in lines)
    has_parameter = any("=" in line and parameters.find(line.partition("=")[0]) for line in lines if ":" not in line)
    if (has_section and has_parameter) or name == "smb.conf" or first.lower() == "[global]":
        return "smb.conf"
    is_script = any(re.match(r"(sudo\s+)?(\S*s?bin/)?(pcs|crm)\s", line) for line in lines)
    is_export = bool(re.match(r'"?/(?![*/])', first)) and not is_script
    return "exports" if is_export or name == "exports" or name.endswith(".exports") else None


def translate(sources: Sequence[Source], destination: Destination) -> Plan:
    """Translate at most one smb.conf and any number of export tables. Raises CommandFailed."""
    by_format: dict[Format | None, list[Source]] = {"smb.conf": [], "exports": [], None: []}
    for source in sources:
        by_format[format_of(source)].append(source)
    if by_format[None]:
        problem = f"{by_format[None][0].name} is not an smb.conf or an exports file"
        raise CommandFailed(Win32.INVALID_PARAMETER, f"{problem}; import it with a command of its own.", "bad-argument")
    if by_format["smb.conf"][1:]:
        problem = f"{' and '.join(each.name for each in by_format['smb.conf'][:2])} are both Samba configurations"
        raise CommandFailed(
            Win32.INVALID_PARAMETER, f"{problem}; give only the main one, which includes the others.", "bad-argument"
        )
    findings = Findings()
    configurations = [samba_syntax.read(each, findings) for each in by_format["smb.conf"]]
    exports = nfs_syntax.read([*_export_tables(by_format["exports"], findings)], findings)
    if by_format["exports"] and not exports:
        findings.report(by_format["exports"][0].name, "it exports nothing; check whether it is the right file")
    paths = [shares.directory(share) for each in configurations for share in each.shares]
    paths += [each.path for each in exports]
    directories = Directories(destination.mount_point, paths, dict(_shared(destination)), findings)
    plan = Plan(destination=destination, directories=directories, findings=findings)
    for configuration in configurations:
        samba.translate(configuration, plan)
    over_smb = [*map(PurePosixPath, directories.used)]
    nfs.translate(exports, plan)
    turn_off_caches(plan)
    for export in (each for each in exports if each.path in directories.used):
        path = PurePosixPath(export.path)
        if any(path.is_relative_to(each) or each.is_relative_to(path) for each in over_smb):
            text = "is also shared over SMB; NFS clients ignore share modes, and unsafe caches are turned off"
            findings.note(export.where, f"{export.path} {text}")
        if inner := next((each for each in paths if path in PurePosixPath(each).parents), None):
            text = f"a file system that was mounted below it, perhaps {inner}, is no longer hidden once it is copied"
            findings.note(export.where, f"the clients of {export.path} reach everything in it; {text}")
    return plan


def _export_tables(given: Sequence[Source], findings: Findings) -> Iterator[Source]:
    """Yield each table once. A file named ``exports`` is followed by those in the ``exports.d`` beside it."""
    seen: set[Path | None] = set()
    for source in given:
        tables = [source]
        is_main = source.path is not None and source.path.name == "exports"
        for path in sorted(Path(f"{source.path}.d").glob("[!.]*.exports"), key=_version_order) if is_main else ():
            try:
                tables.append(read_source(path))
            except OSError as error:
                raise CommandFailed(
                    Win32.FILE_NOT_FOUND, f"{path} cannot be read: {error.strerror}.", "file-unreadable"
                ) from error
            findings.note(str(path), f"it was read with {source.name}")
        for table in tables:
            if (path_key := table.path and table.path.resolve()) not in seen:
                seen.add(path_key)
                yield table


def _version_order(path: Path) -> str:
    """Sort numbers in names by their value, as exportfs does."""
    return re.sub(r"[1-9][0-9]*", lambda found: found[0].rjust(20, "0"), path.name)


def _shared(destination: Destination) -> Iterator[tuple[str, str]]:
    """Yield the paths that the group shares already, each with its resource."""
    for each in (*destination.of_type(samba.FILE_SHARE), *destination.of_type(nfs.NFS_SHARE)):
        yield str(each.private.get("Path", "")), each.name
        yield from ((further.partition("=")[2], each.name) for further in each.private.get("FurtherShares", ()))
