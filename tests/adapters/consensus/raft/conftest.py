"""Fixtures for Raft clusters that are closed after the test."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from clussvc.consensus.raft.values import RaftSettings
from tests.adapters.consensus.raft.world import SETTINGS, World

MakeWorld = Callable[..., World]


@pytest.fixture
def make_world(tmp_path: Path) -> Iterator[MakeWorld]:
    """Return a factory for clusters of a given size. A seed determines all randomness."""
    worlds: list[World] = []

    def make(size: int, *, seed: int = 1, settings: RaftSettings = SETTINGS) -> World:
        world = World(tmp_path / f"world{len(worlds)}", size, seed=seed, settings=settings)
        worlds.append(world)
        return world

    yield make
    for world in worlds:
        world.close()
