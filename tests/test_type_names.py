"""Only the resource types themselves name a type. Everything else asks for declared traits, or calls a hook."""

from __future__ import annotations

import ast
import functools

import pytest

from clussvc.resources.catalogue import BUILT_IN
from tests import syntax_trees
from tests.test_layers import MODULES, is_within

pytestmark = syntax_trees.shares_trees

TYPES = "clussvc.resources.types"
NAMES = {name.casefold() for name in BUILT_IN} | {"postgresql primary", "postgresql replica"}
PACKAGES = {f"{TYPES}.{target.split('.')[1]}" for target, _ in BUILT_IN.values() if target.startswith(".")}
PACKAGES -= {f"{TYPES}.nlb"}  # The rest of that package is the host process, which the service manages.
PACKAGES |= {f"{TYPES}.nlb.network_load_balancing", "clussvc.plugin.replication.leadership"}
CATALOGUE = ("clussvc.resources.catalogue", "clussvc.resources.manifests")

MAY_NAME_TYPES = (
    *PACKAGES,
    *CATALOGUE,
    # Importers, with their command and their node query; the lab; templates.
    "cluster_cli.importers",
    "cluster_cli.commands.administration.importing",
    "clussvc.service.agents.installed",
    "cluster_cli.lab",
    "clussvc.plugin.commands.templates",
    "cluster_cli.commands.services.template_changes",
    # Compatibility with earlier releases and with cluster.exe.
    "clussvc.migrations.configuration",
    "clussvc.model.aliases",
    "cluster_cli.cluster_exe.windows",
    # Network Load Balancing is a subsystem, which its type only starts and stops.
    "clussvc.nlb",
    f"{TYPES}.nlb",
    "clussvc.state.farm_state",
    "clussvc.admin.handlers.nlb",
    "clussvc.state.apply.farm_events",
    "cluster_cli.nlb",
    # The rest of Scheduled Task, and its record of runs, which planned stops read.
    f"{TYPES}.task",
    "clussvc.model.programs.task_runs",
    "clussvc.groups.impact.task_runs",
    # The cluster's own address and name are resources of fixed types, as in MSCS.
    "clussvc.model.resources.cluster_address",
    # What a deploy token may change is decided in one place, so that no type can grant itself more.
    "clussvc.rollouts.deployment.handler.access",
    # Hooks and one-off commands run outside a monitor, with the code of the types that have them.
    "clussvc.rollouts.deployment.node",
    # The public interface offers Leadership as a base class.
    "clussvc.plugin.replication",
)
PROVIDER_KINDS = "clussvc.model.resources.traits"
"""It defines the names under which any address and any disk can be requested. Types of packages can stand for them."""

HOMONYMS = {
    ("clussvc.plugin.app_backup.commands", "application backup"),  # The words of a command.
    ("clussvc.consensus.devices.stores.objects", "container"),  # Azure's word for a bucket.
    ("clussvc.system.host.distribution", "postgresql"),  # A package, which users' scripts may ask about.
}


@functools.cache
def tree_of(module):
    return syntax_trees.parse(MODULES[module].read_text())


def names_in(tree):
    constants = (node.value for node in syntax_trees.nodes_of(tree) if isinstance(node, ast.Constant))
    return {value for value in constants if isinstance(value, str) and value.casefold() in NAMES}


@functools.cache
def name_constants(module):
    """Return the module's constants that are or contain the name of a type."""
    assignments = (node for node in tree_of(module).body if isinstance(node, ast.Assign | ast.AnnAssign))
    plain = (node for node in assignments if isinstance(node.value, ast.Constant | ast.Tuple) and names_in(node.value))
    return {ast.unparse(getattr(node, "target", None) or node.targets[0]) for node in plain}


def mentions(module, tree):
    """Yield the names of types in a module, and its imports of a type's code or of a constant with a type's name."""
    yield from (repr(name) for name in names_in(tree) if (module, name) not in HOMONYMS)
    # Imports for the type checker run nothing.
    guards = (node for node in tree.body if isinstance(node, ast.If) and ast.unparse(node.test) == "TYPE_CHECKING")
    for_checker = {statement for guard in guards for statement in guard.body}
    for node in (node for node in syntax_trees.nodes_of(tree) if node not in for_checker):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names if is_within(alias.name, *PACKAGES))
        elif (
            isinstance(node, ast.ImportFrom)
            and node.module in MODULES
            and node.module not in (PROVIDER_KINDS, *CATALOGUE)
        ):
            for name in (alias.name for alias in node.names):
                if is_within(f"{node.module}.{name}", *PACKAGES) or name in name_constants(node.module):
                    yield f"{node.module}.{name}"


def test_only_types_importers_templates_and_compatibility_code_name_a_type():
    checked = (module for module in MODULES if not is_within(module, *MAY_NAME_TYPES, PROVIDER_KINDS))
    found = {module: names for module in checked if (names := sorted(set(mentions(module, tree_of(module)))))}

    unexpected = [f"{module}: {', '.join(names)}" for module, names in found.items()]
    assert not unexpected, "\n".join(unexpected)


@pytest.mark.parametrize(
    "source",
    [
        "is_disk = resource.type == 'Physical Disk'",
        "KINDS = {'ip address': 4}",
        "from clussvc.resources.types.postgresql.replica import PostgreSQLReplica",
        "from clussvc.plugin.replication import leadership",
        "def late():\n    import clussvc.resources.types.vm.qmp",
        "from clussvc.resources.types.shares.overlaps import SHARE",
        "from clussvc.nlb.config.properties import TYPE_NAME",
    ],
)
def test_every_way_of_naming_a_type_is_found(source):
    assert list(mentions("clussvc.core.node", ast.parse(source)))
