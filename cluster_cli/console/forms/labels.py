"""Readable labels for the names of properties, template values and command options that declare none."""

from __future__ import annotations

import re
from typing import Final

_WORD: Final = re.compile(r"IPv[46]|IPSec|[A-Z]+(?![a-z])|[A-Z]?[a-z]+|[0-9]+")
_ACRONYMS: Final = (
    "acl api as bfd bgp ca cpu dfs dns gtid http icmp id igmp ip kb lsn mac mb ou ptr smb tcp tls tsig ttl url wal xid"
)
_SPELLINGS: Final = {word: word.upper() for word in _ACRONYMS.split()} | {
    "acls": "ACLs",
    "dir": "directory",
    "dirs": "directories",
    "filepath": "file",
    "folder": "directory",
    "idmap": "ID mapping",
    "ipsec": "IPsec",
    "ipv4": "IPv4",
    "ipv6": "IPv6",
    "kerberos": "Kerberos",
    "max": "maximum",
    "min": "minimum",
    "windows": "Windows",
}
_UNITS: Final = ("kb", "mb", "ms", "seconds", "minutes")
_BY_NAME: Final = {
    "AliveMsgPeriod": "Heartbeat period",
    "AliveMsgTolerance": "Heartbeats that may be missed",
    "ClusterIPAddress": "Load-balanced IP address",
    "ClusterNetworkAddress": "Shared MAC address",
    "ClusterNetworkMask": "Subnet mask",
    "CSCCache": "Offline caching",
    "DiskRunChkDsk": "File system check",
    "HideSubDirShares": "Hide the shares of subdirectories",
    "IsDfsRoot": "DFS root",
    "KeepMB": "WAL kept for replicas",
    "LeaderAddress": "Address of the primary",
    "MacClients": "macOS clients",
    "MaxLagMB": "Maximum lag in bytes",
    "MaxReceiveLagMB": "Maximum receive lag in bytes",
    "MaxReplayLagMB": "Maximum replay lag in bytes",
    "Of": "Replica resource",
    "RegisterAllProvidersIP": "Register all addresses",
    "ShareSubDirs": "Share subdirectories",
    "SkipChkdsk": "Skip the file system check",
}
"""The labels of names whose words do not explain them. Most come from Windows."""


def label_of(name: str, *, has_unit: bool = False) -> str:
    """Return the label for a name such as ``CpuLimit``, ``cpu_limit`` or ``cpu-limit``.

    With ``has_unit`` the field takes any unit, so a unit at the end of the name is left out.
    """
    if name in _BY_NAME:
        return _BY_NAME[name]
    words = [word.lower() for word in _WORD.findall(name)]
    if has_unit and words[1:] and words[-1] in _UNITS:
        words.pop()
    label = " ".join(_SPELLINGS.get(word, word) for word in words)
    return label[:1].upper() + label[1:] or name
