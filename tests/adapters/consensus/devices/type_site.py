"""Test helper: installs type packages into a directory for PYTHONPATH."""

from __future__ import annotations

import re
from pathlib import Path

PAGE = Path(__file__).parents[4] / "docs/plugins/writing-resources.md"


def printed(label: str) -> str:
    """Return the code block with this title from the documentation page."""
    found = re.search(rf'^```\w+ title="{label}"\n(.*?)^```$', PAGE.read_text(encoding="utf-8"), re.M | re.S)
    assert found is not None, f"the page has no block {label}"
    return found[1]


def install(site: Path, module: str, code: str, entry: str) -> None:
    """``entry``: a line such as ``Locked File = locked_file:LockedFile``."""
    metadata = site / f"{module}-1.0.dist-info"
    metadata.mkdir(parents=True)
    (site / f"{module}.py").write_text(code)
    (metadata / "METADATA").write_text(f"Metadata-Version: 2.1\nName: {module}\nVersion: 1.0\n")
    (metadata / "entry_points.txt").write_text(f"[clussvc.resource_types]\n{entry}\n")


def install_marker_file(site: Path) -> None:
    """Install the documentation's example of an ordinary type."""
    install(
        site,
        "marker_file",
        printed("marker_file.py"),
        printed("marker-file/pyproject.toml").splitlines()[1].replace('"', ""),
    )


def install_locked_file(site: Path) -> None:
    """Install the documentation's example of a quorum type."""
    entry = printed("locked-file/pyproject.toml").splitlines()[1].replace('"', "")
    install(site, "locked_file", printed("locked_file.py"), entry)
