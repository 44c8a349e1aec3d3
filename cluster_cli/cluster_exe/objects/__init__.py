"""The grammar of ``cluster``: all objects, each with its table of options in a module of this package.

Abbreviations are the *fixed* ones of cluster.exe, not arbitrary prefixes. Both the help and the parser
(:mod:`cluster_cli.cluster_exe.syntax`) are driven by these tables.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from cluster_cli.cluster_exe.objects.certificates import ADMIN_CERTIFICATE
from cluster_cli.cluster_exe.objects.cluster import CLUSTER
from cluster_cli.cluster_exe.objects.fence import FENCE
from cluster_cli.cluster_exe.objects.file_server import FILE_SERVER
from cluster_cli.cluster_exe.objects.group import GROUP
from cluster_cli.cluster_exe.objects.importing import IMPORT
from cluster_cli.cluster_exe.objects.insight import DIAGNOSE, EXPLAIN, SIMULATE, STRESS, VALIDATE, VALIDATE_TIMING
from cluster_cli.cluster_exe.objects.mirror import MIRROR
from cluster_cli.cluster_exe.objects.monitoring import EVENTS, LOG, MONITOR
from cluster_cli.cluster_exe.objects.network import NET_INTERFACE, NETWORK
from cluster_cli.cluster_exe.objects.node import NODE
from cluster_cli.cluster_exe.objects.resource import RESOURCE
from cluster_cli.cluster_exe.objects.resource_type import RESOURCE_TYPE
from cluster_cli.cluster_exe.spec import ObjectSpec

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

OBJECT_KEYWORDS: Final = {
    **{f"{spec.name}s": spec for spec in OBJECTS.values() if spec.name in ("node", "group", "resource", "network")},
    **{word: spec for spec in OBJECTS.values() for word in (spec.name, *spec.aliases)},
}
"""The objects by every accepted word: names, abbreviations and some plurals."""
