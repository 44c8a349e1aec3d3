"""Changes of an SMB share or server that would admit users or hosts that they do not name."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Final

from clussvc.model.security.access_lists import NOBODY, mistyped_network
from clussvc.plugin.sdk.change_checks import lifted_restriction, opening
from clussvc.resources.types.shares import smb_conf
from clussvc.resources.types.shares.smb_options.properties import Values, settings_of
from clussvc.resources.types.shares.values.samba_settings import by_key, is_read_only, key_of
from clussvc.state.hooks.results import Verdict

_Lines = Mapping[str, str]
_REMEDY: Final = "list who has access, or write Security=Everyone,grant,C to open the share"
_ALL_HOSTS: Final = frozenset(("all", "0.0.0.0/0", "0.0.0.0/0.0.0.0"))
_LIMITS: Final = {"invalid users": "denied", "read list": "limited to reading"}


def smb_openings(old: Values, new: Values) -> Iterator[Verdict]:
    """Yield the restrictions that a change removes. Samba takes an empty list for none."""
    before, after = _effective_lines(old), _effective_lines(new)
    given = after if new.get("Security") else by_key(settings_of(new))
    name = "Security" if old.get("Security") else "Settings"
    yield from _host_openings(before, after)
    if not new.get("Security") and not _names(after, "valid users"):
        if "validusers" in after and "validusers" not in before:
            yield opening("Settings", f"an empty 'valid users' admits every user; {_REMEDY}")
        if _names(before, "valid users"):
            yield opening(name, f"without a list of users, every user would have access; {_REMEDY}")
    admitted = _names(after, "valid users")
    if new.get("Security") and not admitted and _names(before, "valid users"):
        yield opening(name, "every user would have access", refused=False)
    could_write = admitted and admitted <= _names(before, "write list")
    if is_read_only(before) and not could_write and not given.keys() & {"readonly", "writeable"}:
        remedy = "keep the restriction, or allow that with Security or with 'read only = no' in Settings"
        yield opening(name, f"{_listed(admitted) or 'every user'} could write; {remedy}")
    added = {who for _, who in _user_entries(new) - _user_entries(old)}
    for parameter, limit in _LIMITS.items():
        users = _freed_users(before, after, parameter)
        if not (freed := _listed(users)):
            continue
        if new.get("Security") or key_of(parameter) in given:
            is_side_effect = bool(added and users - added)
            yield lifted_restriction(name, f"{freed} will no longer be {limit}", adds_entries=is_side_effect)
        else:
            remedy = f"keep the restriction, or lift it with an empty '{parameter} =' in Settings"
            yield opening(name, f"{freed} would no longer be {limit}; {remedy}")


def _effective_lines(values: Values) -> dict[str, str]:
    return by_key((*smb_conf.access_of(values).lines(), *settings_of(values)))


def _user_entries(values: Values) -> set[tuple[str, str]]:
    """Return each list of Security and Settings with each account that it names."""
    lines, security = by_key(settings_of(values)), smb_conf.access_of(values)
    entries = {(name, who) for name in ("valid users", "write list", *_LIMITS) for who in _names(lines, name)}
    lists = {"readers": security.readers, "writers": security.writers, "denied": security.denied}
    return entries | {(name, who.lower()) for name, listed in lists.items() for who in listed if values.get("Security")}


def _freed_users(before: _Lines, after: _Lines, parameter: str) -> set[str]:
    """Return who leaves a restricting list and may gain by it, without being named in a grant."""
    freed = _names(before, parameter) - _names(after, parameter) - _names(after, "invalid users")
    freed -= _names(after, "write list") - _names(before, "write list")
    admitted = _names(after, "valid users")
    if parameter == "invalid users":
        freed -= admitted - _names(before, "valid users")
        freed -= _names(before, "valid users") & {NOBODY}  # It only stands for a list that admits no one.
    elif is_read_only(after):
        return set()
    has_groups = any(re.search(r"^[@&]|[%\\]", who) for who in admitted | freed)
    return freed if has_groups or not admitted else freed & admitted


def _host_openings(before: _Lines, after: _Lines) -> Iterator[Verdict]:
    allowed, denied = _names(after, "hosts allow"), _names(after, "hosts deny")
    for host in sorted(allowed - _names(before, "hosts allow")):
        if problem := mistyped_network(host):
            yield opening("Settings", problem)
    is_open = _admits_unlisted(after) and not allowed & _ALL_HOSTS
    if is_open and not allowed and not _admits_unlisted(before):
        yield opening("Settings", "all other hosts could connect; keep the list, or write 'hosts allow = ALL'")
    if is_open and allowed and (allowed, denied) != (_names(before, "hosts allow"), _names(before, "hosts deny")):
        reason = "with both 'hosts allow' and 'hosts deny', Samba admits every host that is on neither list"
        remedy = "write only 'hosts allow = NETWORK EXCEPT HOST', where NETWORK may be ALL"
        yield opening("Settings", f"{reason}; {remedy}", refused=not _admits_unlisted(before))
    if freed := _listed(_excluded(before) - _excluded(after) - allowed - _ALL_HOSTS):
        if after.keys() & {"hostsallow", "hostsdeny"}:
            added = (allowed - _names(before, "hosts allow")) | (_excluded(after) - _excluded(before))
            yield lifted_restriction(
                "Settings", f"{freed} will no longer be excluded", adds_entries=bool(added - _ALL_HOSTS)
            )
        else:
            yield opening("Settings", f"{freed} could connect; keep the list, or write 'hosts allow = ALL'")


def _admits_unlisted(lines: _Lines) -> bool:
    allowed, denied = _names(lines, "hosts allow"), _names(lines, "hosts deny")
    if allowed & _ALL_HOSTS:
        return True
    return not denied & _ALL_HOSTS if denied else not allowed


def _excluded(lines: _Lines) -> set[str]:
    """Return the hosts that are kept out by name. 'hosts allow' wins over 'hosts deny'."""
    words = _words(lines, "hosts allow")
    exceptions = set(words[words.index("except") + 1 :]) if "except" in words else set()
    return exceptions if _names(lines, "hosts allow") & _ALL_HOSTS else exceptions | _names(lines, "hosts deny")


def _names(lines: _Lines, parameter: str) -> set[str]:
    """Return the entries of a list, without its exceptions."""
    words = _words(lines, parameter)
    return set(words[: words.index("except")] if "except" in words else words)


def _words(lines: _Lines, parameter: str) -> list[str]:
    words = re.findall(r'(?:"[^"]*"|[^\s,;"])+', lines.get(key_of(parameter), "").lower())
    return [re.sub(r"^\+", "@", word.replace('"', "")) for word in words if word.strip('" ')]


def _listed(names: set[str]) -> str:
    return ", ".join(sorted(names))
