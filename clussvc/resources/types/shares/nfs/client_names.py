"""Lookup of the host names and netgroups in NFS access lists.

The servers would look a host name up only when they read their configuration, for as long as that takes, and fail or
skip the entry if DNS is down. They are therefore given addresses. The last known addresses are kept in the state
directory, so that the next owner has them during a DNS outage.
"""

from __future__ import annotations

import contextlib
import ctypes
import json
import socket
import threading
import time
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from ipaddress import ip_network
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.resources.config_check import Remark
from clussvc.plugin.types.base import Resource
from clussvc.plugin.types.config_check import Trial
from clussvc.resources.types.shares.nfs.access import HOST_NAME, Kind, Level, Rights, Rule, restricts
from clussvc.system.files import write_atomically

TABLE: Final = "hosts.json"
WAIT_S: Final = 2.0
"""The longest time for which lookups delay a start, a reload or a health check. They continue in the background."""
THREADS_MAX: Final = 8
MEMBERS_MAX: Final = 1_000
"""The further members of a netgroup are matched only by the server's own reverse lookup."""
NAMES_SHOWN_MAX: Final = 5
_NETGROUP_LOCK: Final = threading.Lock()


@dataclass(frozen=True, slots=True, kw_only=True)
class Answer:
    """The result of a lookup. After a failure, ``addresses`` are the last known ones."""

    addresses: tuple[str, ...] = ()
    error: str = ""
    is_unknown: bool = False
    """The name service has replied that there is no such name."""


class ClientNames:
    """The latest answers for the names in the access lists of one server."""

    def __init__(self, state: Path | None = None) -> None:
        self._table = None if state is None else state / TABLE
        self._stored = _read(self._table)
        self._answers = {name: Answer(addresses=known, error="no reply") for name, known in self._stored.items()}
        self._threads: list[threading.Thread] = []
        self._names: list[str] = []

    def refresh(self, lists: Iterable[Sequence[Rule]]) -> None:
        """Look up all names, unless the same lookups are still in progress, and store the addresses."""
        names = sorted({rule.client for rules in lists for rule in rules if rule.kind in (Kind.HOST, Kind.NETGROUP)})
        if names != self._names or not any(each.is_alive() for each in self._threads):
            self._names = names
            parts = filter(None, (names[first::THREADS_MAX] for first in range(THREADS_MAX)))
            self._threads = [threading.Thread(target=self._look_up, args=(part,), daemon=True) for part in parts]
            deadline_s = time.monotonic() + WAIT_S
            for thread in self._threads:
                thread.start()
            for thread in self._threads:
                thread.join(max(0.0, deadline_s - time.monotonic()))
        known = {name: found for name in names if (found := self.answer(name).addresses)}
        if self._table is not None and known != self._stored:
            with contextlib.suppress(ClusterError):  # On a full disk, the next refresh tries again.
                write_atomically(self._table, json.dumps(known).encode(), mode=0o600)
                self._stored = known

    def answer(self, name: str) -> Answer:
        """Return the latest answer for a host name or @netgroup."""
        return self._answers.get(name, Answer(error="no reply"))

    def resolved(self, rules: Sequence[Rule], *, for_kernel: bool = False) -> Iterator[Rule]:
        """Yield the rules with addresses in place of host names, and the addresses of its members before a netgroup.

        If the clients of a rule cannot be identified, any client might be one of them. The later rules are then limited
        to its rights. The kernel's server cannot deny access, and would give a netgroup's addresses precedence.
        """
        limits: list[Rights] = []
        for index, rule in enumerate(rules):
            rights = rule.rights
            for limit in limits:
                rights = rights.limited_to(limit)
            if rights.level is Level.DENIED and for_kernel:
                return
            answer = self.answer(rule.client) if rule.kind in (Kind.HOST, Kind.NETGROUP) else Answer()
            if for_kernel and rule.kind is Kind.NETGROUP:
                answer = replace(answer, addresses=())
            if answer.error and not answer.addresses:
                limits.append(rule.rights)
            if not answer.is_unknown or restricts(rules, index):
                # The address of a deleted host may have been given to another one.
                known = replace(rights, level=Level.DENIED) if answer.is_unknown and not for_kernel else rights
                yield from (Rule(kind=Kind.ADDRESS, client=each, rights=known) for each in answer.addresses)
            if rule.kind is not Kind.HOST:
                yield replace(rule, rights=rights)

    def failures(self, lists: Iterable[Sequence[Rule]]) -> Iterator[tuple[str, bool]]:
        """Yield a sentence for each name that does not resolve, and whether that reduces the rights of others."""
        for rules in lists:
            for index, rule in enumerate(rules):
                answer = self.answer(rule.client)
                if rule.kind not in (Kind.HOST, Kind.NETGROUP) or not answer.error:
                    continue
                limits_others = not answer.addresses and restricts(rules, index)
                if limits_others:
                    effect = "the clients after it in the list have at most its rights"
                elif answer.addresses and not answer.is_unknown:
                    effect = "its last known addresses are used"
                else:
                    effect = "its entry grants nothing"
                yield f"{rule.client} cannot be looked up ({answer.error}), so {effect}", limits_others

    def report(self, resource: Resource, lists: Iterable[Sequence[Rule]]) -> None:
        """Raise or clear the resource's warning about names that do not resolve."""
        if failures := list(dict.fromkeys(text for text, _ in self.failures(lists))):
            more = f"; and {len(failures) - NAMES_SHOWN_MAX} more" if len(failures) > NAMES_SHOWN_MAX else ""
            text = f"{'; '.join(failures[:NAMES_SHOWN_MAX])}{more}. Correct the access list or the name service"
            resource.raise_warning("client-names", text)
        else:
            resource.clear_warning("client-names")

    def _look_up(self, names: Sequence[str]) -> None:
        for name in names:
            answer = look_up(name)
            self._answers[name] = replace(answer, addresses=self.answer(name).addresses) if answer.error else answer


