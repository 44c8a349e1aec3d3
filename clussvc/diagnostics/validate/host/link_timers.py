"""Validation of bonds and bridges: whether they recover from a link failure within the lease."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final

from clussvc.diagnostics.snapshot import Answers
from clussvc.model.config import Config
from clussvc.model.problems import Problem, Subject
from clussvc.model.settings import auto_timing, timing_for_lease
from clussvc.quorum.membership.timing_advice import delay_max_ms
from clussvc.state.nodes.lease_policy import STEPS_MS, lease_floor

_MECHANISMS: Final = {
    "miimon": ("a port loses its carrier", "lower miimon and downdelay"),
    "arp": ("a port fails", "lower arp_interval"),
    "unmonitored": ("a port fails", "set miimon on the bond"),
    "lacp-fast": ("a switch fails with its link up", ""),
    "lacp-slow": ("a switch fails with its link up", "set lacp_rate=fast and validate again"),
    "stp": ("the spanning tree changes", "turn STP off if the bridge cannot form a loop"),
}
"""For each mechanism: what causes a gap, and how to shorten it."""


def link_timer_findings(config: Config, answers: Answers) -> Iterator[Problem]:
    """Compare each timer below a heartbeat network with the shortest lease that the cluster may use."""
    if len(config.nodes) < 2:
        return
    internal = {network.position for network in config.all_networks if network.internal}
    shared = min(len(node.addresses) for node in config.nodes.values())
    for node, facts in answers.items():
        if error := facts.get("link_timers_error"):
            text = f"The bonds and bridges of {node} were not checked: {error}."
            yield Subject("network", "node", node).warning("not-checked", text, "Check them with: ip -details link")
        stacks = {place: stack for place, stack in enumerate(facts.get("link_timers", ())) if place in internal}
        timers = {(timer["link"], timer["mechanism"]): timer for stack in stacks.values() for timer in stack}
        for timer in timers.values():
            is_bypassed = any(place < shared and timer not in stack for place, stack in stacks.items())
            yield _finding(config, node, timer, is_bypassed=is_bypassed)


def _finding(config: Config, node: str, timer: Mapping[str, Any], *, is_bypassed: bool) -> Problem:
    cause, tuning = _MECHANISMS.get(timer["mechanism"], ("a link fails", ""))
    subject, gap_ms = Subject("network", "node", node), timer["gap_ms"]
    duration = "indefinitely" if gap_ms is None else f"for {gap_ms} ms"
    text = f"{node}: {timer['link']} may drop heartbeats {duration} when {cause} ({timer['settings']})"
    if is_bypassed:
        return subject.passed("link-timer", f"{text}, but another network carries them too.")
    timing, lease = config.timing, "the lease"
    if timing.adaptive:
        timing, lease = auto_timing(lease_floor(config).lease_ms), "the shortest lease"
    text += f", and {lease} of {timing.lease_ms} ms tolerates {delay_max_ms(timing)} ms."
    if gap_ms is not None and gap_ms <= delay_max_ms(timing):
        return subject.passed("link-timer", text)
    remedies = f"Add a second heartbeat network that does not use {timer['link']}", tuning
    remedy = ", or ".join(filter(None, remedies))
    return subject.warning("link-timer", text, remedy + _lease_advice(config, gap_ms))


def _lease_advice(config: Config, gap_ms: int | None) -> str:
    """Return the end of a remedy. No lease beyond those of ``auto`` is advised, because it slows every failover."""
    for lease_ms in range(STEPS_MS[0], STEPS_MS[-1] + 1, 100):
        if gap_ms is not None and gap_ms <= delay_max_ms(timing_for_lease(lease_ms)):
            setting = f"MinimumLease={lease_ms}" if config.timing.adaptive else f"TimingProfile={lease_ms}ms"
            return f", or accept slower failovers: cluster config set {setting}"
    return "."
