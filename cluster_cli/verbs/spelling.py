"""Rewrites the cluster.exe commands and options that messages recommend in the Linux style."""

from __future__ import annotations

import re
from typing import Final

_OPTIONS: Final = {
    "yes": "--force",
    "whatif": "--dry-run",
    "priv": "--private",
    "secretfile": "--secret-file",
    "passphrasefile": "--passphrase-file",
    **{name: f"--{name}" for name in ("force", "wait", "prune", "limit", "after", "since", "until", "from", "node")},
}
_COMMAND_OR_OPTION: Final = (
    r"\bcluster (?:/|(?:group|res|resource|node|fence|network|restype|events|explain|log) ).*?(?:\. |; |\n|$)"
    rf"|(?<![^\s(])/({'|'.join(_OPTIONS)})(?![\w/-])(:)?"
)
_NAME: Final = r"""("[^"]+"|'[^']+'|[^\s/'"-]\S*)"""
_VALUE: Final = r"([\w#-]+(?:\.[\w#-]+)*)(?![#-]|[.,]\w)"
_RESOURCE: Final = rf"(?:res|resource) {_NAME}"
_SETTING: Final = r"(?= \w+=)"
_END: Final = r"(?![\w:]|(?: \w+=\S*)* '?/)"
"""A command is rewritten only if no further option follows."""

_COMMANDS: Final = (
    (rf"group {_NAME} /online", r"group start \1"),
    (rf"group {_NAME} /offline", r"group stop \1"),
    (rf"group {_NAME} /moveto", r"group move \1"),
    (rf"group {_NAME} /moveto:{_VALUE}", r"group move \1 \2"),
    (rf"group {_NAME} /clearfailures", r"group clear-failures \1"),
    (rf"{_RESOURCE} /online", r"resource start \1"),
    (rf"{_RESOURCE} /offline", r"resource stop \1"),
    (rf"{_RESOURCE} /restart", r"resource restart \1"),
    (rf"{_RESOURCE} /adddep:{_VALUE}", r"resource add-dependency \1 \2"),
    (rf"{_RESOURCE} /listdep", r"resource show \1"),
    (rf"{_RESOURCE} /moveto:{_VALUE}", r"resource move \1 \2"),
    (rf"{_RESOURCE} /(add|remove)owner:{_VALUE}", r"resource \2-owner \1 \3"),
    (rf"{_RESOURCE} /forceleader:{_VALUE}", r"resource promote \1 \2"),
    (rf"{_RESOURCE} /maint(?:enance)?:off", r"maintenance off --resource \1"),
    (rf"{_RESOURCE} /(?:priv|prop){_SETTING}", r"resource set \1"),
    (rf"{_RESOURCE} /(?:priv|prop)", r"resource get \1"),
    (rf"(group|node|fence) {_NAME} /(?:priv|prop){_SETTING}", r"\1 set \2"),
    (rf"(group|node|fence) {_NAME} /(?:priv|prop)", r"\1 get \2"),
    (rf"(group|node) {_NAME} /hold:off", r"maintenance off --\1 \2"),
    (rf"(group|node) {_NAME} /(restart|resume|start|stop|evict)", r"\1 \3 \2"),
    (rf"node {_NAME} /pause /drain /wait", r"node drain \1 --wait"),
    (rf"node {_NAME} /confirmdown", r"node confirm-down \1 --force"),
    (rf"node {_NAME} /clearquarantine", r"node clear-quarantine \1"),
    (rf"(resource|fence) {_NAME} /secretfile:(\S+)", r"\1 set \2 --secret-file \3"),
    (
        rf"fence {_NAME} /create /node:(\S+) /agent:(\S+) /prop((?: \w+=\w+)+)(?: /priv)?",
        r"fence create \1 --node \2 --agent \3\4",
    ),
    (rf"fence {_NAME} /test", r"fence test \1"),
    (rf"events /object:{_VALUE}", r"events list --object \1"),
    (r"events '/object:([^']+)'", r"events list --object '\1'"),
    ("log /support", "log bundle"),
    (rf"/addnodes:{_VALUE}", r"node add \1"),
    (r"/undo:(\d+)", r"config undo \1"),
    (rf"/(?:priv|prop){_SETTING}", "config set"),
    ("/export", "config export"),
    ("/quorum", "quorum show"),
    ("/quorum:majority", "quorum set majority"),
    ("/quorum /witness:none", "quorum unset-witness"),
    ("/quorum /witness:URL", "quorum set-witness URL --credential-file FILE"),
    ("/adopt", "config adopt"),
    ("/hold:off", "maintenance off"),
    ("/startup", "start --all"),
)


def with_commands(message: str) -> str:
    """Rewrite the commands that have a Linux-style form. The others stay as they are, and work as well."""
    if "/" in message:
        message = re.sub(
            rf"(?<=\bcluster group ){_NAME} /setowners:([\w-]+(?:[.,][\w-]+)*){_END}",
            lambda found: f"set-owners {found[1]} {found[2].replace(',', ' ')}",
            message,
        )
        for old, new in _COMMANDS:
            message = re.sub(rf"(?<=\bcluster ){old}{_END}", new, message)
    return message


def with_commands_and_options(message: str) -> str:
    """Rewrite the simple commands, and the options that are not part of a whole cluster.exe command."""
    if "/" not in message:
        return message
    message = message.replace("/secretfile:credential=FILE", "--credential-file FILE")
    return with_commands(
        re.sub(
            _COMMAND_OR_OPTION,
            lambda found: _OPTIONS[found[1]] + "=" * bool(found[2]) if found[1] else found[0],
            message,
        )
    )
