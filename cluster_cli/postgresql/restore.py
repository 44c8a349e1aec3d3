"""The commands for point-in-time recovery."""

from __future__ import annotations

from typing import Final

from cluster_cli.verbs.parameters import Subject

commands: Final = Subject("postgresql", "")
