"""Fence devices as the service uses them, with small scripts as agents."""

from __future__ import annotations

import threading
import time
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.admin.fencing import slow_timeout_ms
from clussvc.model.errors import ClusterError
from clussvc.model.ids import FenceDeviceId, NodeId
from clussvc.model.objects.fence_devices import FenceDevice
from clussvc.model.reports import no_quorum
from clussvc.monitor.fencing.agents import read_metadata
from clussvc.service.workers import fence_recorder
from clussvc.service.workers.fencing import FencingManager
from clussvc.state.updates import RecordFencing
from tests.waiting import wait_until

AGENT = """#!/bin/sh
while IFS= read -r line; do
    case "$line" in action=*) action=${line#action=};; plug=*) plug=${line#plug=};; esac
done
case "$action" in metadata) cat "$0.xml"; exit;; monitor) exit 0;; esac
grep -q "\"$action\"" "$0.xml" || { echo "ERROR: Failed: Unrecognised action '$action'" >&2; exit 1; }
[ "$plug" ] || { echo "ERROR: Failed: You have to enter plug number" >&2; exit 1; }
echo "$action" >> "$0.done"
[ "$action" != status ] || exit $(cat "$0.state")
"""


def device(folder: Path, *actions: str, automatic: int = 0, state: int = 2, **values: object) -> FenceDevice:
    """Return a device for NODE2 whose agent has these actions, and whose ``status`` exits with ``state``."""
    agent = folder / "fence_test"
    agent.write_text(AGENT)
    agent.chmod(0o755)
    listed = "".join(f'<action name="{name}" />' for name in actions)
    (folder / "fence_test.xml").write_text(
        '<resource-agent shortdesc="A test"><parameters><parameter name="plug" required="1" /></parameters>'
        f'<actions><action name="on" automatic="{automatic}" />{listed}</actions></resource-agent>'
    )
    (folder / "fence_test.state").write_text(str(state))
    return FenceDevice(
        id=FenceDeviceId("1"),
        name="DEVICE",
        node=NodeId(2),
        agent=str(agent),
        **{"private": {"plug": "7"}, "timeout_ms": 5_000, "action": "off"} | values,
    )


def fences(silence=lambda node: (None, 0), holds_quorum=lambda: True, record=lambda note: None) -> FencingManager:
    return FencingManager(lambda ended: None, silence, holds_quorum=holds_quorum, record=record)


def done(folder: Path) -> list[str]:
    """Return the actions that the agent has performed."""
    path = folder / "fence_test.done"
    return path.read_text().split() if path.exists() else []


def test_a_device_check_finds_a_missing_plug_number(tmp_path: Path) -> None:
    """The device responds, but a power-off would fail. Nothing is switched."""
    lacking = device(tmp_path, "off", "status", private={})
    with pytest.raises(ClusterError, match="You have to enter plug number"):
        fences().use(lacking, "monitor", "NODE2", timeout_ms=20_000)
    assert [] == done(tmp_path)


def test_a_device_check_reports_a_machine_that_is_off(tmp_path: Path) -> None:
    """The caller decides whether that is plausible."""
    fences().use(device(tmp_path, "off", "status", state=0), "monitor", "NODE2", timeout_ms=20_000)
    with pytest.raises(ClusterError) as caught:
        fences().use(device(tmp_path, "off", "status", state=2), "monitor", "NODE2", timeout_ms=20_000)
    assert caught.value.code == "fence-says-off"
    assert set(done(tmp_path)) == {"status"}


def test_an_unknown_action_switches_nothing(tmp_path: Path) -> None:
    with pytest.raises(ClusterError):
        fences().use(device(tmp_path, "off", "status"), "reboot", "NODE2", timeout_ms=5_000)
    assert [] == done(tmp_path)


def test_an_agent_that_can_only_reset_resets(tmp_path: Path) -> None:
    """The agent has no "off" action. Without verification, a reset also counts as fencing."""
    fences().switch_off(device(tmp_path, "reboot", verify=False), "NODE2")
    assert ["reboot"] == done(tmp_path)


def test_fabric_fencing_waits_until_the_node_has_stopped_its_resources(tmp_path: Path) -> None:
    """An isolated machine keeps running resources that need no disk until it has been unreachable for long enough."""
    cuts = device(tmp_path, "off", "status", automatic=1)
    heard_s = time.monotonic()
    fences(lambda node: (int((time.monotonic() - heard_s) * 1000), 1_500)).switch_off(cuts, "NODE2")
    assert time.monotonic() - heard_s >= 1.5
    with pytest.raises(ClusterError, match="which is still reachable"):
        fences(lambda node: (20, 300)).switch_off(cuts, "N2")
    fences(lambda node: (20, 60_000)).switch_off(device(tmp_path, "off", "status", automatic=0), "NODE2")


FEED = """#!/bin/sh
while IFS= read -r line; do
    case "$line" in action=*) action=${line#action=};; plug=*) plug=${line#plug=};; esac
done
case "$action" in
    off) [ -e "$0.$plug.broken" ] && exit 1; touch "$0.$plug.off";;
    on) rm -f "$0.$plug.off";;
    status) [ -e "$0.$plug.off" ] || exit 0; [ -e "$0.$plug.bounces" ] && rm "$0.$plug.off"; exit 2;;
esac
[ "$action" = metadata ] || echo "$action" >> "$0.done"
"""


