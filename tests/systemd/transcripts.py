"""Transcripts of the ``systemctl`` behaviour that the product relies on, replayed against the fake and a real
systemd.
"""

from __future__ import annotations

from typing import NamedTuple


class Line(NamedTuple):
    """A command, its exit status (None if it does not finish in time), and the unit's properties afterwards."""

    words: str
    status: int | None
    then: str


UNITS = {
    "runs.service": "[Service]\nExecStart=sleep 1000\n",
    "once.service": "[Service]\nType=oneshot\nExecStart=true\n",
    "done.service": "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=true\n",
    "fails.service": "[Service]\nType=oneshot\nExecStart=false\n",
    "dies.service": "[Service]\nExecStart=sh -c 'false'\nRestart=no\n",
    "stubborn.service": "[Service]\nExecStart=sh -c 'trap : TERM; while :; do sleep 0.1; done' stubborn\n",
    "leaves.service": "[Service]\nKillMode=process\nExecStart=sh -c 'sleep 1000 & exec sleep 1000' child\n",
    "whole.service": "[Unit]\nWants=part.service\n[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=true\n",
    "part.service": "[Unit]\nPartOf=whole.service\nBefore=whole.service\n[Service]\nExecStart=sleep 1000\n",
}
MASKED = "masked.service"

GONE = "ActiveState=inactive SubState=dead ControlGroup="

TRANSCRIPTS: dict[str, list[Line]] = {
    "running service": [
        Line("show --property=Id runs", 0, f"Id=runs.service LoadState=loaded {GONE} Job= Type=simple"),
        Line("start runs", 0, "ActiveState=active SubState=running ControlGroup=/system.slice/runs.service"),
        Line("start runs.service", 0, "ActiveState=active SubState=running"),
        Line("stop runs", 0, f"{GONE} Result=success"),
        Line("stop runs", 0, GONE),
    ],
    "killed": [
        Line("start runs", 0, "ActiveState=active"),
        Line("kill --signal=SIGKILL runs", 0, "ActiveState=failed SubState=failed Result=signal ControlGroup="),
        Line("stop runs", 0, "ActiveState=failed Result=signal"),
        Line("start runs", 0, "ActiveState=active Result=success"),
        Line("stop runs", 0, GONE),
    ],
    "oneshot unit": [
        Line("start once", 0, GONE),
        Line("start done", 0, "ActiveState=active SubState=exited ControlGroup="),
        Line("kill --signal=SIGKILL done", 0, "ActiveState=active SubState=exited"),
        Line("stop done", 0, GONE),
    ],
    "failed start": [
        Line("start fails", 1, "ActiveState=failed SubState=failed Result=exit-code"),
        Line("start dies", 0, "ActiveState=failed Result=exit-code"),
    ],
    "unknown unit": [
        Line("show --property=Id ghost", 0, f"Id=ghost.service LoadState=not-found {GONE}"),
        Line("start ghost", 5, "LoadState=not-found ActiveState=inactive"),
        Line("stop ghost", 5, "LoadState=not-found ActiveState=inactive"),
        Line("kill --signal=SIGKILL ghost", 1, "ActiveState=inactive"),
    ],
    "masked unit": [
        Line("start masked", 1, f"LoadState=masked {GONE}"),
        Line("stop masked", 0, GONE),
    ],
    "service that ignores stop": [
        Line("start stubborn", 0, "ActiveState=active"),
        Line("stop stubborn", None, "ActiveState=deactivating SubState=stop-sigterm"),
        Line("kill --signal=SIGKILL stubborn", 0, "ActiveState=failed Result=signal ControlGroup="),
    ],
    "service with a leftover process": [
        Line("start leaves", 0, "ActiveState=active"),
        Line("stop leaves", 0, "ActiveState=inactive ControlGroup=/system.slice/leaves.service"),
        Line("kill --signal=SIGKILL leaves", 0, GONE),
    ],
    "unit with parts": [
        Line("start whole", 0, "ActiveState=active SubState=exited ConsistsOf=part.service Wants=part.service"),
        Line("show --property=Id part", 0, "ActiveState=active SubState=running"),
        Line("stop whole", 0, GONE),
        Line("show --property=Id part", 0, GONE),
    ],
}
