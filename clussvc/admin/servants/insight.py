"""The object Insight: explanations, validation, diagnosis, and the logs of all nodes."""

from __future__ import annotations

import contextlib
import secrets
import time
from collections.abc import Iterator
from typing import Final

from clussvc.admin import quorum_checks
from clussvc.admin.console_sessions import LINK
from clussvc.admin.dto import Plain
from clussvc.admin.evidence import Evidence, Parts
from clussvc.admin.probes import with_probes
from clussvc.admin.roles import Role
from clussvc.admin.servant import Refused, Servant, query
from clussvc.groups.overview import overview
from clussvc.groups.resilience import against, loss_of_network
from clussvc.insight import findings, past, patterns, present
from clussvc.insight.findings import PASS, Finding
from clussvc.insight.lanes import Lane, lanes
from clussvc.insight.resource_findings import of_properties
from clussvc.insight.ways import of_ways
from clussvc.model import reports
from clussvc.model.config import Group, Network, Node, Resource
from clussvc.model.errors import ClusterError
from clussvc.model.log_lines import when
from clussvc.model.records import Selection
from clussvc.model.resource_type import claimed
from clussvc.model.tags import tag_of

DAY_MS: Final = 86_400_000
SHOWN_MAX: Final = 10
ABOUT: Final = ("", "outage", "changes", "refusals")