def check_names(trial: Trial, lists: Sequence[Sequence[Rule]]) -> list[str]:
    """Check the names in a new access list. One that does not resolve is a problem only if others would lose rights."""
    names = ClientNames()
    names.refresh(lists)
    failures = dict(names.failures(lists))
    if failures:
        trial.remark(Remark.WARNING, "; ".join(failures))
    return [f"{text}; correct the name, or give its address" for text, limits in failures.items() if limits]


def look_up(name: str) -> Answer:
    """Query the node's name service for a host name or @netgroup. This can block for a long time."""
    if name.startswith("@"):
        return _look_up_netgroup(name[1:])
    try:
        found = socket.getaddrinfo(name, None, type=socket.SOCK_STREAM)
    except OSError as error:
        is_unknown = error.errno in (socket.EAI_NONAME, socket.EAI_NODATA) and _dns_denies(name)
        return Answer(error=str(error.strerror).lower(), is_unknown=is_unknown)
    return Answer(addresses=tuple(sorted({str(ip_network(str(each[4][0]).partition("%")[0])) for each in found})))


def _dns_denies(name: str) -> bool:
    """Return whether a DNS server says that there is no such host.

    The C library also reports an unknown name if DNS is down and another source follows it in nsswitch.conf.
    """
    import dns.exception
    import dns.resolver

    try:
        dns.resolver.Resolver().resolve(name, "A", search=True, lifetime=WAIT_S / 2)
    except (dns.exception.DNSException, OSError) as error:
        return isinstance(error, dns.resolver.NXDOMAIN)
    return False


def _look_up_netgroup(name: str) -> Answer:
    system = ctypes.CDLL(None)
    hosts: list[str] = []
    host, user, domain = ctypes.c_char_p(), ctypes.c_char_p(), ctypes.c_char_p()
    with _NETGROUP_LOCK:
        exists = system.setnetgrent(name.encode())
        while exists and len(hosts) < MEMBERS_MAX and system.getnetgrent(*map(ctypes.byref, (host, user, domain))):
            hosts.append((host.value or b"").decode(errors="replace"))
        system.endnetgrent()
    if not exists:
        return Answer(error="no such netgroup", is_unknown=True)
    addresses: set[str] = set()
    for each in filter(HOST_NAME.fullmatch, hosts):
        answer = look_up(each)
        if answer.error and not answer.is_unknown:
            return Answer(error=f"{each}: {answer.error}")
        addresses.update(answer.addresses)
    return Answer(addresses=tuple(sorted(addresses)))


def _read(table: Path | None) -> dict[str, tuple[str, ...]]:
    try:
        stored = {} if table is None else json.loads(table.read_bytes())
        return {name: tuple(str(ip_network(each)) for each in known) for name, known in stored.items()}
    except OSError, ValueError, TypeError, AttributeError:
        return {}
