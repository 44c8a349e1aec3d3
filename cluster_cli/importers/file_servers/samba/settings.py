"""Parameters that become lines of the property Settings."""

from __future__ import annotations

import re
from typing import Final

from clussvc.resources.types.shares.values import samba_settings
from cluster_cli.importers.file_servers.findings import Findings, Untranslatable
from cluster_cli.importers.file_servers.samba.syntax import Setting

_REQUIRED: Final = ("required", "mandatory", "force", "forced", "enforced")
_NOT_PATHS: Final = ("veto files", "hide files", "veto oplock files", "template shell", "template homedir")


def line(setting: Setting, scope: samba_settings.Scope, findings: Findings) -> str:
    """Return a parameter as an item of Settings. Raises Untranslatable if the property refuses it."""
    require_portable(setting)
    if reason := samba_settings.refusal(setting.name, setting.value, scope):
        raise Untranslatable(setting.where, f"{setting.name} cannot be set: {reason}")
    if setting.name not in _NOT_PATHS and re.search(r"""(?:^|[\s"',])/\w""", setting.value):
        findings.note(setting.where, f"{setting.name} names a file or directory; provide it on every node")
    return str(setting)


def require_portable(setting: Setting) -> None:
    """Raise Untranslatable for a value from the environment, which might no longer match."""
    if variable := re.search(r"%\$\(\w*\)", setting.value):
        raise Untranslatable(setting.where, f"{variable[0]} comes from the old server's environment; write its value")


def encryption(setting: Setting | None) -> str:
    """Return ``required``, ``desired``, ``off`` or an empty string for a value of ``server smb encrypt``."""
    value = setting.value.lower() if setting else "default"
    if value in _REQUIRED or value == "desired":
        return "required" if value in _REQUIRED else value
    if value in ("no", "false", "0", "off", "disabled"):
        return "off"
    if setting and value not in ("default", "if_required", "yes", "true", "1", "on", "enabled", "auto"):
        raise Untranslatable(setting.where, f"Samba refuses {setting}; write required, desired or default")
    return ""
