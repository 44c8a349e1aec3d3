"""Tests of fence agents as real processes, both well-behaved and misbehaving."""

from __future__ import annotations

import os
import shutil
import stat
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from clussvc.model.errors import ClusterError
from clussvc.monitor.fencing.agent_run import OUTPUT_BYTES_MAX, find_agent, run_agent
from clussvc.monitor.fencing.agents import check_device, read_metadata, switch_off, switch_on

METADATA = """<?xml version="1.0" ?>
<resource-agent name="fence_test" shortdesc="A test">
<parameters>
<parameter name="action" unique="0" required="1"><content type="string" default="reboot" /></parameter>
<parameter name="ip" unique="0" required="1"><content type="string" /></parameter>
<parameter name="plug" unique="0" required="0"><content type="string" /></parameter>
</parameters>
<actions><action name="on" /><action name="off" /><action name="status" /><action name="metadata" /></actions>
</resource-agent>
"""

GOOD = """
while IFS= read -r line; do
    echo "$line" >> "$0.heard"
    case "$line" in action=*) action=${line#action=};; esac
done
case "$action" in
    off) echo off > "$0.power";;
    on) echo on > "$0.power";;
    status) [ "$(cat "$0.power" 2>/dev/null)" = off ] && exit 2; exit 0;;
    metadata) cat "$0.xml";;
esac
"""

Maker = Callable[[str], str]


@pytest.fixture
def make(tmp_path: Path) -> Maker:
    """Function that writes an agent script and returns its path."""

    def made(body: str) -> str:
        path = tmp_path / "fence_test"
        path.write_text(f"#!/bin/sh\n{body}")
        path.chmod(path.stat().st_mode | stat.S_IXUSR)
        (tmp_path / "fence_test.xml").write_text(METADATA)
        return str(path)

    return made


def test_parameters_are_passed_one_per_line(make: Maker) -> None:
    agent = make(GOOD)
    run_agent(agent, {"ip": "192.0.2.1", "password": "a=b c", "action": "on"}, timeout_ms=10_000)
    assert Path(f"{agent}.heard").read_text() == "ip=192.0.2.1\npassword=a=b c\naction=on\n"


def test_power_off_is_verified_with_status(make: Maker) -> None:
    agent = make(GOOD)
    switch_off(agent, {"ip": "x"}, timeout_ms=10_000, verify=True)
    heard = Path(f"{agent}.heard").read_text().split()
    assert heard == ["ip=x", "action=off", "ip=x", "action=status"]
    switch_on(agent, {}, timeout_ms=10_000)
    assert Path(f"{agent}.power").read_text() == "on\n"
    check_device(agent, {}, timeout_ms=10_000)


def test_metadata(make: Maker) -> None:
    known = read_metadata(make(GOOD))
    assert known.description == "A test"
    assert known.required == {"action", "ip"}
    assert known.parameters == {"action", "ip", "plug"}
    assert "status" in known.actions


def failure_of(call: Callable[[], object]) -> ClusterError:
    with pytest.raises(ClusterError) as caught:
        call()
    return caught.value


def test_a_failing_agents_error_is_reported(make: Maker) -> None:
    agent = make('echo "noise" ; echo "Unable to connect/login to fencing device" >&2; exit 1')
    for call in (
        lambda: switch_off(agent, {}, timeout_ms=10_000, verify=True),
        lambda: switch_on(agent, {}, timeout_ms=10_000),
        lambda: check_device(agent, {}, timeout_ms=10_000),
    ):
        error = failure_of(call)
        assert error.code == "fence-failed"
        assert "exit status 1: Unable to connect/login to fencing device" in error.message


def test_a_false_power_off_is_rechecked_until_the_timeout(make: Maker) -> None:
    """The agent reports success, but its status shows the machine as on."""
    agent = make("exit 0")
    error = failure_of(lambda: switch_off(agent, {}, timeout_ms=3_000, verify=True))
    assert error.code == "fence-failed"
    assert "does not show the node as off" in error.message
    switch_off(agent, {}, timeout_ms=30_000, verify=False)


def test_a_hanging_agent_is_killed_with_its_children(make: Maker, tmp_path: Path) -> None:
    agent = make(f"sleep 600 & echo $! > {tmp_path}/child; echo $$ > {tmp_path}/self; wait")
    error = failure_of(lambda: run_agent(agent, {"action": "off"}, timeout_ms=3_000))
    assert error.code == "agent-timeout"
    for name in ("self", "child"):
        pid = int((tmp_path / name).read_text())
        end_s = time.monotonic() + 10
        while alive(pid):
            assert time.monotonic() < end_s, f"process {pid} was left"
            time.sleep(0.01)


def alive(pid: int) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[0] != "Z"
    except FileNotFoundError, ProcessLookupError:
        return False


