"""Options of ``cluster resourcetype``."""

from __future__ import annotations

from cluster_cli.grammar.common_options import COMMON
from cluster_cli.grammar.spec import Argument, ObjectSpec, OptionSpec

RESOURCE_TYPE = ObjectSpec(
    name="resourcetype",
    aliases=("restype", "type"),
    default="list",
    help="The resource types.",
    options=(
        OptionSpec(name="list", help="List the types (the default).", read_only=True),
        OptionSpec(name="listowners", needs_name=True, help="Show the nodes on which it is installed.", read_only=True),
        OptionSpec(name="create", needs_name=True, help="Register a type that an installed package provides."),
        OptionSpec(
            name="dllname",
            aliases=("dll",),
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":FILE",
            help="With /create: accepted but not needed; a type is found by its name.",
        ).of("create", harmless=True, may_be_empty=True),
        OptionSpec(
            name="type",
            argument=Argument.OPTIONAL,
            modifier=True,
            argument_help="[:NAME]",
            help="With /create: the type's name in the package; it must equal NAME.",
        ).of("create", may_be_empty=True, repeats_name=True),
        OptionSpec(
            name="isalive",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":MS",
            help="With /create: milliseconds between thorough (is-alive) health checks.",
        ).of("create"),
        OptionSpec(
            name="looksalive",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":MS",
            help="With /create: milliseconds between cheap (looks-alive) health checks.",
        ).of("create"),
        OptionSpec(name="delete", aliases=("del",), needs_name=True, help="Unregister a type that no resource uses."),
        OptionSpec(
            name="check",
            argument=Argument.FILLED,
            needs_name=True,
            argument_help=":VALUE [NAME=VALUE ...]",
            help="Test the life cycle of a script, agent or other resource on this machine, without a cluster.",
        ),
        *COMMON,
    ),
)
