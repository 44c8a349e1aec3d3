"""Every update has exactly one handler."""

from __future__ import annotations

from typing import get_args, get_type_hints

from clussvc.state.apply.handlers import HANDLERS, TIMED_HANDLERS
from clussvc.state.updates import Batch, CreateCluster, Update


def test_every_update_is_applied_by_the_function_that_takes_it():
    known = {**HANDLERS, **TIMED_HANDLERS}
    assert known.keys() == set(get_args(Update)) - {Batch, CreateCluster}
    assert not HANDLERS.keys() & TIMED_HANDLERS.keys()
    for update, handler in known.items():
        assert get_type_hints(handler)["update"] is update, handler
        assert ("at_ms" in get_type_hints(handler)) == (update in TIMED_HANDLERS), handler
