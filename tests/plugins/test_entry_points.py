"""The entry points that discovery reads by itself are those of ``importlib.metadata``."""

import importlib.metadata

from clussvc.admin.packages import discovery

ENTRY_POINTS = """\
[console_scripts]
before = example.main:run

[clussvc.plugins]
spaced = example.spaced
# commented = example.commented
two-words=example.compact

[clussvc.resource_types]
After = example.types:After
"""


def test_discovery_agrees_with_the_standard_library(tmp_path, monkeypatch):
    distribution = tmp_path / "example-1.0.dist-info"
    distribution.mkdir()
    (distribution / "entry_points.txt").write_text(ENTRY_POINTS)
    monkeypatch.syspath_prepend(tmp_path)

    expected = {(point.name, point.value) for point in importlib.metadata.entry_points(group="clussvc.plugins")}

    assert ("spaced", "example.spaced") in expected
    assert expected == set(discovery._entry_points())
