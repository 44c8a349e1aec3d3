"""The layers of the architecture as a table, checked against every import in the source.

Layer 0 (core) decides and has no clock, thread, socket or file. Layer 1 (adapters) talks to the outside world. Layer 2
(service) wires the two together. Layer 3 holds the user interfaces. See docs/architecture.md.
"""

from __future__ import annotations

import ast
import functools
import graphlib
import sys
from pathlib import Path
from typing import NamedTuple

import pytest

from tests import syntax_trees

pytestmark = syntax_trees.shares_trees

ROOT = Path(__file__).resolve().parent.parent
CORE, ADAPTER, SERVICE, INTERFACE = range(4)

LAYERS = {
    CORE: (
        "model", "membership", "quorum", "resource_manager", "global_update", "nlb", "groups", "core", "diagnostics",
        "constraints", "api", "operations", "compat", "recovery", "autonomy", "migrations.configuration",
    ),
    ADAPTER: (
        "ports", "codec", "framing", "tls", "http_server", "linux", "native", "admin", "comms", "configdb", "eventlog",
        "fencing", "metrics", "consensus.raft", "consensus.disk", "quorum.devices", "nlb.filter", "nlb.nic",
        "nlb.host.control_socket", "monitor", "resources", "plugin", "packages", "masking",
    ),
    SERVICE: ("consensus", "nlb.host", "setup", "service", "plugin.testing", "migrations"),
}  # fmt: skip
"""The components of ``clussvc`` in each layer. A module belongs to the component with the longest matching name.
``cluster_cli`` is layer 3."""

PARTS_OF_A_TYPE = {
    "values": (CORE, "model"),
    "requests": (CORE, "api"),
    "operations": (CORE, "operations"),
    "report": (CORE, "diagnostics"),
    "handler": (ADAPTER, "admin"),
    "exporter": (ADAPTER, "metrics"),
    "commands": (INTERFACE, "cluster_cli"),
}
"""The parts of a package in ``clussvc.resources.types`` that follow the rules of another component. So its operations
are pure, and nothing in the service imports its commands."""

FEATURES = {
    "clussvc.deployment": {
        "rules": (CORE, "operations"),
        "arguments": (CORE, "api"),
        "results": (CORE, "api"),
        "node": (SERVICE, "service"),
    },
    "clussvc.patching": {"results": (CORE, "api"), "rules": (CORE, "groups"), "node": (SERVICE, "service")},
    "clussvc.replication.restore_tests": {
        "scheduler": (SERVICE, "service"),
        **dict.fromkeys(("contract", "scratch"), (ADAPTER, "resources")),
    },
    "clussvc.replication": {
        "rules": (CORE, "resource_manager"),
        **dict.fromkeys(("sdk", "replica_type", "jobs", "backup_schedule"), (ADAPTER, "resources")),
    },
}
"""The packages that are laid out like a type, with their further parts."""

SHARED_ADAPTERS = {"ports", "codec", "framing", "tls", "http_server", "linux", "native", "packages", "masking"}
"""Every adapter may import these."""

MAY_IMPORT = {
    # Core. Every component may also import the model and compat.
    "membership": {
        "quorum",
        "global_update",
        "resource_manager",
        "recovery",
    },  # It counts votes, proposes updates, and reads types.
    "quorum": {"membership", "global_update", "recovery"},  # Leases and tie-breakers need the heartbeat table.
    "resource_manager": {"nlb", "global_update", "membership"},  # NLB's properties, updates of replicas, subnets.
    "nlb": {"global_update"},  # The hosts of a farm are the instances of a parallel group.
    "compat": {"resource_manager", "nlb", "global_update", "membership"},  # Old levels validate with their rules.
    "migrations.configuration": {"resource_manager", "nlb", "global_update", "membership", "autonomy", "operations"},
    "constraints": {"resource_manager"},
    "recovery": {"resource_manager", "constraints", "global_update", "membership", "quorum"},
    "global_update": {"membership", "quorum", "resource_manager", "nlb", "constraints", "autonomy"},  # apply's rules.
    "autonomy": {"global_update", "resource_manager", "nlb", "constraints"},
    "groups": {"membership", "quorum", "resource_manager", "global_update", "nlb", "constraints", "recovery"},
    "core": {"membership", "quorum", "resource_manager", "global_update", "groups", "recovery", "autonomy"},
    "diagnostics": {
        "quorum",
        "operations",
        "membership",
        "resource_manager",
        "global_update",
        "groups",
        "nlb",
        "constraints",
        "recovery",
        "autonomy",
        "api",
    },
    "api": {"groups", "diagnostics"},  # Their dataclasses declare some results.
    "operations": {"api"},  # Steps reach the cluster only through requests.
    # Adapters.
    "monitor": {"resources"},  # The monitor calls the entry points of types.
    "plugin": {"resources"},
    "resources": {"plugin", "nlb.nic", "nlb.host.control_socket"},
    # Service.
    "plugin.testing": {"service"},
    "migrations": {"consensus", "setup"},
    "setup": {"consensus"},  # A forced start reads and creates replicated logs.
    "service": {"consensus", "nlb.host", "setup", "migrations"},
}
"""The other components of its own layer that a component may import."""

