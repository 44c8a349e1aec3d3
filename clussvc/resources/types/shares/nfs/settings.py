"""The administrator's own Ganesha settings: their syntax, and those that the cluster must keep for itself."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Final

EXPORT: Final = "EXPORT"
BLOCKS: Final = (
    "NFS_CORE_PARAM",
    "NFSV4",
    "NFS_KRB5",
    "NFS_IP_NAME",
    "MDCACHE",
    "EXPORT_DEFAULTS",
    "LOG.COMPONENTS",
)
LOG_LEVELS: Final = ("EVENT", "INFO", "DEBUG", "MID_DEBUG", "FULL_DEBUG")

_PORTS: Final = "clients and health checks rely on the fixed ports and program numbers"
_RECOVERY: Final = "the lock recovery records must move with the group; set StateFolder"
_GRACE: Final = "clients need the grace period to keep their locks; set GracePeriod"
_IDENTITY: Final = "clients give up their locks unless the server has the same identity on every node"
_HANDLES: Final = "file handles must stay valid on every node"
_RIGHTS: Final = "rights come from Access, ShareAccess and SecurityFlavors; set those"
_MAPPING: Final = "users must have the same ids on every node; set IdmapDomain"
_RESERVED: Final = {
    name: reason
    for names, reason in {
        "bind_addr": "the server must listen only at the address of its group",
        "nfs_port mnt_port nlm_port nfs_program mnt_program nlm_program enable_udp": _PORTS,
        "enable_rquota rquota_port rquota_program enable_nfsacl nfsacl_program": "the port mapper does not offer it",
        "protocols nfs_protocols": "set Versions",
        "enable_nlm nsm_use_caller_name": "the cluster records the clients that hold locks; set Version3Locks",
        "mount_path_pseudo pseudo tag": "clients mount a share by its name; set ShareName or FurtherShares",
        "path": "set Path or FurtherShares",
        "export_id filesystem_id fsid_device": _HANDLES,
        "recoveryroot recoverydir recoveryolddir recoverybackend clustered": _RECOVERY,
        "graceless grace_period lease_lifetime": _GRACE,
        "server_scope server_owner unique_server_id": _IDENTITY,
        "keytabpath active_krb5 ccachedir": "set Keytab",
        "idmapconf usegetpwnam domainname": _MAPPING,
        "access_type squash sectype privilegedport anonymous_uid anonymous_gid clients": _RIGHTS,
        "manage_gids": "set ManageGroups",
        "plugins_dir allow_set_io_flusher_fail": "the server must start on every node",
        "haproxy_hosts": "it lets a host choose the client address that the access list sees",
    }.items()
    for name in names.split()
}
_WORD: Final = r'(?:[\w.:/*+~-]+|"[^"\\]*")'


@dataclass(frozen=True, slots=True, kw_only=True)
class Setting:
    """One parameter. ``scope`` is a block in upper case, or the name of a share."""

    scope: str
    name: str
    value: str


def server_setting(item: str) -> Setting:
    """Parse ``BLOCK.Name=Value``. Raises ValueError with a message for the user."""
    key, value = _split(item, r"[\w.]+\.\w+", "BLOCK.Name=Value, such as MDCACHE.Entries_HWMark=500000")
    block, _, name = key.rpartition(".")
    setting = _accepted(block.upper(), block, name, value)
    if setting.scope == EXPORT:
        raise ValueError(f"{key} needs a share; set ShareSettings=SHARE:{name}={value}, or use EXPORT_DEFAULTS")
    return setting


def share_setting(item: str) -> Setting:
    """Parse ``SHARE:Name=Value``. Raises ValueError with a message for the user."""
    key, value = _split(item, r"[\w./-]+:\w+", "SHARE:Name=Value, such as data:MaxRead=65536")
    share, _, name = key.partition(":")
    return _accepted(share.strip("/"), EXPORT, name, value)


def setting_problem(block: str, name: str, value: str) -> str:
    """Return why a parameter of a block, or of ``EXPORT``, cannot be set; "" if only Ganesha can judge it."""
    if reason := _RESERVED.get(name.casefold()):
        return f"{name} is controlled by the cluster: {reason}"
    if block.upper() not in (*BLOCKS, EXPORT):
        return f"the block {block} cannot be changed; use one of {', '.join(BLOCKS)}"
    if not value.isprintable() or not re.fullmatch(rf"{_WORD}( *, *{_WORD})*", value, re.ASCII):
        return (
            f"the value {value!r} of {name} is not a word, a number, a quoted text or a list of those; give each "
            "parameter as its own item, without braces, semicolons, comments or % directives"
        )
    if name.casefold() == "minor_versions" and "0" not in value.replace(",", " ").split():
        return f"the health check uses NFS 4.0, so {name} must include 0"
    if block.upper() == "LOG.COMPONENTS" and value.upper().removeprefix("NIV_") not in LOG_LEVELS:
        return f"the cluster finds the cause of a failure in the log, so {name} must be one of {', '.join(LOG_LEVELS)}"
    return ""


def _split(item: str, key_pattern: str, form: str) -> tuple[str, str]:
    key, equals, value = (part.strip() for part in item.partition("="))
    if key.startswith("%"):
        raise ValueError(f"{item!r} is not allowed, because the cluster cannot check what it reads; give {form}")
    if not equals or not re.fullmatch(key_pattern, key) or not key.rpartition(":")[2].isascii():
        raise ValueError(setting_problem("", key, value) if key.casefold() in _RESERVED else f"{item!r} is not {form}")
    return key, value.removesuffix(";").strip()


def _accepted(scope: str, block: str, name: str, value: str) -> Setting:
    if problem := setting_problem(block, name, value):
        raise ValueError(problem)
    return Setting(scope=scope, name=name, value=value)
