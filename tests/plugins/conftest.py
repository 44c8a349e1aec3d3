"""The fixtures of the pytest plug-in, which pytest loads by name only from the top-level conftest.py."""

from clussvc.plugin.testing import harness, monitor_prefix  # noqa: F401