PURE_STANDARD_LIBRARY = {
    "__future__", "abc", "ast", "bisect", "collections", "collections.abc", "dataclasses", "datetime", "enum",
    "functools", "hashlib", "heapq", "hmac", "ipaddress", "itertools", "math", "operator", "re", "shlex", "string",
    "struct", "typing", "types", "unicodedata", "zlib", "zoneinfo", "contextlib", "json", "urllib.parse",
    "importlib", "pkgutil", "graphlib", "posixpath", "base64",
}  # fmt: skip
"""The only modules outside the project that the core may import."""

INTERFACES_MAY_IMPORT = (
    "clussvc.model",
    "clussvc.api",
    "clussvc.compat.details",
    "clussvc.compat.replica_status",
    "clussvc.admin.client",
    "clussvc.admin.endpoints",
    "clussvc.admin.operations.client",
    "clussvc.operations",
    "clussvc.packages",
    "clussvc.resources.types.manifests",
    "clussvc.admin.roles",
    "clussvc.admin.own_certificate",
    "clussvc.linux.net.freebind",
    "clussvc.linux.files",
    "clussvc.linux.syscalls",
    "clussvc.http_server",
    "clussvc.tls",
    "clussvc.nlb.mac",
    "clussvc.nlb.config.port_rule",
)
"""The model, the admin client, the console's server and authentication, and what ``nlb`` parses without a service."""

WORKS_WITHOUT_A_SERVICE = {
    "cluster_cli.console.identity": ("clussvc.comms.named_certificate",),
    "cluster_cli.remote.survey": ("clussvc.diagnostics", "clussvc.setup.node_config"),
    "cluster_cli.commands": (
        "clussvc.diagnostics",
        "clussvc.global_update.checks.names",
        "clussvc.setup.node_config",
        "clussvc.setup.backup",
        "clussvc.setup.encryption.passphrase",
        "clussvc.admin.document",
        "clussvc.admin.restore.restoring",
    ),
    "cluster_cli.importers.file_servers": (
        "clussvc.resources.types.shares.smb_conf",
        "clussvc.resources.types.shares.nfs.access",
    ),
    "cluster_cli.lab": (
        "clussvc.linux.process.cgroups",
        "clussvc.linux.process.limits",
        "clussvc.linux.process.procfs",
        "clussvc.linux.host.distribution",
    ),
}
"""Further imports. Commands validate future nodes and read backups locally. The import of a file server checks names
and access lists with the types' own rules. The lab cleans up after its nodes, and names missing packages."""

