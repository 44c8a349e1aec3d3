"""The probes of types, called as the inspector process calls them."""

from __future__ import annotations

import os
import shutil
import subprocess
import threading
from pathlib import Path

import pytest

from clussvc.model.resources.probes import Activity, Evidence, ResourceProbe
from clussvc.plugin.types.type_info import complete_private
from clussvc.resources.catalogue import installed_types
from clussvc.resources.types.application.generic_application import GenericApplication
from clussvc.service.resource_types.probing import run_probes
from clussvc.system.process.tree import RESOURCE_MARKER

HEALTH = "def is_alive(resource):\n    return resource.Mode == 'on'\nlooks_alive = is_alive\n"
ONLINE = "def online(resource):\n    raise AssertionError('a probe starts nothing')\n"


def probe(type_name: str, limit_s: float = 30, **values: object) -> Activity | None:
    complete = complete_private(installed_types().find(type_name).info, values)
    asked = ResourceProbe(resource="r", name="R", group_name="G", type=type_name, values=complete)
    return run_probes([asked], "NODE1", limit_s).get("r")


@pytest.mark.parametrize(
    ("script", "mode", "evidence"),
    [
        (ONLINE + HEALTH, "on", Evidence.REPORTED),
        (ONLINE + HEALTH, "off", None),
        (HEALTH, "on", None),
        (ONLINE + "def is_alive(resource):\n    return True\nlooks_alive = is_alive\n", "on", None),
        (HEALTH + "def find_running(resource):\n    return resource.Mode == 'on'\n", "on", Evidence.CERTAIN),
        (ONLINE + HEALTH + "def find_running(resource):\n    return ''\n", "on", None),
        (HEALTH + "def find_running(resource):\n    resource.start_process(['true'])\n", "on", Evidence.UNKNOWN),
        ("this is no script", "on", Evidence.SKIPPED),
    ],
)
def test_evidence_from_the_probe_of_a_script(tmp_path: Path, script: str, mode: str, evidence: Evidence | None) -> None:
    (tmp_path / "script.py").write_text(script)
    found = probe("Generic Script", ScriptFilepath=str(tmp_path / "script.py"), Mode=mode)
    assert (found and found.evidence) == evidence


def test_only_a_foreign_process_with_the_same_command_line_counts(tmp_path: Path) -> None:
    program = tmp_path / "server"
    program.write_text("#!/bin/sh\necho ready; read line\n")
    program.chmod(0o755)

    def found(*words: str, **environment: str) -> Activity | None:
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        with subprocess.Popen([program, *words], env={**os.environ, **environment}, **pipes) as process:
            process.stdout.readline()
            return probe("Generic Application", CommandLine=f"{program} --port 1")

    assert "has the same command line" in found("--port", "1").text
    assert found("--port", "2") is None
    assert found("--port", "1", **{RESOURCE_MARKER: "another"}) is None


def test_a_probe_that_hangs_is_reported_as_unknown(monkeypatch: pytest.MonkeyPatch) -> None:
    released = threading.Event()
    monkeypatch.setattr(GenericApplication, "find_running", lambda self: released.wait() and "")
    try:
        assert probe("Generic Application", 0.05, CommandLine="true").evidence is Evidence.UNKNOWN
    finally:
        released.set()


@pytest.mark.parametrize(
    ("program", "type_name", "values", "text"),
    [
        ("postgres", "PostgreSQL", {"DataFolder": "{}/data"}, "a PostgreSQL server runs on"),
        ("postgres", "PostgreSQL Copy", {"Folder": "{}"}, "a PostgreSQL server runs on"),
        ("qemu-system-x86", "Virtual Machine", {"Disks": ("{}/data/disk",)}, "/data/disk open"),
    ],
)
def test_a_server_is_found_by_its_data(tmp_path: Path, program: str, type_name: str, values: dict, text: str) -> None:
    """A copy of cat stands in for the server, with its name, its working directory and its open file."""
    (tmp_path / "data").mkdir()
    shutil.copy("/bin/cat", tmp_path / program)
    values = {
        name: v.format(tmp_path) if isinstance(v, str) else (v[0].format(tmp_path),) for name, v in values.items()
    }
    assert probe(type_name, **values) is None

    with (
        (tmp_path / "data/disk").open("w") as disk,
        subprocess.Popen([tmp_path / program], cwd=tmp_path / "data", stdin=subprocess.PIPE, stdout=disk),
    ):
        found = probe(type_name, **values)

    assert (text in found.text, found.evidence, found.replaceable) == (True, Evidence.CERTAIN, False)
