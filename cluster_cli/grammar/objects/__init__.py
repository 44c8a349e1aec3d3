"""The grammar of ``cluster``: all objects, each with its table of options in a module of this package.

Abbreviations are the *fixed* ones of cluster.exe, not arbitrary prefixes. Both the help and the parser
(:mod:`cluster_cli.grammar.syntax`) are driven by these tables.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from cluster_cli.grammar.objects.certificates import ADMIN_CERTIFICATE
from cluster_cli.grammar.objects.cluster import CLUSTER
from cluster_cli.grammar.objects.fence import FENCE
from cluster_cli.grammar.objects.file_server import FILE_SERVER
from cluster_cli.grammar.objects.group import GROUP
from cluster_cli.grammar.objects.importing import IMPORT
from cluster_cli.grammar.objects.insight import DIAGNOSE, EXPLAIN, SIMULATE, STRESS, VALIDATE, VALIDATE_TIMING
from cluster_cli.grammar.objects.mirror import MIRROR
from cluster_cli.grammar.objects.monitoring import EVENTS, LOG, MONITOR
from cluster_cli.grammar.objects.network import NET_INTERFACE, NETWORK
from cluster_cli.grammar.objects.node import NODE
from cluster_cli.grammar.objects.resource import RESOURCE
from cluster_cli.grammar.objects.resource_type import RESOURCE_TYPE
from cluster_cli.grammar.spec import ObjectSpec

OBJECTS: Final[Mapping[str, ObjectSpec]] = {
    spec.name: spec
    for spec in (
        CLUSTER,
        NODE,
        GROUP,
        RESOURCE,
        FENCE,
        MIRROR,
        FILE_SERVER,
        RESOURCE_TYPE,
        NETWORK,
        NET_INTERFACE,
        SIMULATE,
        EXPLAIN,
        IMPORT,
        VALIDATE,
        VALIDATE_TIMING,
        DIAGNOSE,
        STRESS,
        LOG,
        MONITOR,
        EVENTS,
        ADMIN_CERTIFICATE,
    )
}
"""All objects, by name."""

LATER_OBJECTS: Final = ("import", "monitor", "validate", "diagnose", "stress", "log", "mirror", "fileserver")
"""Objects added in later releases. An existing cluster may have one of these words as its name."""

OBJECT_KEYWORDS: Final = {
    **{f"{spec.name}s": spec for spec in OBJECTS.values() if spec.name in ("node", "group", "resource", "network")},
    **{word: spec for spec in OBJECTS.values() for word in (spec.name, *spec.aliases)},
}
"""The objects by every accepted word: names, abbreviations and some plurals."""
