"""Translation of a share's user lists: to the property Security where that means the same, otherwise to Settings."""

from __future__ import annotations

import re
from dataclasses import replace
from typing import Final

from cluster_cli.importers.file_servers.findings import Untranslatable
from cluster_cli.importers.file_servers.samba.syntax import Section, split_list

LISTS: Final = ("valid users", "invalid users", "read list", "write list")
_DENYING: Final = ("invalid users", "read list", "hosts deny")
_LOCAL_ACCOUNT: Final = re.compile(r"[@+]?(?!everyone$)[a-z_][a-z0-9_.-]*")
_DOMAIN_ACCOUNT: Final = re.compile(r"[@+]?[\w.-]+\\[\w.$-]+( [\w.$-]+)*")
_FIXED_DOMAINS: Final = ("builtin", "unix user", "unix group", "nt authority")


def security(share: Section, member: Section | None, *, has_guests: bool) -> list[str] | None:
    """Return the fields of Security, which may be none. Return None if that property cannot express the lists.

    ``member`` is the server's section if it is a domain member.
    """
    valid, denied, readers, writers = ([*dict.fromkeys(split_list(_text(share, each)))] for each in LISTS)
    patterns = {who: _DOMAIN_ACCOUNT if _in_domain(who, member) else _LOCAL_ACCOUNT for who in valid + denied + writers}
    if readers or not all(pattern.fullmatch(who) for who, pattern in patterns.items()):
        return None
    # To Samba, @NAME is also a netgroup, which Security would no longer deny.
    denies_netgroup = any(each.startswith("@") and "\\" not in each for each in denied)
    if denies_netgroup or (valid and (has_guests or not {*writers} <= {*valid})):
        return None
    if share.value("read only") == "no":
        entries = [(who, "grant", "C") for who in valid or ["Everyone"]]
    else:
        entries = [(who, "grant", "C") for who in writers]
        entries += [(who, "grant", "R") for who in valid or ["Everyone"] if who not in writers]
    entries += [(who, "deny", "F") for who in denied]
    fields = [part for who, *right in entries for part in (who.replace("+", "@"), *right)]
    return [] if fields == ["Everyone", "grant", "C"] and not has_guests else fields


def as_settings(share: Section, member: Section | None) -> list[str]:
    """Return the lists as lines of Settings. Samba's default is read-only, and that of a File Share is not.

    Raises Untranslatable for a denial that Samba would ignore while it cannot reach a domain controller.
    """
    for name in ("invalid users", "read list"):
        if who := next((each for each in split_list(_text(share, name)) if _in_domain(each, member)), None):
            problem = f"{who} in {name} might be ignored while the domain is unreachable"
            raise Untranslatable(share.place(name), f"{problem}; write its SID, which 'wbinfo -n NAME' shows")
    lists = [str(share.settings[name]) for name in LISTS if _text(share, name)]
    return [f"read only = {share.value('read only', 'yes')}", *lists]


def check_denials(share: Section, domain: str) -> None:
    """Raise Untranslatable for a denial that names the old server, and so would no longer match anyone.

    ``domain`` is the old server's NetBIOS name if it was a domain member that has one, ``*`` if it was standalone.
    """
    for name in _DENYING:
        for who in split_list(_text(share, name)):
            prefix = who.lstrip("@+&").rpartition("\\")[0].lower()
            is_local = bool(prefix) and prefix not in _FIXED_DOMAINS and domain.lower() in ("*", prefix)
            if (is_local and prefix != "%d") or re.search(r"%[LNhij$]", who):
                problem = f"{who} in {name} depends on the old server's name or address"
                raise Untranslatable(share.place(name), f"{problem}; write the name without that part")


def use_backslash(share: Section, separator: str) -> None:
    """Rewrite the accounts that are named with another ``winbind separator``."""
    for name in (*LISTS, "admin users", "force user", "force group"):
        if separator in _text(share, name):
            is_list = not name.startswith("force")
            accounts = split_list(_text(share, name)) if is_list else [share.value(name)]
            pattern = rf"^([@+&]*[^@+&]+?){re.escape(separator)}"
            accounts = [re.sub(pattern, r"\1\\", each) for each in accounts]
            value = ", ".join(f'"{each}"' for each in accounts) if is_list else accounts[0]
            share.settings[name] = replace(share.settings[name], value=value)


def _in_domain(who: str, member: Section | None) -> bool:
    """Return whether Samba may have to ask a domain controller who this is."""
    name = who.lstrip("@+&").lower()
    if member is None or name == "root" or name.startswith("s-1-") or name.partition("\\")[0] in _FIXED_DOMAINS:
        return False
    return "\\" in name or "%" in name or member.is_on("winbind use default domain")


def _text(share: Section, name: str) -> str:
    return share.settings[name].value if name in share.settings else ""
