"""What meant something on Windows alone: it is left out of a command with a remark, so that an old script goes on."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import replace
from typing import Final

from cluster_cli.objects import OBJECTS
from cluster_cli.syntax import Invocation, Option, split_list

PROPERTIES: Final = {
    r"\w*AdminExtensions": "the console shows every type by its declaration",
    r"LoadBal\w+": "nor had it in the original",
    r"DebugPrefix|DebugControlFunctions": "use cluster log /trace",
    r"EnableEventLogReplication": "every node has all events",
    r"DefaultNetworkRole": "set the Role of each network",
    r"QuorumArbitrationTimeM(in|ax)|ClusSvcHeartbeatTimeout": "see TimingProfile",
    r"HangRecoveryAction": "see self_fence in the node file",
    r"(Enable)?ResourceDllDeadlock\w+|DeadlockTimeout": "PendingTimeout bounds every call",
    r"DllName": "a type is found by its name",
}
"""Common properties. Security is not among them: who takes a right away must learn that it was not done."""


def without_windows(invocation: Invocation, remark: Callable[[str], None]) -> Invocation | None:
    """What is left to do; None: nothing."""
    left = []
    for option in invocation.options:
        kept = _kept(invocation.object, option, remark)
        if kept is not None:
            left.append(kept)
        elif option == invocation.action:
            return None
    return replace(invocation, options=tuple(left))


def _kept(object_: str, option: Option, remark: Callable[[str], None]) -> Option | None:
    spec = OBJECTS[object_].option(option.name)
    if spec is not None and spec.idle:
        remark(f"/{option.name} does nothing here. {spec.help}")
        return None
    names = [*option.names, *(each.name for each in option.assignments)]
    if option.name == "properties" and names:
        idle = {name: why for name in names for form, why in PROPERTIES.items() if re.fullmatch(form, name, re.I)}
        for name, why in idle.items():
            remark(f"{name} has no meaning here; {why}.")
        assignments = tuple(each for each in option.assignments if each.name not in idle)
        rest = replace(option, assignments=assignments, names=tuple(each for each in option.names if each not in idle))
        return rest if rest.assignments or rest.names else None
    paths = split_list(option.argument or "") if option.name.endswith("checkpoints") else ()
    if paths and all(re.match(r"[^/:\\]+\\", each) for each in paths):
        remark(f"Nothing was done: there is no registry here. Name files or folders, as in /{option.name}:/etc/app.")
        return None
    return option
