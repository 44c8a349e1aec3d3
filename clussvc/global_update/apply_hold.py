"""The beginning and the end of a hold (:mod:`clussvc.model.holds`)."""

from __future__ import annotations

from dataclasses import replace

from clussvc.global_update.outcome import ASKED, Done, Result, note
from clussvc.global_update.update import SetHold
from clussvc.model.config import Config
from clussvc.model.holds import in_words, thing_of


def set_hold(config: Config, update: SetHold) -> Result:
    """One that was prolonged meanwhile does not end by its former time. Refreshing the time left is no event."""
    before, thing = config.holds.get(update.key, 0), thing_of(config, update.key)
    until_ms = update.until_ms if thing else 0
    if (before == until_ms and not update.left_ms) or update.expired_ms not in (0, before):
        return Done(config=config)
    holds = {key: end for key, end in sorted({**config.holds, update.key: until_ms}.items()) if end}
    left = {
        key: ms for key, ms in sorted({**config.holds_left, update.key: update.left_ms}.items()) if ms and key in holds
    }
    after, kind = replace(config, holds=holds, holds_left=left), update.key.partition("/")[0]
    if thing is None or (update.left_ms and update.expired_ms):
        return Done(config=after)
    words = in_words(after, update.key) if until_ms else f"{kind} {thing.name} is held no more"
    because = "its time is over" if update.expired_ms else ASKED
    return Done(
        config=after, records=note(f"{kind}.hold", f"The {words}.", kind=kind, thing=thing.name, because=because)
    )
