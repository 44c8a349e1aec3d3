"""The traits of the built-in types below functional level 3, where the stored declarations have none.

A test compares this table with the types' own declarations. No type may gain ``QUICK_RELEASE`` here, because the lease
that ``apply`` selects at level 2 depends on it.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final

from clussvc.model.resources.resource_type import TypeDeclaration
from clussvc.model.resources.traits import ADDRESS_KIND, DISK_KIND, Capability

_Traits = Mapping[str, Any]


def _type(*capabilities: Capability, **others: object) -> _Traits:
    return {"capabilities": capabilities, **others}


_MS: Final = {"unit": "ms"}
_S: Final = {"unit": "s"}
_MIB: Final = {"unit": "MiB"}
_RELOAD: Final = {"reloadable": True}
_RESTART: Final = {"reloadable": False}
_RUNTIME: Final = {"state": "runtime"}
_LEARNED: Final = {"state": "learned"}
_ONE_SHOT: Final = {"state": "one-shot"}
_LEVEL_2: Final = {"level": 2}
_COMMAND: Final = {"syntax": "command"}
_PATH: Final = {"syntax": "path"}
_SETTINGS: Final = {"syntax": "settings"}
_TEXT: Final = {"syntax": "text"}
_HEADERS: Final = {**_TEXT, "item_start": r"[\w-]+:", "level": 4}
_SAMBA_SETTINGS: Final = {**_SETTINGS, **_LEVEL_2, "item_start": r"[A-Za-z0-9][A-Za-z0-9_ \t.:*+-]*="}

_ADDRESS: Final[Mapping[str, _Traits]] = {
    "": _type(
        Capability.FLOATING_ADDRESS,
        Capability.INFRASTRUCTURE,
        Capability.QUICK_RELEASE,
        Capability.NEEDS_PEERS,
        Capability.CHECKED_PER_NODE,
    ),
    "ResetConnections": _RELOAD,
    "ResetConnections ProbePort": _LEVEL_2,
}
_HOOKS: Final[Mapping[str, _Traits]] = {
    "PrepareCommand ReleaseCommand": _COMMAND,
    "HookTimeout": _S,
    "PrepareCommand ReleaseCommand ReleaseRepeatable HookTimeout": {"level": 4},
}
_PROGRAM: Final[Mapping[str, _Traits]] = {
    "CheckHeaders": _HEADERS,
    "CheckStatus": {"level": 4},
    "CheckInterval CheckTimeout": _MS,
    "StartTimeout StopTimeout": _S,
    "MemoryLimit": _MIB,
    "CommandLine HealthCommand Options ReadinessCheck LivenessCheck": _COMMAND,
    "ReloadRequest": _RUNTIME,
    **_HOOKS,
    "User Group SecretEnvironment StopSignal ReloadSignal MemoryLimit CpuLimit OpenFilesLimit ReadinessCheck "
    "LivenessCheck CheckInterval CheckTimeout CheckFailures StartTimeout ConfigFiles SecretConfigFiles ReloadRequest "
    "PrivilegedPorts": {"level": 3},
}

_TRAITS: Final[Mapping[str, Mapping[str, _Traits]]] = {
    "BGP Route": {"": _type(Capability.ATTRACTS_CLIENTS)},
    "BGP Speaker": {"": _RELOAD, "BfdInterval": _MS, "HoldTime": _S},
    "Container": {**_PROGRAM, "Volumes": {**_TEXT, "item_start": "[^:]+:", "comma_after": ":.*:"}},
    "DHCP Service": {
        "": _RELOAD,
        "Scopes": {**_SETTINGS, "item_start": r"[0-9.]+/[0-9]+(\s+[0-9]|\s+[\w-]+=|$)"},
        "LeaseTime": _S,
        "DatabasePath": _RESTART | _PATH,
    },
    "Distributed Transaction Coordinator": {"Databases": _SETTINGS, "LogPath": _PATH, "TransactionTimeout": _S},
    "File Server": {
        "": _type(fixed_port=445),
        "Domain ComputerName DomainControllers IdMapping IdRange OtherIdRange EncryptData MacClients": _LEVEL_2,
        "StateFolder": _RESTART | _PATH,
        "EncryptData Settings": _RELOAD,
        "Settings": _SAMBA_SETTINGS,
    },
    "File Share": {
        "": _type(fixed_port=445, reloadable=True),
        "ShareName Path StateFolder": _RESTART,
        "Path StateFolder": _PATH,
        "WriteThrough WindowsAcls Streams ShadowCopies MacClients Guest EncryptData": _LEVEL_2,
        "Settings": _SAMBA_SETTINGS,
    },
    "Generic Application": {
        **_PROGRAM,
        "": _type(Capability.QUICK_RELEASE),
        "Environment StopTimeout": {"level": 3},
        "UserDirectory": {"level": 4},
    },
    "Generic Script": {"": _type(Capability.QUICK_RELEASE, Capability.RUNS_ANY_PROGRAM)},
    "Generic Service": {"": _type(Capability.RUNS_ANY_PROGRAM), "StartupParameters": _COMMAND},
    "Health Check": {
        "": _type(Capability.CHECK, reloadable=True),
        "Target": _COMMAND,
        "CheckHeaders": _HEADERS,
        "Interval Timeout StartPeriod": _MS,
    },
    "IP Address": _ADDRESS,
    "IPv6 Address": _ADDRESS,
    "Kernel NFS Share": {
        "": _type(fixed_port=2049),
        "GracePeriod": _S,
        "StateFolder": _RESTART | _PATH,
        "Path": _PATH,
        "Clients ManageGroups": _LEVEL_2,
    },
    "Leadership": {
        "": _type(Capability.QUICK_RELEASE),
        "CopyTimeout": _S,
        "Asynchronous Strict SameSiteOnly MaxLagMB": {**_RELOAD, "level": 3},
        "MaxLagMB": _MIB,
    },
    "Message Queuing": {
        "Folder": _PATH,
        "Settings": _SETTINGS,
        "FailIfFull Version DisabledFeatureFlags": _RELOAD,
        "Version DisabledFeatureFlags": _RUNTIME,
    },
    "Message Trigger": {"CommandLine": _COMMAND, "TimeLimit": _S},
    "Mirror Replica": {"": _RELOAD, "Port MirrorId": _RESTART, "PeerTimeout": _S, "ResyncRateMB": _MIB},
    "Mirrored Disk": {
        "": _type(Capability.COMPARES_COPIES, stands_for=DISK_KIND),
        "Signature": _LEARNED,
        "Verify Verified": _RELOAD | _RUNTIME,
    },
    "Network Load Balancing": {
        "": _type(Capability.CHECKED_PER_NODE),
        "AliveMsgPeriod": _MS,
        "TCPConnectionTimeout IPSecConnectionTimeout DrainSeconds": _S,
        "HostStates": {"state": "commanded"},
    },
    "Network Name": {
        "": _type(Capability.PUBLISHES_ADDRESSES, Capability.INFRASTRUCTURE, Capability.QUICK_RELEASE, reloadable=True),
        "Name DnsSuffix": _RESTART,
        "SecureUpdates": _LEVEL_2,
        "HostRecordTTL": _S,
        "Services": {**_SETTINGS, "item_start": r"_\S+\._"},
    },
    "NFS Share": {
        "": _type(fixed_port=2049, reloadable=True),
        "GracePeriod StateFolder Versions Version3Locks Keytab IdmapDomain Settings": _RESTART,
        "ShareAccess Versions Version3Locks SecurityFlavors Keytab IdmapDomain ManageGroups Settings ShareSettings": (
            _LEVEL_2
        ),
        "Path StateFolder Keytab": _PATH,
        "FurtherShares": _TEXT,
        "GracePeriod": _S,
        "ShareAccess": {**_TEXT, "item_start": r"[\w./-]+\s", "comma_after": r"\([^)]*$"},
        "Settings": _SETTINGS,
        "ShareSettings": {**_SETTINGS, "item_start": r"[\w./-]+:\w+\s*="},
    },
    "Node Address": {"": _type(Capability.OWNER_ADDRESS, Capability.INFRASTRUCTURE, stands_for=ADDRESS_KIND)},
    "Notify Command": {"": _RELOAD, "OnOnline OnOffline OnFailure OnShutdown": _COMMAND, "Timeout": _MS},
    "OCF Agent": {
        "": _type(Capability.RUNS_ANY_PROGRAM, Capability.PROMOTED_BY_SCORE),
        "ResourceInstance": _LEARNED,
        "PositionCommand": _COMMAND,
        "MonitorStartDelay MonitorTimeout StartTimeout StopTimeout PromoteTimeout DemoteTimeout NotifyTimeout": _MS,
    },
    "PgBouncer Control": {"": _type(Capability.NEEDS_REPLICAS, reloadable=True), "DrainTimeout PauseTimeout": _MS},
    "Physical Disk": {"": _type(Capability.INFRASTRUCTURE, Capability.RESERVES_DISK), "Signature": _LEARNED},
    "PostgreSQL": {
        "DataFolder": _PATH,
        "HealthQuery HealthDatabase StopMode Version Initialize": _RELOAD,
        "LogFile": _RESTART,
        "Version": _RUNTIME,
        "Initialize": _ONE_SHOT,
    },
    "PostgreSQL Copy": {
        "": _type(Capability.NEEDS_PEERS, reloadable=True),
        "Folder Port User KeepMB ProgramFolder LogFile": _RESTART,
        "KeepMB CloneRateMB": _MIB,
        "NeverSynchronous NeverPromoted": _RELOAD,
        "TlsCertificate TlsKey TlsAuthority TlsServerName": {"per_node": True},
        "Settings BackupOptions BackupSecrets SourceOptions SourceSecrets": _SETTINGS,
        "Access": {**_TEXT, "item_start": r"(local|host\w*|include\w*)\s|#"},
        "BackupCommand BackupArchiveCommand": _COMMAND,
        "Discard": _RUNTIME,
        "RestoreTestSchedule RestoreTestQuery RestoreTestDatabase RestoreTestNode RestoreTestFolder "
        "State.RestoreTest": {**_RELOAD, "level": 4},
        "Standby": _ONE_SHOT,
    },
    "PostgreSQL Leader": {
        "": _type(Capability.NEEDS_PEERS),
        "Asynchronous SynchronousCount Strict SameSiteOnly MaxLagMB": _RELOAD,
        "MaxLagMB": _MIB,
        "Timeline": _RUNTIME,
        "Initialize": _ONE_SHOT,
    },
    "PostgreSQL Reader": {
        "": _type(Capability.READS_REPLICA, reloadable=True),
        "Folder Port User": _RESTART,
        "MaxReceiveLag MaxReplayLag": _MS,
        "MaxReceiveLagMB MaxReplayLagMB": _MIB,
    },
    "Print Spooler": {"DefaultSpoolDirectory": _PATH, "JobCompletionTimeout": _S, "Settings": _TEXT},
    "Scheduled Task": {
        **_HOOKS,
        "": _RELOAD,
        "CommandLine": _COMMAND,
        "TimeLimit StopTimeout": _S,
        "MemoryLimit": _MIB,
        "MemoryLimit CpuLimit": _RESTART,
        "UserDirectory": {"level": 4},
        "TimeZone": {"state": "learned"},
        "LastRun State.TaskRuns State.RunRequest": {"state": "volatile"},
        "Group Environment SecretEnvironment ConfigFiles SecretConfigFiles MemoryLimit CpuLimit OpenFilesLimit "
        "StopSignal StopTimeout PrivilegedPorts UseNetworkName State.TaskRuns State.RunRequest": {"level": 4},
    },
    "Virtual Machine": {
        "Disks": _PATH,
        "MemoryMB": _MIB,
        "Machine": _LEARNED,
        "Options": _COMMAND,
        "Probe ProbeTimeout ShutdownTimeout MigrationTimeout MigrationPort Migration": _RELOAD,
        "ProbeTimeout ShutdownTimeout MigrationTimeout": _S,
        "Migration": _RUNTIME,
    },
}
"""For each type, the traits of the properties that a key names. The empty key has those of the type itself."""


def with_traits(info: TypeDeclaration) -> TypeDeclaration:
    """Return the declaration of a built-in type that was stored without traits, with those of the table."""
    table = _TRAITS.get(info.name, {})
    by_name: dict[str, dict[str, Any]] = {}
    for names, traits in table.items():
        for name in names.split():
            by_name.setdefault(name, {}).update(traits)
    private = (replace(known, **by_name[known.name]) if known.name in by_name else known for known in info.private)
    return replace(info, private=tuple(private), **table.get("", {}))


def later_value(type_name: str, key: str, value: object) -> str:
    """Describe a value of an NFS type that releases before 0.3.0 refuse; empty if there is none."""
    items = [str(each).strip() for each in (value if isinstance(value, tuple) else (value,))]
    if type_name in ("NFS Share", "Kernel NFS Share") and key == "access":
        names = [each for each in items[::3] if not re.fullmatch(r"(?i)everyone|[\d.]*|[^:/\n]*[:/].*", each)]
        return f"the client {names[0]!r}, which is not an address, a network or Everyone," if names else ""
    if type_name == "NFS Share" and key in ("sharename", "furthershares"):
        return "a share name with a slash" if any("/" in each.partition("=")[0] for each in items) else ""
    return ""
