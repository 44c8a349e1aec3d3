"""Which change is blamed for a failed start."""

import pytest

from clussvc.diagnostics.history.causes import likely_cause
from clussvc.model.facts.resources.causes import ProcessExited
from clussvc.model.records import Author, HistoryEntry, Record, ValueChange
from clussvc.state.object_values import PRIVATE

FAILURES = {"failed": "port 5432 is taken", "exited": ProcessExited(pid=7, program="app", status=1)}


def record(word):
    """Return the event for a state, or for a change written as ``Name:old:new``."""
    about = {"kind": "resource", "object": "App"}
    if ":" in word:
        name, old, new = word.split(":")
        change = ValueChange(name=PRIVATE + name, old=old, new=new, **about)
        return Record(name="resource.properties", message="", author=Author(who="bob"), changes=(change,), **about)
    why = FAILURES.get(word, "")
    return Record(name=f"resource.{'failed' if why else word}", message=why, because=why, **about)


@pytest.mark.parametrize(
    ("events", "blamed"),
    [
        ("online Port:80:5432 offline deleted created failed", None),
        ("online Port:80:5432 Root:a:b offline failed", "Port"),
        ("online Root:a:b User:a:b offline failed", "User"),
        ("online Root:a:b offline online exited online exited", "Root"),
        ("online Port:80:5432 offline failed Port:5432:80 online", "Port"),
        ("online Port:80:5432 failed failed", "Port"),
        ("online Port:80:5432 failed", None),
        ("online Port:80:5432 offline failed online", None),
        ("Port:80:5432 online offline failed", None),
        ("online offline failed Port:80:5432 failed", None),
        ("online Port:80:81 Port:81:80 offline failed", None),
    ],
    ids=[
        "a deleted resource had the name",
        "the error mentions it",
        "otherwise the newest",
        "the program exits at once",
        "undoing it helped",
        "the restart after a crash fails",
        "a crash before the change took effect",
        "it ran with the value later",
        "it ran with the value before",
        "it was failing already",
        "the change was reverted",
    ],
)
def test_the_likely_cause_of_the_last_failure(events, blamed):
    entries = [HistoryEntry(cursor=n, at_ms=1_000 * n, record=record(word)) for n, word in enumerate(events.split(), 1)]
    failure = max(each.cursor for each in entries if each.record.name == "resource.failed")
    found = likely_cause("App", entries, failure)
    assert blamed == (found and found.change.name.removeprefix(PRIVATE))
