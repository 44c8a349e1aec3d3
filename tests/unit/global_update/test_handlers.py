"""Each update has one function that applies it."""

from __future__ import annotations

from typing import get_args, get_type_hints

from clussvc.global_update.handlers import HANDLERS, TIMED
from clussvc.global_update.update import Batch, FoundCluster, Update


def test_every_update_is_applied_by_the_function_that_takes_it():
    known = {**HANDLERS, **TIMED}
    assert known.keys() == set(get_args(Update)) - {Batch, FoundCluster}
    assert not HANDLERS.keys() & TIMED.keys()
    for update, handler in known.items():
        assert get_type_hints(handler)["update"] is update, handler
        assert ("at_ms" in get_type_hints(handler)) == (update in TIMED), handler
