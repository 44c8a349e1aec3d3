"""Histories of a few events in the wording of 0.5.0, and what the conversion makes of them. Times are in seconds."""

from dataclasses import replace
from types import SimpleNamespace

from clussvc.diagnostics.history.availability import Availability
from clussvc.diagnostics.history.outages import Account
from clussvc.diagnostics.history.past import describe_outage
from clussvc.migrations.history.rows import converted
from clussvc.migrations.history.subjects import GroupSubject, Subjects
from clussvc.migrations.sentences.translation import read_event
from clussvc.model.records import HistoryEntry, Record
from clussvc.model.reports import Severity

RUNNING = [(1, "node.up", "A"), (1, "node.up", "B"), (10, "group.created", "WEB"), (10, "resource.online", "App")]
BACK = [(500, "node.up", "A"), (501, "resource.online", "App")]
NOW_MS = 1_010_000


def with_times(because, duration_ms, uncertainty_ms):
    return f"{because} (duration {duration_ms} ms, uncertainty {uncertainty_ms} ms)"


def with_delay(because, delay_ms):
    return f"{because} (since {delay_ms} ms)"


POWER_LOSS = with_times("it lost power or was reset", 400_000, 5_000)


def history(*events):
    def record(name, subject, because="", node="A"):
        kind = "resource" if name == "nlb.health" else name.partition(".")[0]
        node = subject if kind == "node" else node
        fields = {"name": name, "kind": kind, "object": subject, "node": node, "severity": Severity.WARNING}
        return Record(message=because, because=because, **fields)

    ordered = sorted([*RUNNING, *events], key=lambda event: event[0])
    return [
        HistoryEntry(cursor=1_000 * index, at_ms=1_000 * at, record=record(*rest))
        for index, (at, *rest) in enumerate(ordered, 1)
    ]


def web(entries, **fields):
    """Return the group WEB, which is in service unless its last request was to stop and nothing has started since."""
    names = [entry.record.name for entry in entries]
    switches = [name for name in names if name.endswith((".wanted_online", ".wanted_offline", "group.created"))]
    stops = [position for position, name in enumerate(names) if name.endswith(".wanted_offline")]
    later = entries[stops[-1] :] if stops else []
    has_started = any(entry.record.name == "group.online" and not entry.record.because for entry in later)
    state = "offline" if switches and switches[-1].endswith("offline") and not has_started else "in-service"
    values = {"id": "g", "name": "WEB", "resources": ("App",), "state": state, "is_settled": False}
    return GroupSubject(**{**values, **fields})


def table(entries, *groups):
    nodes = {str(number): name for number, name in enumerate("ABCD", 1)}
    return converted(Subjects(cluster="X", nodes=nodes, groups=groups or (web(entries),)), entries, 0)


def figures(entries, *groups, period=(0, NOW_MS), **options):
    """Return the availability of the first group."""
    groups = groups or (web(entries),)
    known = {
        group.id: SimpleNamespace(id=group.id, name=group.name, instance_of=group.parent or None) for group in groups
    }
    wanted = {group.id: [SimpleNamespace(persistent_state=group.state == "in-service")] for group in groups}
    config = SimpleNamespace(groups=known, instances_of=lambda _: (), resources_of=wanted.get)
    return Availability(config, table(entries, *groups), NOW_MS).figures(known[groups[0].id], period, **options)


def with_facts(entries):
    return [replace(entry, record=read_event(entry.record)) for entry in entries]


def accounts(entries, **fields):
    """Return the outages of WEB with their events."""
    rows = (row for row in table(entries, web(entries, **fields)).rows if row.outage.subject == "g")
    return [Account("WEB", row, with_facts(entries[row.began_index - 1 : row.ended_index or None])) for row in rows]


def described(entries, now_ms=NOW_MS, **fields):
    """Return the explanation of the only outage of WEB."""
    (account,) = accounts(entries, **fields)
    return list(describe_outage(account, now_ms))
