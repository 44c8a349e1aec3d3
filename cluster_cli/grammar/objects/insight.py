"""Options of ``cluster simulate``, ``explain``, ``validate``, ``validate-timing``, ``diagnose`` and ``stress``."""

from __future__ import annotations

from cluster_cli.grammar.common_options import HELP, NODES, REASON
from cluster_cli.grammar.spec import Argument, ObjectSpec, OptionSpec, modifier

SIMULATE = ObjectSpec(
    name="simulate",
    args_usage="node NAME down|pause|resume|up  |  network|site NAME down  |  any node|network|site down"
    "  |  group NAME moveto [NODE]  |  resource NAME fail",
    args_max=4,
    default="simulate",
    help="Show what the cluster would do after an event; nothing is changed.",
    options=(OptionSpec(name="simulate", modifier=True, help="(The default.)").of("simulate"), HELP),
)

EXPLAIN = ObjectSpec(
    name="explain",
    args_usage="[[group|resource|node|network] NAME]",
    args_max=2,
    default="explain",
    help="Explain an object's current or past state; without a name, the cluster's health.",
    options=(
        OptionSpec(name="explain", modifier=True, help="(The default.)").of("explain"),
        modifier("at", ":TIME", "Explain its state at that time: 03:12, or as with events /since.").of("explain"),
        modifier("last", "", "Explain its last outage: cause, timeline, downtime and preceding changes.").of("explain"),
        modifier("node", ":NODE", "Explain why it is not on that node.").of("explain"),
        modifier("changes", "", "Show who changed its properties.").of("explain"),
        modifier("refusals", "", "Show the changes that were refused within 24 hours, and why.").of("explain"),
        HELP,
    ),
)

_REPORT = modifier("report", ":FILE", "Also write an HTML report with diagrams of dependencies, networks and disks.")

VALIDATE = ObjectSpec(
    name="validate",
    args_usage="[GROUP ...]",
    args_max=1_000,
    default="validate",
    help="Check for faults and weaknesses, without disruption; for groups, check every possible owner.",
    options=(
        NODES.of("validate"),
        modifier("port", ":PORT", "With /nodes: the port that the nodes will use.").of(
            "validate", needs={"validate": "nodes"}, harmless=True
        ),
        _REPORT.of("validate"),
        HELP,
    ),
)

VALIDATE_TIMING = ObjectSpec(
    name="validate-timing",
    args_usage="",
    args_max=0,
    default="measure",
    help="Measure heartbeat latency and jitter, and recommend a timing profile.",
    options=(
        OptionSpec(name="measure", modifier=True, help="(The default.)").of("measure"),
        OptionSpec(
            name="seconds",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":SECONDS",
            help="Measure for this long; 10 by default. A longer run under load is more reliable.",
        ).of("measure"),
        HELP,
    ),
)

DIAGNOSE = ObjectSpec(
    name="diagnose",
    args_usage="",
    args_max=0,
    default="diagnose",
    help="Search the event history and all service logs for known failure patterns.",
    options=(
        modifier("since", ":TIME", "Search from this time on; the last week by default.").of("diagnose"),
        _REPORT.of("diagnose"),
        HELP,
    ),
)

STRESS = ObjectSpec(
    name="stress",
    args_usage="GROUP ...",
    args_max=1_000,
    default="stress",
    help="Failover test: repeatedly fail, restart and move groups, and report the recovery times.",
    options=(
        modifier("minutes", ":MINUTES", "Run for this long, then finish the round; 1 by default.").of(
            "stress", excludes=("seconds",)
        ),
        modifier("seconds", ":SECONDS", "Like /minutes, in seconds.").of("stress"),
        modifier("yes", "", "Accept that clients will be interrupted.").of("stress"),
        REASON,
        HELP,
    ),
)
