"""Finding a client's request id among the recent requests."""

from __future__ import annotations

from dataclasses import replace

from clussvc.admin.handlers.support.request_ids import find_request
from clussvc.model.config import Config
from clussvc.model.ids import ClusterId, RequestId
from clussvc.model.levels import LEVEL_MAX

EMPTY = Config(cluster=ClusterId("c"), name="T", level=LEVEL_MAX)


def after(config: Config, *clients: str, digest: str = "aa") -> Config:
    return replace(config, recent={**config.recent, **dict.fromkeys(f"{each}§{digest}" for each in clients)})


def test_each_configuration_answers_for_itself() -> None:
    """A preview or a snapshot may end with the same id as the log, but have other ids before it."""
    base = after(EMPTY, "one")
    preview, real = after(base, "three"), after(after(base, "two"), "three")

    assert find_request(preview, RequestId("two")) is None
    assert find_request(real, RequestId("two")) == "two§aa"
    assert find_request(base, RequestId("two")) is None
    assert find_request(after(base, "two", digest="bb"), RequestId("two")) == "two§bb"
    assert find_request(real, RequestId("two")) == "two§aa"
    assert find_request(real, RequestId("tw")) is None
