"""The list of installed fence agents, and the descriptions of their parameters."""

from pathlib import Path

import pytest

from clussvc.monitor.fencing.agents import read_metadata
from clussvc.monitor.fencing.catalogue import installed_agents

pytestmark = pytest.mark.skipif(not Path("/usr/sbin/fence_ipmilan").exists(), reason="needs the package fence-agents")


def test_only_executable_agents_are_listed(tmp_path, monkeypatch):
    for name, mode in (("fence_own", 0o755), ("fence_notes", 0o644), ("fence_tool", 0o755)):
        (tmp_path / name).touch(mode)
    monkeypatch.setenv("PATH", str(tmp_path))

    assert {"fence_own", "fence_notes", "fence_tool", "fence_ipmilan"} & {*installed_agents()} == {
        "fence_own",
        "fence_ipmilan",
    }


def test_parameters_are_described_without_deprecated_names():
    described = {each.name: each for each in read_metadata("fence_ipmilan").help}

    assert not {"action", "ipaddr", "help"} & {*described}
    assert "IP address" in described["ip"].doc
    assert (described["ipport"].default, described["lanplus"].choices) == ("623", ("0", "1"))
    assert "md5" in described["auth"].choices
