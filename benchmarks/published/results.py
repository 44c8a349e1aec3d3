"""Saved results. Each revision of the source has its own directory, so that a table never mixes two of them."""

from __future__ import annotations

import hashlib
import json
import subprocess
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any, Final

PAGES: Final = ("README.md", "docs/performance.md", "benchmarks/README.md")
"""The pages that get the figures."""
CHART_LINK: Final = "images/outages.svg"
CHART: Final = f"docs/{CHART_LINK}"
FIGURES: Final = "benchmarks/published/figures.json"
"""The results from which the pages and the chart were generated."""
DOCUMENTATION: Final = ("docs", "*.md", "mkdocs.yml", "tests/docs", "tests/guides", "tests/passes.jsonl", FIGURES)
"""Changes to these paths affect no measurement, so they make no new revision."""
DIAGNOSTIC_FIELDS: Final = frozenset({"problems", "interruptions", "roles", "version"})
"""Long fields of rows that no table shows."""

Row = dict[str, Any]


@dataclass(frozen=True, slots=True, kw_only=True)
class Revision:
    """The state of a working tree."""

    commit: str
    """The last commit that changed more than documentation."""
    changes: str = ""
    """A digest of the uncommitted changes, or empty for a clean tree."""

    def __str__(self) -> str:
        return f"{self.commit}-dirty-{self.changes}" if self.changes else self.commit


def revision_of(root: Path) -> Revision:
    """Return the current revision of a Git checkout."""

    def git(*words: str) -> bytes:
        return subprocess.run(["git", *words], cwd=root, capture_output=True, check=True).stdout

    paths = ("--", ".", *(f":!{path}" for path in DOCUMENTATION))
    changes = git("diff", "--binary", "HEAD", *paths)
    for name in filter(None, git("ls-files", "-z", "--others", "--exclude-standard", *paths).split(b"\0")):
        changes += name + git("hash-object", "--", name.decode())
    commit = git("rev-list", "-1", "HEAD", *paths).decode()[:8]
    return Revision(commit=commit, changes=hashlib.sha256(changes).hexdigest()[:8] if changes else "")


@dataclass(frozen=True, slots=True, kw_only=True)
class Result:
    """What one part measured, and under which conditions."""

    rows: list[Row]
    problem: str = ""
    """Why the part did not finish. Its rows are then those that it had measured so far."""
    revision: str = ""
    machine: dict[str, Any] = field(default_factory=dict)
    versions: dict[str, str] = field(default_factory=dict)
    load: float = 0.0
    """The load average of the last minute, at the end of the part."""
    alone: bool = True
    """Whether no other part was meant to run at the same time."""
    took_s: float = 0.0


def save(directory: Path, name: str, result: Result) -> None:
    """Write the result of a part. An interruption leaves either the whole file or none."""
    draft = directory / f"{name}.draft"
    draft.write_text(json.dumps(asdict(result), indent=1) + "\n")
    draft.replace(directory / f"{name}.json")


def load(directory: Path) -> dict[str, Result]:
    """Return the saved results by the names of their parts."""
    return {path.stem: Result(**json.loads(path.read_text())) for path in sorted(directory.glob("*.json"))}


def save_figures(root: Path, results: Mapping[str, Result]) -> None:
    """Write the results into the repository, with one line for each part."""
    lines = []
    for name, result in results.items():
        rows = [{key: value for key, value in row.items() if key not in DIAGNOSTIC_FIELDS} for row in result.rows]
        fields = json.dumps(asdict(result) | {"rows": rows}, separators=(",", ":"))
        lines.append(f"{json.dumps(name)}:{fields}")
    path = root / FIGURES
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("{\n" + ",\n".join(lines) + "\n}\n")


def load_figures(root: Path) -> dict[str, Result]:
    """Return the results that the repository has, by the names of their parts."""
    return {name: Result(**fields) for name, fields in json.loads((root / FIGURES).read_text()).items()}
