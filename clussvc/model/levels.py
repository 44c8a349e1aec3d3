"""Functional levels: which Raft log formats the nodes of a cluster may write.

The level is a feature gate that keeps a mixed-version cluster backward compatible despite the version skew. During a
rolling upgrade, nodes of two releases apply the same Raft log and must reach the same configuration. A node therefore
writes only what the cluster's level allows. A new cluster starts at the newest level of the release that creates it.
``cluster /upgrade`` raises the level once every node supports the new one, and cannot be undone.

| level | first release | Raft log entries |
|---|---|---|
| 4 | 0.5.0 | up to format 16 |
| 5 | 0.6.0 | up to format 17 |

A released level is frozen: a new update, field, property or rule of ``apply`` needs the next level. Each node reports
the newest level it supports in its heartbeats. docs/operations/rolling-upgrade.md lists the features of each level.
"""

from __future__ import annotations

from typing import Final

GUARD_LEVEL: Final = 5
"""A node whose release knows this level refuses risks itself, at every level of the cluster."""
FACTS_LEVEL: Final = 5
"""From this level on, log entries and the configuration hold the facts of their texts."""
VICTIMS_LEVEL: Final = 5
"""From this level on, ``apply`` does not count the crash of a shared monitor against its resources and groups."""
PACING_LEVEL: Final = 5
"""From this level on, a planned move may wait for its turn, and may be changed or cancelled meanwhile."""
REFERENCES_LEVEL: Final = 5
"""From this level on, declarations have ``refers_to``, and all private properties with it follow a rename."""
WORDS_LEVEL: Final = 5
"""From this level on, declarations have ``words`` for the numbers of private properties."""
DATA_LOCATIONS_LEVEL: Final = 5
"""From this level on, declarations have ``locates_data``."""
INDIRECT_PROVIDERS_LEVEL: Final = 5
"""From this level on, an indirect provider satisfies a dependency that a type requires."""
LOCAL_PORTS_LEVEL: Final = 5
"""From this level on, groups with the same local port are kept apart, and checks fail if another group answers."""
LEVEL_MIN: Final = 4
"""The oldest level at which this release runs: that of the previous release."""
LEVEL_MAX: Final = 5
"""The newest level that this release supports."""


FORMAT_OF_LEVEL: Final = {4: 16, 5: 17}
"""The newest format version of Raft log entries at each level."""
