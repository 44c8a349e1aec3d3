"""After a package upgrade, a monitor of release 0.3.0 loads the new bundled scripts."""

from unittest.mock import Mock

import pytest

from clussvc.resources.types.script.loader import load_script
from cluster_cli.templates import SCRIPTS

OLD_ATTRIBUTES = ["Folder", "log_warning", "stop_processes"]
NAMES = sorted(
    path.name
    for path in SCRIPTS.glob("*.py")
    if "stop_processes" in path.read_text() and "stop_left_ms" in path.read_text()
)


@pytest.mark.parametrize("name", NAMES)
def test_a_script_stops_its_server_without_the_newer_calls(name, tmp_path, monkeypatch):
    offline = load_script(str(SCRIPTS / name)).functions["offline"]
    monkeypatch.setitem(offline.__globals__, "os", Mock())
    monkeypatch.setitem(offline.__globals__, "masters", [Mock(wait=lambda _: None)])
    resource = Mock(OLD_ATTRIBUTES, pending_timeout_ms=60_000, properties={}, ConfigFile="")
    resource.path_on_disk = lambda _: tmp_path

    offline(resource)

    assert 0 < resource.stop_processes.call_args.args[0] < resource.pending_timeout_ms
