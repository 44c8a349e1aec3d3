"""The help of ``script/test``."""

import shutil
import subprocess
from pathlib import Path

ROOT = Path(__file__).parents[2]


def test_the_help_installs_nothing(tmp_path):
    for name in ("script", "tests/tiers"):
        shutil.copytree(ROOT / name, tmp_path / name)
    before = set(tmp_path.rglob("*"))

    shown = subprocess.check_output([tmp_path / "script/test", "--help"], stdin=subprocess.DEVNULL, text=True)

    assert "compatibility" in shown
    assert before == set(tmp_path.rglob("*"))
