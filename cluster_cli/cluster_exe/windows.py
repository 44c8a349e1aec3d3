"""Windows-only options and properties. They are dropped with a note, so that existing cluster.exe scripts
keep working.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any, Final

from clussvc import api
from clussvc.api.requests import Query
from clussvc.plugin.commands.lists import split_list
from cluster_cli.cluster_exe.spec import Invocation, ObjectSpec, Option

PROPERTIES: Final = {
    r"\w*AdminExtensions": "the console shows every type from its declaration",
    r"LoadBal\w+": "it had no effect in MSCS either",
    r"DebugPrefix|DebugControlFunctions": "use cluster log /trace",
    r"EnableEventLogReplication": "every node has all events",
    r"DefaultNetworkRole": "set the Role of each network",
    r"QuorumArbitrationTimeM(in|ax)|ClusSvcHeartbeatTimeout": "see TimingProfile",
    r"HangRecoveryAction": "see 'cluster self-fence'",
    r"(Enable)?ResourceDllDeadlock\w+|DeadlockTimeout": "PendingTimeout limits every call",
    r"(Same|Cross)Subnet(Delay|Threshold)": "see TimingProfile",
    r"ClusterLog(Level|Size)": "see cluster log",
    r"RestartDelay": "the first restart is immediate, and the delay grows with each further failure",
    r"DllName": "a type is found by its name",
}
"""Patterns of the common properties that are ignored, each with a hint for the user.

Security is not among them, because a command that removes a permission must not be ignored.
"""

PRIVATE_PROPERTIES: Final = {
    ("IP Address", r"EnableNetBIOS=.*"): "NetBIOS is not used",
    ("IP Address", r"OverrideAddressMatch=.*"): "Network or the subnet selects the interface",
    ("IP Address", r"EnableDhcp=0"): "addresses are always static",
    ("Physical Disk", r"(Drive|DiskPath)=[A-Z]:?\\?"): "there are no drive letters, so set Disk and MountPoint",
    ("Physical Disk", r"(DiskIdType|DiskArbInterval)=.*"): "the property Disk names the device",
    ("Network Name", r"RemapPipeNames=.*"): "there are no named pipes",
    ("Generic Application", r"InteractWithDesktop=.*"): "there is no desktop",
    ("Generic Service", r"UseNetworkName=0"): "a service always sees the node's host name",
    ("DHCP Service", r"(BackupPath|LogFilePath)=.*"): "the server keeps its leases in DatabasePath, so back that up",
    ("Print Spooler", r"DriverDirectory=.*"): "drivers are kept in DefaultSpoolDirectory",
    ("Network Name", r"RequireDNS=1"): "set it again after DnsServers or SecureUpdates",
    ("Network Name", r"RequireKerberos=1"): "set it again after Keytab",
}
"""The ignored assignments of private properties, by resource type and pattern, each with a hint."""
_PREREQUISITES: Final = {"requiredns": {"dnsservers", "secureupdates"}, "requirekerberos": {"keytab"}}
"""Those that do apply once one of these properties is set. Windows takes the latter from its domain."""


def without_windows_values(
    invocation: Invocation, note: Callable[[str], None], query: Callable[[Query[Any]], Any]
) -> Invocation | None:
    """Return the command without the Windows-only private properties of its resource; None if nothing is left to do."""
    option = next((each for each in invocation.options if each.name == "privproperties"), None)
    if invocation.object != "resource" or invocation.name is None or option is None:
        return invocation
    hints = {
        (type_name.casefold(), each.name): hint
        for each in option.assignments
        for (type_name, pattern), hint in PRIVATE_PROPERTIES.items()
        if re.fullmatch(pattern, f"{each.name}={each.text}", re.I)
    }
    if not hints:
        return invocation
    type_name, stored = _resource(invocation, query)
    values = {**stored, **{each.name.casefold(): each.text for each in option.assignments}}
    kept = []
    for each in option.assignments:
        hint = hints.get((type_name.casefold(), each.name))
        if hint is None or any(map(values.get, _PREREQUISITES.get(each.name.casefold(), ()))):
            kept.append(each)
        else:
            note(f"{each.name} is ignored; {hint}.")
    if not kept and option == invocation.action and not any(map(invocation.has, ("secret", "secretfile"))):
        return None
    options = (replace(each, assignments=tuple(kept)) if each is option else each for each in invocation.options)
    return replace(invocation, options=tuple(options))


def _resource(invocation: Invocation, query: Callable[[Query[Any]], Any]) -> tuple[str, Mapping[str, object]]:
    """Return the type of the command's resource, and its stored private properties by case-folded name."""
    if invocation.has("create"):
        return invocation.argument("type") or "", {}
    stored = {row["name"].casefold(): row["value"] for row in query(api.resource.private(invocation.name))}
    return query(api.resource.status(invocation.name))[0]["type"], stored


def without_windows_options(invocation: Invocation, note: Callable[[str], None]) -> Invocation | None:
    """Return the command without its Windows-only parts; None if nothing is left to do."""
    left = []
    for option in invocation.options:
        kept = _kept(invocation.spec, option, note)
        if kept is not None:
            left.append(kept)
        elif option == invocation.action:
            return None
    return replace(invocation, options=tuple(left))


def _kept(grammar: ObjectSpec, option: Option, note: Callable[[str], None]) -> Option | None:
    spec = grammar.option(option.name)
    if spec is not None and spec.windows_only:
        note(f"/{option.name} has no effect here. {spec.help}")
        return None
    names = [*option.names, *(each.name for each in option.assignments)]
    if option.name == "properties" and names:
        ignored = {
            name: reason for name in names for form, reason in PROPERTIES.items() if re.fullmatch(form, name, re.I)
        }
        for name, reason in ignored.items():
            note(f"{name} has no meaning here; {reason}.")
        assignments = tuple(each for each in option.assignments if each.name not in ignored)
        rest = replace(
            option, assignments=assignments, names=tuple(each for each in option.names if each not in ignored)
        )
        return rest if rest.assignments or rest.names else None
    paths = split_list(option.argument or "") if option.name.endswith("checkpoints") else ()
    if paths and all(re.match(r"[^/:\\]+\\", each) for each in paths):
        note(f"Nothing was done: there is no registry here. Name files or directories, as in /{option.name}:/etc/app.")
        return None
    return option
