"""Validation of the timing: whether the lease tolerates the stalls that the nodes have measured."""

from __future__ import annotations

from collections.abc import Iterator

from clussvc.diagnostics.snapshot import Answers
from clussvc.model.config import Config
from clussvc.model.problems import Problem, Subject
from clussvc.model.settings import base_timing
from clussvc.model.suggestions import advice
from clussvc.quorum.membership.adaptive.stalls import lease_for_pause
from clussvc.state.nodes.lease_policy import STEPS_MS


def timing_findings(config: Config, answers: Answers) -> Iterator[Problem]:
    """Report the lease that ``auto`` has selected, and each node whose worst stall the lease would not tolerate."""
    timing, cluster = config.timing, Subject("system", "cluster", config.name)
    base_ms = base_timing(timing.profile).lease_ms
    if 0 < config.maximum_lease_ms < base_ms:
        reason = config.lease_because if timing.adaptive else "it applies only to the profile auto"
        text = f"The lease of {base_ms} ms exceeds MaximumLease={config.maximum_lease_ms}, because {reason}."
        yield cluster.warning("lease-limit", text, _setting("Change that, or run:", f"MaximumLease={base_ms}"))
    if timing.adaptive:
        because = f", because {config.lease_because}" if config.lease_because else ""
        yield cluster.passed("lease", f"The timing profile auto uses a lease of {timing.lease_ms} ms{because}.")
        for node in config.nodes.values():
            subject = Subject("system", "node", node.name)
            if node.up and node.needed_lease_because and 0 < config.maximum_lease_ms <= base_ms < node.needed_lease_ms:
                text = f"{node.name} {node.needed_lease_because}, and needs a longer lease than MaximumLease allows."
                remedy = _setting("Remove the cause, or run:", f"MaximumLease={node.needed_lease_ms}")
                yield subject.warning("lease-too-short", text, remedy)
            elif node.up and node.needed_lease_ms == STEPS_MS[-1] and node.needed_lease_because:
                text = f"{node.name} {node.needed_lease_because}, and the profile auto has reached its longest lease."
                yield subject.warning("lease-too-short", text, "Remove the cause, or set TimingProfile=cloud.")
    elif config.minimum_lease_ms > timing.lease_ms:
        text = (
            f"MinimumLease={config.minimum_lease_ms} has no effect, because it applies only to the profile auto. "
            f"The lease is {timing.lease_ms} ms."
        )
        yield cluster.warning("lease-limit", text, _setting("Run:", f"TimingProfile={config.minimum_lease_ms}ms"))
    tolerated_ms = timing.waits.pause_ms
    worst_ms = max((facts.get("worst_stall_ms", 0) for facts in answers.values()), default=0)
    for name, facts in answers.items():
        stall_ms = facts.get("worst_stall_ms", 0)
        if stall_ms <= tolerated_ms:
            continue
        text = f"{name} has stalled for up to {stall_ms} ms since its start, and the lease tolerates {tolerated_ms} ms."
        lease_ms = lease_for_pause(worst_ms + timing.heartbeat_interval_ms)
        if lease_ms is None:
            remedy = "Find out what stalled the machine."
        elif timing.adaptive:
            remedy = _setting(
                "Groups are suspended meanwhile, and fail over unless they wait. To avoid that at the cost of slower"
                " failovers, run:",
                f"MinimumLease={lease_ms}",
            )
        else:
            remedy = _setting("If that can recur, run:", f"TimingProfile={lease_ms}ms")
        yield Subject("system", "node", name).warning("lease-too-short", text, remedy)


def _setting(intro: str, assignment: str) -> str:
    return advice(intro, "config set", settings=assignment)
