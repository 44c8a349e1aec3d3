"""The scripts rebuild a clone that lacks one of the compiled libraries."""

import subprocess
import tomllib
from pathlib import Path

ROOT = Path(__file__).parents[3]


def test_every_library_is_required(tmp_path):
    def is_set_up():
        script = "source script/lib.sh; root=$1; stamp=$1/stamp; made_from() { echo same; }; is_set_up"
        return 0 == subprocess.run(["bash", "-c", script, "bash", tmp_path], cwd=ROOT, check=False).returncode

    modules = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["setuptools"]["ext-modules"]
    libraries = [tmp_path / f"{each['name'].replace('.', '/')}.abi3.so" for each in modules]
    (tmp_path / "stamp").write_text("same")
    for each in libraries:
        each.parent.mkdir(parents=True, exist_ok=True)
        each.touch()

    assert is_set_up()
    for each in libraries:
        each.unlink()
        assert not is_set_up(), each
        each.touch()
