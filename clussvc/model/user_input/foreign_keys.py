"""Hints for unknown property names: typing errors, and the keys of Compose files and systemd units."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from clussvc.model.user_input.programs import LIVENESS_CHECK
from clussvc.model.user_input.spelling import closest_name

_EQUIVALENTS: Final = {
    "CommandLine": "command cmd entrypoint args exec execstart",
    "CurrentDirectory": "workingdir workingdirectory workdir directory cwd",
    "Environment": "env",
    "StopSignal": "killsignal",
    "StopTimeout": "stopgraceperiod timeoutstopsec",
    "StartTimeout": "startperiod timeoutstartsec",
    "ReloadSignal": "execreload",
    "MemoryLimit": "memlimit memory memorymax",
    "CpuLimit": "cpus cpuquota",
    "OpenFilesLimit": "ulimits limitnofile",
    "ReadinessCheck": "readinessprobe",
    "LivenessCheck": "livenessprobe",
    "CheckHeaders": "headers httpheaders",
    "CheckStatus": "expectstatus expectedstatus",
    "ConfigFiles": "configs",
    "SecretConfigFiles": "secrets",
    "PrivilegedPorts": "capadd ambientcapabilities",
}
"""Our properties, each with its names elsewhere: in lower case, and without ``_`` and ``-``."""

_ADVICE: Final = {
    "use 'SecretEnvironment: [source: FILE]', or --secret-file SecretEnvironment=FILE in a command": (
        "envfile environmentfile secretenvironmentfile"
    ),
    "use ReadinessCheck and LivenessCheck": "healthcheck",
    "leave it out, because a program that exits is restarted by default": "restart restartsec restartpolicy",
    "use Dependencies, outside Parameters": "dependson after requires wants",
    "leave it out, because the program listens on the node's own ports": "ports expose",
    "leave it out, and keep the program in the foreground": "type pidfile",
    "use StopSignal and StopTimeout": "execstop",
}
"""The same for the keys that have no single equivalent, in the types that run a user's program."""


def hint_for(name: str, declared: Collection[str]) -> str:
    """Return a clause that says what to write instead of an unknown property; empty if nothing is known."""
    key = name.casefold().replace("_", "").replace("-", "")
    for meant, keys in _EQUIVALENTS.items():
        if meant in declared and key in keys.split():
            return f"use {meant}"
    for advice, keys in _ADVICE.items():
        if LIVENESS_CHECK in declared and key in keys.split():
            return advice
    closest = closest_name(key, declared, short=True)
    return f"you may mean {closest}" if closest else ""