def feeds(folder: Path, action: str) -> list[FenceDevice]:
    """Return the two power feeds of NODE2."""
    agent = folder / "fence_test"
    agent.write_text(FEED)
    agent.chmod(0o755)
    return [
        FenceDevice(id=name, name=name, node=2, agent=str(agent), action=action, private={"plug": name})
        for name in "AB"
    ]


def test_all_feeds_are_off_before_any_is_switched_on(tmp_path: Path) -> None:
    notes = []
    fences(record=notes.append).switch_level_off(feeds(tmp_path, "reboot"), "NODE2", "a test")
    wait_until(lambda: len(notes) == 4)
    assert ["off", "off", "on", "on"] == done(tmp_path) == [note.step for note in notes]


@pytest.mark.parametrize("fault", ["broken", "bounces"])
def test_a_level_fails_with_any_of_its_devices_and_restores_the_others(tmp_path: Path, fault: str) -> None:
    notes = []
    (tmp_path / f"fence_test.B.{fault}").touch()
    with pytest.raises(ClusterError, match=r"^B: .*A was switched off, and on again"):
        fences(record=notes.append).switch_level_off(feeds(tmp_path, "off"), "NODE2", "a test")
    assert [] == list(tmp_path.glob("*.off"))
    assert ["off", "on"] == [note.step for note in notes if note.device == "A"]


def test_a_device_that_keeps_failing_is_recorded_once(tmp_path: Path) -> None:
    notes = []
    (tmp_path / "fence_test.A.broken").touch()
    made = fences(record=notes.append)
    level = feeds(tmp_path, "off")[:1]
    for _ in range(2):
        with pytest.raises(ClusterError):
            made.switch_level_off(level, "NODE2", "a test")
    assert ["off-failed"] == [note.step for note in notes]


def test_nothing_is_switched_once_the_quorum_is_lost(tmp_path: Path) -> None:
    with pytest.raises(ClusterError, match="does not hold quorum"):
        fences(holds_quorum=lambda: False).switch_level_off(feeds(tmp_path, "reboot"), "NODE2", "a test")
    # Linux refuses to overwrite an agent that is still being executed, so the second one gets its own directory.
    answers, second = iter([True, False]), tmp_path / "second"
    second.mkdir()
    with pytest.raises(ClusterError, match="does not hold quorum"):
        fences(holds_quorum=lambda: next(answers)).switch_off(device(second, "reboot", verify=False), "NODE2")
    assert [] == done(tmp_path) == done(second)


def test_a_switch_is_recorded_once_when_the_quorum_returns(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(fence_recorder, "RETRY_S", 0.01)
    requests = []

    def execute(note, request):
        requests.append((note.step, request))
        return no_quorum("NODE1", "a test") if len(requests) < 3 else None

    recorder = fence_recorder.FenceRecorder(execute)
    for step in ("off", "on"):
        recorder.record(RecordFencing(node=2, device="A", step=step, because="a test"))
    wait_until(lambda: len(requests) == 4)
    assert ["off", "off", "off", "on"] == [step for step, _ in requests] and 2 == len(set(requests))


@pytest.mark.parametrize("level_fails", [False, True])
def test_a_fabric_device_is_never_switched_on_after_a_fence(tmp_path: Path, level_fails: bool) -> None:
    fabric = device(tmp_path, "off", "status", automatic=1, action="reboot")
    if level_fails:
        with pytest.raises(ClusterError):
            fences().switch_level_off([fabric, replace(fabric, name="B", private={})], "NODE2", "a test")
    else:
        fences().switch_level_off([fabric], "NODE2", "a test")
    wait_until(lambda: all(thread.name != "fence-on" for thread in threading.enumerate()))
    assert ["off", "status"] == done(tmp_path)


@pytest.mark.parametrize(
    ("automatic", "state", "defect", "actions", "fails"),
    [
        (1, 0, "", ["on", "status"], False),
        (1, 2, "", ["on", "status"], True),
        (0, 0, "", [], False),
        (1, 0, "no key", [], False),
    ],
)
def test_only_usable_fabric_devices_are_unfenced(
    tmp_path: Path, automatic: int, state: int, defect: str, actions: list[str], fails: bool
) -> None:
    results = []
    manager = FencingManager(
        results.append, None, holds_quorum=lambda: True, record=lambda _: None, defect=lambda _: defect
    )
    manager.unfence([device(tmp_path, "off", "status", automatic=automatic, state=state)], "NODE2")
    wait_until(lambda: results)
    assert (actions, fails) == (done(tmp_path), bool(results[0].failure))


@pytest.mark.parametrize(
    ("declared", "given", "timeout_ms"),
    [
        ("20s", {}, None),
        ("soon", {}, None),
        ("2min", {}, 150_000),
        ("20", {"delay": 15}, 65_000),
        ("", {"timeout": 60}, 90_000),
    ],
)
def test_the_timeout_follows_the_agent(tmp_path: Path, declared: str, given: dict, timeout_ms: int | None) -> None:
    agent = device(tmp_path, f'off" timeout="{declared}').agent
    assert timeout_ms == slow_timeout_ms(read_metadata(agent), given)
