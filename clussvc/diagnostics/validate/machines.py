"""Validation of machines: their release, clock, disks and certificates."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final

from clussvc.diagnostics.snapshot import Answers
from clussvc.model.config import Config
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.problems import Problem, Subject
from clussvc.model.service_log.lines import format_duration, stamp
from clussvc.model.settings import Timing
from clussvc.model.suggestions import advice

FREE_MB_MIN: Final = 500
CLOCK_MS_MAX: Final = 1_000
CERTIFICATE_MS_MIN: Final = 60 * 86_400_000
TOKEN_MS_MIN: Final = 14 * 86_400_000


def machine_findings(name: str, facts: Mapping[str, Any], timing: Timing) -> Iterator[Problem]:
    """Report a machine's release, clock and disk."""
    inventory, system, storage = (Subject(area, "node", name) for area in ("inventory", "system", "storage"))
    yield inventory.passed("inventory", f"{name}: clussvc {facts['version']}, {facts['machine']}")
    if (offset_ms := abs(facts["ahead_ms"])) > CLOCK_MS_MAX:
        summary = f"The clock of {name} is off by {format_duration(offset_ms)}, which affects the times of events"
        yield system.warning("clock-offset", summary, "Synchronize all nodes with a time server (NTP).")
    if facts["free_mb"] < FREE_MB_MIN:
        summary = f"{name} has only {facts['free_mb']} MB free in its data directory"
        yield storage.warning("disk-low", summary, "Free disk space.")
    summary = f"{name} syncs a write in {facts['sync_ms']} ms"
    if facts["sync_ms"] > timing.raft_election_ms / 3:
        remedy = "Put its data directory on a faster disk: a failover waits for several syncs."
        yield storage.warning("sync-time", summary, remedy)
    else:
        yield storage.passed("sync-time", summary)


def reservation_findings(answers: Answers) -> Iterator[Problem]:
    """Report SCSI persistent reservation support for each disk that a node sees."""
    disks = {node: facts.get("disks", {}) for node, facts in answers.items()}
    known = {disk for support in disks.values() for disk, supported in support.items() if supported is not None}
    for name in sorted(known):
        disk = Subject("storage", "disk", name)
        if without := ", ".join(node for node, support in disks.items() if support.get(name) is False):
            text = f"{name} offers no persistent reservations to {without}, so it cannot block writes of a former owner"
            yield disk.warning(
                "reservations", text, "Use a whole disk that supports them, or a fence device for each node."
            )
        else:
            yield disk.passed("reservations", f"{name} has persistent reservations")


def node_findings(config: Config, answers: Answers) -> Iterator[Problem]:
    """Report on each node, and on differences between nodes. ``answers`` are those to the query ``machine``."""
    reachable = {name: answer for name, answer in answers.items() if "silent" not in answer}
    for node in config.nodes.values():
        if node.up and (reason := answers.get(node.name, {}).get("silent")):
            system = Subject("system", "node", node.name)
            remedy = f"Check its load, its service log and TCP port {node.port}, and validate again."
            yield system.failure("node-silent", node.name, remedy, cause=reason)
    for name, facts in reachable.items():
        yield from machine_findings(name, facts, config.timing)
        system, storage = Subject("system", "node", name), Subject("storage", "node", name)
        for warning in facts["shortcomings"]:
            cause, _, remedy = warning.partition("; ")
            yield system.warning("service-warning", name, remedy, cause=cause)
        for warning in facts.get("lost_paths", ()):
            remedy = "Check its storage connections with: multipath -ll"
            yield storage.warning("disk-paths", name, remedy, cause=warning.partition("; ")[0])
    yield from reservation_findings(reachable)
    if len({facts["version"] for facts in reachable.values()}) > 1 or config.level < LEVEL_MAX:
        cluster, remedy = (
            Subject("system", "cluster", config.name),
            advice("Upgrade all nodes, then run:", "upgrade finish"),
        )
        yield cluster.warning("upgrade-incomplete", "A rolling upgrade is incomplete", remedy)


def certificate_findings(config: Config, certificates: Mapping[str, str], now_ms: int) -> Iterator[Problem]:
    """Report when the certificate of each holder expires."""
    for holder, end in certificates.items():
        subject, summary = Subject("certificates", "node", holder), f"The certificate of {holder} expires on {end}"
        if holder == "authority":
            subject, summary = Subject("certificates", "cluster", config.name), f"The CA certificate expires on {end}"
        if end < stamp(now_ms + CERTIFICATE_MS_MIN):
            remedy = "Automatic renewal has failed; see the service log of that node."
            yield subject.warning("certificate-expiry", summary, remedy)
        else:
            yield subject.passed("certificate-expiry", summary)


def token_findings(config: Config, now_ms: int) -> Iterator[Problem]:
    """Report API tokens that are about to expire. They are not named, because only administrators may list them."""
    ends_ms = [token.expires_ms for token in config.api_tokens if 0 <= token.expires_ms - now_ms < TOKEN_MS_MIN]
    if ends_ms:
        summary = f"An API token expires on {stamp(min(ends_ms))[:10]}"
        remedy = "Find it in the list of tokens, give its user a new one, and revoke it."
        yield Subject("certificates", "cluster", config.name).warning("token-expiry", summary, remedy)
