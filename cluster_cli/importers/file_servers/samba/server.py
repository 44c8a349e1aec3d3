"""Translation of the global section of smb.conf to the properties of a File Server."""

from __future__ import annotations

import contextlib
import ipaddress
from collections.abc import Sequence
from typing import Final

from cluster_cli.importers.file_servers.findings import Findings, Untranslatable
from cluster_cli.importers.file_servers.plan import Properties
from cluster_cli.importers.file_servers.samba import domain, parameters, settings, unneeded
from cluster_cli.importers.file_servers.samba.syntax import Section, Setting, split_list

HOST_LISTS: Final = ("hosts allow", "hosts deny")
"""In the global section these are checked for every connection, and are also the defaults of shares."""
_HANDLED: Final = (
    *domain.ROLE_PARAMETERS, *domain.OLD_MAPPING_PARAMETERS, "netbios name", "interfaces", "bind interfaces only",
    "passdb backend", "clustering", "registry shares", "root directory", "winbind separator", "server smb encrypt",
    "netbios aliases",
)  # fmt: skip
_FOR_MEMBERS: Final = ("idmap", "winbind", "template ", "realm", "password server")
_MAY_BE_DROPPED: Final = ("max smbd processes", "server max protocol")
"""Parameters that a File Server may refuse, and that do not decide who has access."""


def translate(server: Section, addresses: Sequence[str], findings: Findings) -> Properties:
    """Return the private properties. Raises Untranslatable if no share can be imported safely."""
    if server.value("root directory", "/") not in ("", "/"):
        remedy = "remove the line, and put that directory before each path"
        raise Untranslatable(server.place("root directory"), f"a File Server does not run in a chroot; {remedy}")
    is_member = domain.is_member(server)
    values, used = domain.member_properties(server) if is_member else ({}, set())
    lines = []
    for name, setting in server.settings.items():
        if name.startswith(_FOR_MEMBERS) and not is_member:
            findings.note(setting.where, f"{name} is not needed: the server is not a domain member")
        elif name in _HANDLED or name in used or (parameters.is_for_shares(name) and name not in HOST_LISTS):
            continue
        elif unneeded.reason(name):
            note_unneeded(setting, findings)
        elif name == "workgroup" and is_member:
            findings.note(setting.where, "workgroup is not needed: the server learns it when it joins the domain")
        else:
            lines += _line(setting, findings)
    match settings.encryption(server.settings.get("server smb encrypt")):
        case "required":
            values["EncryptData"] = "1"
        case "desired":
            lines.append("server smb encrypt = desired")
        case "off":
            findings.note(server.place("server smb encrypt"), "encryption cannot be turned off; clients may now use it")
    _report_listening(server, addresses, findings)
    _report_elsewhere(server, is_member, findings)
    return {**values, **({"Settings": lines} if lines else {})}


def note_unneeded(setting: Setting, findings: Findings) -> None:
    """Record why a parameter is left out."""
    findings.note(setting.where, f"{setting.name} is not needed: {unneeded.reason(setting.name)}")


def _line(setting: Setting, findings: Findings) -> list[str]:
    if setting.name == "default service":
        # Its target may be a share that is left out, or may stand in for one.
        findings.report(setting.where, "default service is left out; create a File Share for each name that is in use")
        return []
    try:
        return [settings.line(setting, "server", findings)]
    except Untranslatable as error:
        if setting.name not in _MAY_BE_DROPPED:
            raise
        findings.report(error.where, str(error))
        return []


def _report_listening(server: Section, addresses: Sequence[str], findings: Findings) -> None:
    if not server.settings.keys() & {"interfaces", "bind interfaces only"}:
        return
    networks = []
    for each in split_list(server.value("interfaces")):
        with contextlib.suppress(ValueError):
            networks.append(ipaddress.ip_network(each, strict=False))
    outside = [each for each in addresses if not any(ipaddress.ip_interface(each).ip in one for one in networks)]
    if server.is_on("bind interfaces only") and server.value("interfaces") and outside:
        problem = f"the old server listened only at {server.value('interfaces')}, and this one listens at {outside[0]}"
        findings.report(server.place("interfaces"), f"{problem}; check that the same clients can reach that address")
    for name in sorted(server.settings.keys() & {"interfaces", "bind interfaces only"}):
        findings.note(server.place(name), f"{name} is not needed: the server listens only at the group's addresses")


def _report_elsewhere(server: Section, is_member: bool, findings: Findings) -> None:
    """Report the parameters that point to accounts, shares and names which are not in the file."""
    if server.is_on("clustering"):
        remedy = "stop CTDB before the group starts, and export its accounts with 'pdbedit -e tdbsam:FILE'"
        findings.report(
            server.place("clustering"), f"clustering is left out, because one node runs the server; {remedy}"
        )
    if server.is_on("registry shares"):
        remedy = "add the output of 'net conf list' to the file"
        findings.report(server.place("registry shares"), f"registry shares are not imported; {remedy}")
    backend, _, location = server.value("passdb backend", "tdbsam").partition(":")
    if backend.lower() != "tdbsam":
        remedy = "export the accounts with 'pdbedit -e tdbsam:FILE', and use that file as passdb.tdb"
        findings.report(server.place("passdb backend"), f"passdb backend cannot be {backend}; {remedy}")
    elif location:
        findings.note(server.place("passdb backend"), f"passdb backend is not needed; copy {location} as passdb.tdb")
    if server.value("netbios name") and not is_member:
        remedy = "point the old name to the group's address in the DNS"
        findings.note(server.place("netbios name"), f"the server is named after its resource; {remedy}")
    if aliases := split_list(server.value("netbios aliases")):
        remedy = f"point them to the group's address, or set Aliases={','.join(aliases)} on its Network Name"
        remedy += ", and add HOST/ALIAS to the service principal names of the computer account" * is_member
        findings.note(server.place("netbios aliases"), f"netbios aliases must become names in the DNS; {remedy}")
    if server.value("winbind separator", "\\") != "\\":
        text = "winbind separator becomes a backslash, also in the shares' user lists; change other files yourself"
        findings.note(server.place("winbind separator"), text)
    if server.value("valid users"):
        remedy = "to hide them, add 'access based share enum = yes'"
        problem = "valid users applies to each share, but no longer keeps others from listing the names of the shares"
        findings.report(server.place("valid users"), f"{problem}; {remedy}")
    elif server.value("invalid users"):
        text = "invalid users applies to each share, but not to listing the names of the shares"
        findings.note(server.place("invalid users"), text)
