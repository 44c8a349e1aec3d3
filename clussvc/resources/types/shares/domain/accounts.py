"""Domain users and groups in the access list of a share.

Samba resolves the names of an access list at each connection. It cannot do that while the domain is unreachable, and
older versions then ignore the entry, even one that denies access. The list is therefore written with SIDs, which a
Kerberos ticket carries too. The SIDs are remembered in the StateFolder, so that a start needs no domain controller.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import re
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.plugin.sdk.server import Values, listed
from clussvc.plugin.types.base import Finished, Resource, update_warning
from clussvc.plugin.types.config_check import Trial
from clussvc.resources.types.shares import smb_conf
from clussvc.resources.types.shares.domain.member import read_findings
from clussvc.resources.types.shares.domain.tools import ETC, Tools, linked_run_directory
from clussvc.system.files import locked_directory, read_record, write_atomically

SIDS: Final = "account-sids.json"
LOOKUP_TIMEOUT_MS: Final = 3_000
WORLD: Final = "S-1-1-0"
UNKNOWN: Final = ""
"""The SID of a name that the domain does not have."""

Run = Callable[[Sequence[str]], Finished]


def is_domain_account(who: str) -> bool:
    """Return whether a name of an access list has the form DOMAIN\\NAME."""
    return "\\" in who


def domain_accounts(values: Values) -> list[str]:
    """Return the domain users and groups of the property Security. Groups keep their @."""
    access = smb_conf.access_of(values)
    return [who for who in (*access.readers, *access.writers, *access.denied) if is_domain_account(who)]


def invisible_accounts(values: Values, etc: Path = ETC) -> list[str]:
    """Report the other accounts of Security that a joined server would not know, such as those of SSSD or LDAP."""
    access, problems = smb_conf.access_of(values), []
    for names, file, mark in ((access.users, etc / "passwd", ""), (access.groups, etc / "group", "@")):
        local = {line.partition(":")[0] for line in file.read_text(errors="replace").splitlines()}
        problems += [
            f"{who} is not in {file}, and a joined server knows only that file and its domain: write "
            f"{mark}DOMAIN\\{who.partition('@')[0]}, in quotes for the shell"
            for who in names
            if who not in local and not is_domain_account(who) and not who.startswith("S-1-")
        ]
    return problems


def look_up(tools: Tools, names: Iterable[str], run: Run) -> dict[str, str]:
    """Return the SIDs of the names, as far as the domain answers."""
    found = {}
    with contextlib.suppress(ClusterError):
        for who in names:
            done = run(tools.command("wbinfo", f"--name-to-sid={who.removeprefix('@')}"))
            if sid := re.match(r"S-1-[\d-]+", done.output):
                found[who] = sid[0]
            # winbindd reports an unknown name and an unreachable domain alike.
            elif run(tools.command("wbinfo", "--ping-dc")).status:
                break
            else:
                found[who] = UNKNOWN
    return found


def check_change(values: Values, trial: Trial, state: Path | None) -> list[str]:
    """Return the problems with the new domain accounts in a share's list, if its server runs here and is joined."""
    if state is None or (directory := linked_run_directory(state)) is None:
        return []
    tools = Tools(directory)
    if not tools.private.exists():
        return []
    if "security" not in map(str.casefold, trial.changed):
        return []
    known = read_record(state / SIDS)
    new = [who for who in domain_accounts(values) if _key(who) not in known]
    found = {} if read_findings(tools).get("domain") else look_up(tools, new, trial.run)
    denied = smb_conf.access_of(values).denied
    return [
        *(_no_such(who) for who in new if found.get(who) == UNKNOWN),
        *(
            f"Security: {who} cannot be denied while the domain does not answer; repeat the command when it does"
            for who in new
            if who in denied and who not in found
        ),
    ]


class DomainAccess:
    """The SIDs of the domain accounts of one running share."""

    def __init__(self, resource: Resource, tools: Tools, state: Path) -> None:
        self._resource, self._tools, self._state = resource, tools, state
        self._sids: dict[str, str] = {}

    def translate(self, values: Values) -> Values:
        """Return the properties with SIDs in Security. Only a name that was never resolved is looked up."""
        names = domain_accounts(values)
        if names and self._tools.private.exists():
            self._sids = {**read_record(self._state / SIDS), **self._sids}
            if not read_findings(self._tools).get("domain"):
                self._learn([who for who in names if _key(who) not in self._sids])
        self._warn(values)
        if not names or not self._tools.private.exists():
            return values
        fields = [field.strip() for field in listed(values, "Security")]
        for at in range(0, len(fields), 3):
            if is_domain_account(who := fields[at]):
                unresolved = WORLD if fields[at + 1].casefold() == "deny" else who
                fields[at] = self._sids.get(_key(who), unresolved) or who
        return {**values, "Security": tuple(fields)}

    def refresh(self, values: Values, *, thorough: bool) -> bool:
        """Look up the unresolved names, or all, if the domain answers. Return whether a SID has changed."""
        before = dict(self._sids)
        names = [who for who in domain_accounts(values) if thorough or _key(who) not in before]
        if names and read_findings(self._tools).get("domain") == "":
            self._learn(names)
        return self._sids != before

    def _learn(self, names: Sequence[str]) -> None:
        found = look_up(self._tools, names, lambda argv: self._resource.run(argv, limit_ms=LOOKUP_TIMEOUT_MS))
        # An account that was renamed keeps its SID, and so its entry.
        new = {
            _key(who): sid
            for who, sid in found.items()
            if sid != (old := self._sids.get(_key(who))) and (sid or not old)
        }
        self._sids |= new
        if resolved := {key: sid for key, sid in new.items() if sid}:
            with contextlib.suppress(ClusterError, OSError), locked_directory(self._state / "state", fcntl.LOCK_EX):
                content = json.dumps({**read_record(self._state / SIDS), **resolved}, indent=2)
                write_atomically(self._state / SIDS, content.encode(), mode=0o600)

    def _warn(self, values: Values) -> None:
        names, problems = domain_accounts(values), []
        if not self._tools.private.exists():
            if names:
                problems.append(f"Security: {', '.join(names)} cannot log in until the server has joined the domain")
        else:
            problems += [_no_such(who) for who in names if self._sids.get(_key(who)) == UNKNOWN]
            if waiting := [who for who in names if _key(who) not in self._sids]:
                closed = {*waiting} & {*smb_conf.access_of(values).denied}
                effect = "the share admits nobody" if closed else "these entries grant no access"
                problems.append(f"Security: the domain has not resolved {', '.join(waiting)}; until it does, {effect}")
        update_warning(self._resource, "accounts", "; ".join(problems))


def _no_such(who: str) -> str:
    return f"Security: the domain has no account {who.removeprefix('@')}; write DOMAIN\\user or @DOMAIN\\group"


def _key(who: str) -> str:
    return who.removeprefix("@").casefold()
