"""Options of ``cluster import``."""

from __future__ import annotations

from cluster_cli.grammar.common_options import HELP
from cluster_cli.grammar.spec import ObjectSpec, OptionSpec

IMPORT = ObjectSpec(
    name="import",
    args_usage="FILE",
    default="list",
    help="Import a Pacemaker configuration (CIB XML) as groups and resources.",
    options=(
        OptionSpec(
            name="list", modifier=True, help="Show what would be created and what is not translated (the default)."
        ).of("list", excludes=("yes",)),
        OptionSpec(name="yes", modifier=True, help="Create the groups and resources, offline.").of("list"),
        HELP,
    ),
)