def test_an_agent_that_leaves_a_child_with_its_output_is_not_waited_for(make: Maker) -> None:
    began_s = time.monotonic()
    run = run_agent(make("sleep 600 & exit 0"), {}, timeout_ms=60_000)
    assert run.status == 0
    assert time.monotonic() - began_s < 30


def test_an_agent_with_endless_output_times_out(make: Maker) -> None:
    assert failure_of(lambda: run_agent(make("exec yes"), {}, timeout_ms=500)).code == "agent-timeout"
    run = run_agent(make("head -c 3000000 /dev/zero; exit 3"), {}, timeout_ms=30_000)
    assert run.status == 3
    assert len(run.output) <= OUTPUT_BYTES_MAX


def test_an_agent_that_does_not_read(make: Maker) -> None:
    """The parameters exceed the pipe's capacity, and the agent must still exit on its own."""
    many = {f"p{number}": "x" * 1_000 for number in range(200)}
    assert run_agent(make("exec 0<&-; sleep 0.1; exit 4"), many, timeout_ms=30_000).status == 4


def test_a_missing_or_non_executable_agent_is_not_found(tmp_path: Path) -> None:
    assert failure_of(lambda: find_agent("fence_that_nobody_has")).code == "agent-not-found"
    assert failure_of(lambda: run_agent(str(tmp_path), {}, timeout_ms=1_000)).code == "agent-not-found"


@pytest.mark.parametrize(
    ("body", "says"),
    [
        ("exit 1", "failed to print its metadata"),
        ("echo hello", "not valid XML"),
        ("echo '<!DOCTYPE a [<!ENTITY b \"c\">]><a>&b;</a>'", "document type"),
        ("printf '<a'; head -c 500000 /dev/zero", "prints more than 256 KiB"),
        ("exit 0", "prints no metadata"),
        ("printf '<a b=\"\\\\0377\">'", "not valid XML"),
    ],
)
def test_bad_metadata(make: Maker, body: str, says: str) -> None:
    error = failure_of(lambda: read_metadata(make(body)))
    assert error.code == "agent-failed"
    assert says in error.message


def test_output_that_is_not_utf_8_is_accepted(make: Maker) -> None:
    """Old agents write such text. Undecodable bytes are replaced."""
    agent = make(GOOD)
    Path(f"{agent}.xml").write_bytes(METADATA.replace("A test", "Gerät").encode("latin-1"))
    assert read_metadata(agent).description == "Ger\N{REPLACEMENT CHARACTER}t"


def test_an_agent_runs_in_the_c_locale(make: Maker, monkeypatch: pytest.MonkeyPatch) -> None:
    """The service's locale would otherwise change the output of the agent's helper programs."""
    monkeypatch.setenv("LC_ALL", "de_DE.UTF-8")
    monkeypatch.setenv("LANGUAGE", "de")
    run = run_agent(make('echo "$LC_ALL$LANGUAGE"'), {}, timeout_ms=10_000)
    assert run.output == "C\n"


def test_error_text_omits_boilerplate_and_control_characters(make: Maker) -> None:
    """The input has the format of the fence-agents library."""
    said = (
        "warning: something old\\n2026-01-01 00:00:00,001 ERROR: Failed: You have to enter plug number\\033[2J\\n\\n"
        "2026-01-01 00:00:00,002 ERROR: Please use '-h' for usage\\n"
    )
    run = run_agent(make(f'printf "{said}" >&2; exit 1'), {}, timeout_ms=10_000)
    assert run.detail == "exit status 1: Failed: You have to enter plug number [2J"


def test_an_agent_has_no_special_priority(make: Maker) -> None:
    """The service may run with a real-time priority."""
    agent = make("chrt -p $$; exit 0")
    run = run_agent(agent, {}, timeout_ms=10_000)
    assert "SCHED_OTHER" in run.output
    assert os.sched_getscheduler(0) in (os.SCHED_OTHER, os.SCHED_BATCH)


@pytest.mark.skipif(shutil.which("fence_dummy", path="/usr/sbin") is None, reason="fence-agents is not installed")
def test_the_packaged_dummy_agent(tmp_path: Path) -> None:
    """It writes to a file instead of switching power."""
    known = read_metadata("fence_dummy", timeout_ms=60_000)
    assert {"action", "status_file"} <= known.parameters
    device = {"status_file": str(tmp_path / "status"), "type": "file", "nodename": "N2"}
    switch_on("fence_dummy", device, timeout_ms=60_000)
    switch_off("fence_dummy", device, timeout_ms=60_000, verify=True)
    check_device("fence_dummy", device, timeout_ms=60_000)


@pytest.mark.suite("adapters")
def test_metadata_of_an_agent_that_starts_slowly_is_read(make: Maker) -> None:
    assert "A test" == read_metadata(make(f"sleep 11\n{GOOD}")).description
