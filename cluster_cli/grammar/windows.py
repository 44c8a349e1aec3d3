"""Windows-only options and properties. They are dropped with a note, so that existing cluster.exe scripts
keep working.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import replace
from typing import Final

from cluster_cli.grammar.objects import OBJECTS
from cluster_cli.grammar.syntax import Invocation, Option, split_list

PROPERTIES: Final = {
    r"\w*AdminExtensions": "the console shows every type from its declaration",
    r"LoadBal\w+": "it had no effect in MSCS either",
    r"DebugPrefix|DebugControlFunctions": "use cluster log /trace",
    r"EnableEventLogReplication": "every node has all events",
    r"DefaultNetworkRole": "set the Role of each network",
    r"QuorumArbitrationTimeM(in|ax)|ClusSvcHeartbeatTimeout": "see TimingProfile",
    r"HangRecoveryAction": "see self_fence in the node configuration file",
    r"(Enable)?ResourceDllDeadlock\w+|DeadlockTimeout": "PendingTimeout limits every call",
    r"DllName": "a type is found by its name",
}
"""Patterns of the common properties that are ignored, each with a hint for the user.

Security is not among them, because a command that removes a permission must not be ignored.
"""


def without_windows_options(invocation: Invocation, note: Callable[[str], None]) -> Invocation | None:
    """Return the command without its Windows-only parts; None if nothing is left to do."""
    left = []
    for option in invocation.options:
        kept = _kept(invocation.object, option, note)
        if kept is not None:
            left.append(kept)
        elif option == invocation.action:
            return None
    return replace(invocation, options=tuple(left))


def _kept(object_: str, option: Option, note: Callable[[str], None]) -> Option | None:
    spec = OBJECTS[object_].option(option.name)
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
