"""Options of ``cluster import``."""

from __future__ import annotations

from cluster_cli.grammar.common_options import HELP, REASON, WHAT_IF
from cluster_cli.grammar.spec import ObjectSpec, OptionSpec, modifier

IMPORT = ObjectSpec(
    name="import",
    args_usage="FILE|-",
    default="list",
    help="Import a configuration of Pacemaker (CIB XML, crm or pcs) or keepalived.",
    options=(
        OptionSpec(
            name="list", modifier=True, help="Show what would be created and what is not translated (the default)."
        ).of("list", excludes=("yes",)),
        OptionSpec(name="yes", modifier=True, help="Create the groups offline, and fence devices disabled.").of("list"),
        modifier("node", ":NODE", "For a keepalived.conf: the node that the file comes from.").of("list"),
        REASON.of("list", harmless=True),
        WHAT_IF.of("list", harmless=True),
        HELP,
    ),
)