class InsightServant(Servant):
    """What people ask."""

    @query()
    def explain(self, name: str = "", about: str = "", at_ms: int = 0, node: str = "", kind: str = "") -> Plain:
        """Sentences under titles (``parts``) about a group, resource, node or network, or without a name the cluster.

        ``about``: ``outage``, ``changes``, ``refusals``, or how it stands; ``at_ms``: then; ``node``: why not there."""
        if about not in ABOUT or at_ms < 0:
            raise Refused(reports.bad_argument(f"Ask about {', '.join(ABOUT[1:])} or nothing, after 1970."))
        thing = self._thing(name, kind) if name else None
        if about == "refusals":
            parts: Parts = [("", self._refusals(thing.name if thing else "", at_ms or _now_ms()))]
        elif about == "changes":
            parts = [("", self._changes(thing, at_ms))]
        elif thing is None:
            parts = self._cluster(at_ms)
        elif isinstance(thing, Group | Resource):
            parts = self._of_service(thing, about, at_ms, node)
        else:
            parts = [("", list(self._of_equipment(thing, about, at_ms)))]
        return {"kind": tag_of(type(thing)).lower() if thing else "cluster", "parts": parts}

    def _thing(self, name: str, kind: str) -> Group | Resource | Node | Network:
        for word in ("group", "resource", "node", "network"):
            with contextlib.suppress(*(() if kind else (Refused,))):
                if kind in ("", word):
                    found: Group | Resource | Node | Network = getattr(self, word)(name)
                    return found
        raise Refused(reports.group_not_found(name))

    def _of_service(self, thing: Group | Resource, about: str, at_ms: int, node: str) -> Parts:
        config, evidence = self.config, self._evidence
        group = thing if isinstance(thing, Group) else config.groups[thing.group]
        if about or at_ms:
            each_one = config.instances_of(group.id)[:SHOWN_MAX] or [group]
            return [part for each in each_one for part in evidence.tell_group(each, at_ms)]
        if node:
            there = self.node(node)
            said = self.access.inquire({"topic": "ready", "groups": [group.instance_of or group.id]}, [there.name])
            lacking = [each.text for each in findings.of_groups(said) if each.level == findings.FAIL]
            return [("", list(present.of_place(config, group, there, lacking, _now_ms())))]
        outage = evidence.of_group(group)[0].open
        steps = outage.steps if outage else []
        if isinstance(thing, Resource):
            return [("", list(present.of_resource(config, thing, steps)))]
        return [("", list(present.of_trouble(config, group, steps))[: 2 * SHOWN_MAX])]

    def _of_equipment(self, thing: Node | Network, about: str, at_ms: int) -> Iterator[str]:
        if isinstance(thing, Node):
            yield from self._evidence.tell_node(thing.name, at_ms)
            if thing.up and not (about or at_ms):
                yield from present.of_switching_off(quorum_checks.config_with_access(self.access), thing, _now_ms())
        elif about or at_ms:
            yield from self._last(Selection(objects=(thing.name,), until_ms=at_ms))
        else:
            reasons = list(against(self.config, loss_of_network(self.config, thing), _now_ms()))
            yield from (f"{thing.name} may {'not ' if reasons else ''}fail.", *reasons)

    def _cluster(self, at_ms: int) -> Parts:
        if at_ms:
            return [("The last events by then:", self._last(Selection(until_ms=at_ms)))]
        found, view = self._findings([]), self.access.view()
        first = [overview(self.config, lines_max=0).sentence]
        if not view.holds_quorum:
            first = [f"This node has no quorum ({view.note}). What it knew last:", *first]
        first += [each.text for each in found if (each.level, each.area) == (PASS, "configuration")]
        return [("", first), ("To be mended:", [f"{each.text} {each.remedy}" for each in found if each.level != PASS])]

    def _last(self, only: Selection) -> list[str]:
        found = self._evidence.newest(only, 1)[-SHOWN_MAX:]
        return [f"{when(each.at_ms)}: {each.record.message}" for each in found] or ["Nothing has happened by then."]

    def _changes(self, thing: Group | Resource | Node | Network | None, at_ms: int) -> list[str]:
        names = self._evidence.names(tag_of(type(thing)).lower(), [thing.name]) if thing else ()
        names += tuple(each.name for each in self.config.resources_of(thing.id)) if isinstance(thing, Group) else ()
        changed = past.settings_changed(self._evidence.newest(Selection(objects=names, numbered=True, until_ms=at_ms)))
        return [past.of_change(*each) for each in changed[::-1][:SHOWN_MAX]] or ["The history knows no change of it."]

    def _refusals(self, name: str, until_ms: int) -> list[str]:
        self.require(Role.OPERATOR)
        lines = [line for log in self._evidence.logs(until_ms - DAY_MS, until_ms).values() for line in log]
        told = [f"{when(each.at_ms)}: {each.words}." for each in lines if each.event == "admin.refused"]
        found = sorted((each for each in told if name.casefold() in each.casefold()), reverse=True)
        return found[:SHOWN_MAX] or ["Nothing was refused in the day before."]

    @query()
    def validate(self, groups: list[str] | None = None) -> list[Finding]:
        """What is wrong or weak, the worst first; with ``groups`` only whether every possible owner could run these.

        Nothing is moved or changed. For an administrator fence devices are asked, and the networks measured."""
        measures = not groups and self.caller.role is Role.ADMINISTRATOR
        return findings.worst_first([*self._findings(groups or []), *(self._ways() if measures else ())])

    def _ways(self) -> Iterator[Finding]:
        word = secrets.token_hex(16)
        listening = self.access.inquire({"topic": "listen", "word": word})
        said = self.access.inquire({"topic": "ways", "word": word, "listening": listening})
        return of_ways([way for each in said.values() for way in each.get("ways", ())], self.config.timing.lease_ms)

    def _findings(self, groups: list[str]) -> list[Finding]:
        wanted = [self.group(each).id for each in groups]
        found = list(findings.of_groups(self.access.inquire({"topic": "ready", "groups": wanted})))
        found = with_probes(self.access, wanted, found)
        found += of_properties(self.config, wanted)
        if not groups:
            question = {"topic": "machine", "devices": self.caller.role is Role.ADMINISTRATOR}
            found += findings.of_machines(self.config, self.access.inquire(question))
            found += quorum_checks.findings_of(self.access, may_write=self.caller.role is Role.ADMINISTRATOR)
            config = quorum_checks.config_with_access(self.access)
            found += findings.of_configuration(config, self.access.certificate_ends(), _now_ms())
        return findings.worst_first(found)

    @query()
    def diagnose(self, since_ms: int = 0) -> list[Finding]:
        """Known patterns in the history and in the logs of all nodes; of the last week unless said."""
        since_ms = since_ms or _now_ms() - 7 * DAY_MS
        history = self._evidence.newest(Selection(names=tuple(patterns.KNOWN), since_ms=since_ms))
        lines = (line for log in self._evidence.logs(since_ms, _now_ms()).values() for line in log)
        return list(patterns.diagnose(history, lines))

    @query()
    def outages(self, since_ms: int = 0) -> list[Lane]:
        """The nodes and groups that were away at some time since then, with these times and their causes."""
        return lanes(self.config, self._evidence.newest(Selection()), since_ms)

    @query()
    def dependencies(self, group: str | None = None) -> list[Plain]:
        """The resources of a group or of all, each with those that it ``needs`` and the ``disks`` that it claims."""
        config = self.config
        found = config.resources_of(self.group(group).id) if group else config.resources.values()
        return [
            {
                "name": each.name,
                "type": each.type,
                "state": "" if config.groups[each.group].parallel else each.state.value,
                "group": config.groups[each.group].name,
                "node": config.node_name(config.groups[each.group].owned),
                "needs": [config.resources[below].name for below in each.depends_on],
                "disks": [
                    text for claim, text in claimed(self.type_info(each.type), each.private) if claim.kind == "disk"
                ],
            }
            for each in found
        ]

    @query(Role.OPERATOR)
    def log(self, node: str, since_ms: int, until_ms: int, skip: int = 0) -> Plain:
        """``lines`` of that node's log without secrets, and whether there are ``more``; or why it is ``silent``."""
        question = {"topic": "log", "since_ms": since_ms, "until_ms": until_ms, "skip": max(skip, 0)}
        return dict(*self.access.inquire(question, [self.node(node).name]).values())

    @query(Role.ADMINISTRATOR)
    def without_secrets(self, text: str) -> str:
        """The text without anything that is a password or a key in this cluster, or looks like one."""
        return self.access.redactor().redact(text)

    @query()
    def console_link(self) -> Plain:
        """A ``link`` into the web console of this node, for the caller and one use."""
        assert self.caller.role is not None
        sessions = self.access.console_sessions()
        link = sessions.begin(self.caller, LINK)
        try:
            served = dict(self.access.console_link(link.id, self.caller.who))
        except ClusterError:
            sessions.end(link.id)
            raise
        self.access.audit("console_link", f"Console link {link.id} ({self.caller.role.word}) was issued.", self.author)
        return served

    @property
    def _evidence(self) -> Evidence:
        return Evidence(self.access, _now_ms())


def _now_ms() -> int:
    return time.time_ns() // 1_000_000