MODULES = {
    ".".join(path.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__"): path
    for package in ("clussvc", "cluster_cli")
    for path in sorted((ROOT / package).rglob("*.py"))
}
COMPONENTS = {f"clussvc.{name}": (layer, name) for layer, names in LAYERS.items() for name in names}
PROJECT = {path.name for path in ROOT.iterdir() if path.is_dir()}


class Imports(NamedTuple):
    at_run_time: set[str]
    for_types: set[str]
    """The modules imported under ``TYPE_CHECKING``."""


@functools.cache
def imports(path: Path) -> Imports:
    """Return every module that the file imports anywhere."""
    found = Imports(set(), set())
    pending = [(syntax_trees.parse(path.read_text()), found.at_run_time)]
    while pending:
        node, modules = pending.pop()
        if isinstance(node, ast.Import):
            modules.update(alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            assert node.level == 0, f"{path}: relative import"
            names = [f"{node.module}.{alias.name}" for alias in node.names]
            modules.update(name if name in MODULES else node.module for name in names)
        elif isinstance(node, ast.If) and ast.unparse(node.test).endswith("TYPE_CHECKING"):
            pending += [(child, found.for_types) for child in node.body]
            pending += [(child, modules) for child in node.orelse]
        elif not isinstance(node, ast.expr):
            pending += [(child, modules) for child in ast.iter_child_nodes(node)]
    return found


def is_within(module: str, *packages: str) -> bool:
    return any(f"{module}.".startswith(f"{package}.") for package in packages)


def feature_of(module: str) -> str:
    return max((feature for feature in FEATURES if is_within(module, feature)), key=len)


def part_of(module: str) -> str:
    """Return the name below the package of a resource type, a feature or ``clussvc.plugin``, such as ``commands``."""
    names = module.split(".")
    if is_within(module, *FEATURES):
        return module.removeprefix(feature_of(module)).lstrip(".").partition(".")[0]
    if is_within(module, "clussvc.plugin"):
        return "".join(names[2:3])
    return names[4] if is_within(module, "clussvc.resources.types") and len(names) > 4 else ""


def component(module: str) -> tuple[int, str]:
    """Return the layer and the component of a module."""
    if is_within(module, "cluster_cli"):
        return INTERFACE, "cluster_cli"
    if module in ("clussvc", "clussvc.plugin", "clussvc.resources.types.manifests", *FEATURES):
        return CORE, "model"
    if part_of(module) in PARTS_OF_A_TYPE:
        return PARTS_OF_A_TYPE[part_of(module)]
    if is_within(module, *FEATURES):
        return FEATURES[feature_of(module)][part_of(module)]
    matches = [name for name in COMPONENTS if is_within(module, name)]
    assert matches, f"{module} is in no layer: add its package to LAYERS, or do not import it from the product"
    return COMPONENTS[max(matches, key=len)]


def is_allowed(module: str, imported: str) -> bool:
    layer, name = component(module)
    if imported.partition(".")[0] not in PROJECT - {"packaging"}:
        return layer != CORE or imported in PURE_STANDARD_LIBRARY
    other_layer, other = component(imported)
    if layer == INTERFACE and other_layer != INTERFACE:
        if part_of(imported) in ("values", "requests", "results", "operations"):
            return True
        further = [each for user, names in WORKS_WITHOUT_A_SERVICE.items() if is_within(module, user) for each in names]
        return imported == "clussvc" or is_within(imported, *INTERFACES_MAY_IMPORT, *further)
    if part_of(module) in ("handler", "exporter") and is_within(imported, module.partition(f".{part_of(module)}")[0]):
        return other_layer <= layer
    if other_layer != layer:
        return other_layer < layer
    return other in {name, "model", "compat", *SHARED_ADAPTERS, *MAY_IMPORT.get(name, ())}


def test_imports_respect_the_layers():
    forbidden = [
        f"{module} imports {imported}"
        for module, path in MODULES.items()
        for imported in sorted(imports(path).at_run_time)
        if not is_allowed(module, imported)
    ]

    assert not forbidden, "\n".join(forbidden)


@pytest.mark.parametrize(
    ("module", "imported"),
    [
        ("clussvc.core.node", "time"),
        ("clussvc.groups.progress", "clussvc.linux.files"),
        ("clussvc.model.config", "clussvc.groups.progress"),
        ("clussvc.comms.wire", "clussvc.configdb.store"),
        ("clussvc.service.main", "cluster_cli.lab.demo"),
        ("cluster_cli.session", "clussvc.service.main"),
        ("clussvc.resources.types.postgresql.operations.restore", "subprocess"),
        ("clussvc.resources.types.postgresql.operations.restore", "clussvc.resources.types.postgresql.replica"),
        ("clussvc.resources.types.postgresql.replica", "cluster_cli.session"),
        ("clussvc.service.daemon", "clussvc.resources.types.postgresql.commands.restore"),
    ],
)
def test_the_rules_refuse_a_wrong_import(module, imported):
    assert not is_allowed(module, imported)


def test_the_product_cannot_import_a_package_outside_the_table():
    with pytest.raises(AssertionError, match="in no layer"):
        is_allowed("clussvc.service.main", "tests.lab.browser")


def test_there_is_no_import_cycle():
    """Importing a module also runs the ``__init__`` of each package around it that is not the importer's own.

    Imports for type annotations count, except where a package declares the modules that it loads on demand.
    """
    graph = {}
    for module, path in MODULES.items():
        at_run_time, for_types = imports(path)
        loads_on_demand = path.name == "__init__.py" and "def __getattr__(" in path.read_text()
        direct = (at_run_time if loads_on_demand else at_run_time | for_types) & MODULES.keys()
        packages = {name.rsplit(".", depth)[0] for name in direct for depth in range(1, name.count(".") + 1)}
        graph[module] = (direct - {module}) | {name for name in packages if not is_within(module, name)}

    graphlib.TopologicalSorter(graph).prepare()


def test_resource_scripts_import_only_the_standard_library():
    """Scripts are copied to other machines, so they need only the public interface."""
    for path in sorted((ROOT / "resource_scripts").glob("*.py")):
        for module in imports(path).at_run_time:
            is_public = is_within(module, "clussvc.plugin")
            assert is_public or module.partition(".")[0] in sys.stdlib_module_names, f"{path.name} imports {module}"
