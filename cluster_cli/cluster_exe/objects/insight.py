"""Options of ``cluster simulate``, ``explain``, ``validate``, ``validate-timing``, ``diagnose`` and ``stress``."""

from __future__ import annotations

from clussvc.plugin.commands import kinds
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session, UsageError
from cluster_cli import commands
from cluster_cli.cluster_exe.common_options import HELP, NODES, REASON
from cluster_cli.cluster_exe.objects.group import GROUP
from cluster_cli.cluster_exe.objects.network import NETWORK
from cluster_cli.cluster_exe.objects.node import NODE
from cluster_cli.cluster_exe.objects.resource import RESOURCE
from cluster_cli.cluster_exe.spec import Invocation, ObjectSpec, modifier

_KINDS = {
    word: spec.name for spec in (GROUP, RESOURCE, NODE, NETWORK) for word in (spec.name, f"{spec.name}s", *spec.aliases)
} | {"cluster": "cluster", "c": "cluster"}


def _explain(session: Session, line: Invocation) -> Screen:
    *words, name = line.args or ("",)
    if words and words[0].casefold() not in _KINDS:
        raise UsageError("Explain one object at a time; quote names that contain spaces.")
    kind = _KINDS[words[0].casefold()] if words else ""
    flags = {flag: line.has(flag) for flag in ("last", "changes", "refusals")}
    at_ms, node = line.parsed("at", kinds.TIME), line.argument("node")
    return commands.insight.explain_object(session, kind, name, at_ms=at_ms, node=node, **flags)


def _stress(session: Session, line: Invocation) -> Screen:
    seconds, minutes = (
        line.parsed("seconds", kinds.Amount("duration", "s", 0)),
        line.parsed("minutes", kinds.Amount("duration", "min", 0)),
    )
    return commands.stress.stress(session, line.args, seconds if minutes is None else 60 * minutes)


SIMULATE = ObjectSpec(
    name="simulate",
    run=lambda session, line: commands.insight.simulate(session, line.args),
    args_usage="node NAME down|pause|resume|up  |  network|site NAME down  |  any node|network|site down"
    "  |  group NAME moveto [NODE]  |  resource NAME fail",
    args_max=4,
    default="simulate",
    help="Show what the cluster would do after an event; nothing is changed.",
    options=(modifier("/simulate", "(The default.)").of("simulate"), HELP),
)

EXPLAIN = ObjectSpec(
    name="explain",
    run=_explain,
    args_usage="[[group|resource|node|network] NAME]",
    args_max=2,
    default="explain",
    help="Explain an object's current or past state; without a name, the cluster's health.",
    options=(
        modifier("/explain", "(The default.)").of("explain"),
        modifier("/at:TIME", "Explain its state at that time: 03:12, or as with events /since.").of("explain"),
        modifier("/last", "Explain its last outage: cause, timeline, downtime and preceding changes.").of("explain"),
        modifier("/node:NODE", "Explain why it is not on that node.").of("explain"),
        modifier("/changes", "Show who changed its properties.").of("explain"),
        modifier("/refusals", "Show the changes that were refused within 24 hours, and why.").of("explain"),
        HELP,
    ),
)

_REPORT = modifier("/report:FILE", "Also write an HTML report with diagrams of dependencies, networks and disks.")

VALIDATE = ObjectSpec(
    name="validate",
    run=lambda session, line: commands.validate.validate(
        session, line.args, *map(line.argument, ("nodes", "port", "report"))
    ),
    args_usage="[GROUP ...]",
    args_max=1_000,
    default="validate",
    help="Check for faults and weaknesses, without disruption; for groups, check every possible owner.",
    options=(
        NODES.of("validate"),
        modifier("/port:PORT", "With /nodes: the port that the nodes will use.").of(
            "validate", needs={"validate": "nodes"}
        ),
        _REPORT.of("validate"),
        HELP,
    ),
)

VALIDATE_TIMING = ObjectSpec(
    name="validate-timing",
    run=lambda session, line: commands.insight.validate_timing(
        session, line.parsed("seconds", commands.insight.MEASURING_TIME)
    ),
    args_usage="",
    args_max=0,
    default="measure",
    help="Measure heartbeat latency and jitter, and recommend a timing profile.",
    options=(
        modifier("/measure", "(The default.)").of("measure"),
        modifier(
            "/seconds:SECONDS", "Measure for this long; 10 by default. A longer run under load is more reliable."
        ).of("measure"),
        HELP,
    ),
)

DIAGNOSE = ObjectSpec(
    name="diagnose",
    run=lambda session, line: commands.validate.diagnose(
        session, line.parsed("since", kinds.TIME), line.argument("report")
    ),
    args_usage="",
    args_max=0,
    default="diagnose",
    help="Search the event history and all service logs for known failure patterns.",
    options=(
        modifier("/since:TIME", "Search from this time on; the last week by default.").of("diagnose"),
        _REPORT.of("diagnose"),
        HELP,
    ),
)

STRESS = ObjectSpec(
    name="stress",
    run=_stress,
    args_usage="GROUP ...",
    args_max=1_000,
    default="stress",
    help="Failover test: repeatedly fail, restart and move groups, and report the recovery times.",
    options=(
        modifier("/minutes:MINUTES", "Run for this long, then finish the round; 1 by default.").of(
            "stress", excludes=("seconds",)
        ),
        modifier("/seconds:SECONDS", "Like /minutes, in seconds.").of("stress"),
        modifier("/yes", "Accept that clients will be interrupted.").of("stress"),
        REASON,
        HELP,
    ),
)
