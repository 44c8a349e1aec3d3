"""Every request can be made in both syntaxes, and no front end builds the input of another."""

import ast
import functools

import pytest

from clussvc import api
from clussvc.api.requests import MODULES as API_MODULES
from clussvc.api.requests import StartType
from clussvc.api.support.owners import OBJECT_OF_KIND
from clussvc.resources.manifests import PACKAGES
from clussvc.service.features import HANDLERS
from cluster_cli.cluster_exe.derived import object_of
from cluster_cli.cluster_exe.objects import OBJECTS
from cluster_cli.cluster_exe.spec import declared_command
from cluster_cli.commands import DERIVED
from cluster_cli.commands.catalogue import all_commands
from tests import syntax_trees
from tests.test_layers import MODULES, imports, is_within

pytestmark = syntax_trees.shares_trees

WITHOUT_A_COMMAND = {
    "Cluster.any_node_may_fail": "Cluster.any_may_fail has replaced it.",
    "Fence.order_warnings": "Cluster.upgrade has them as risks.",
    "Cluster.fingerprint": "It compares nodes in tests and in validation.",
    "Cluster.next_page": "A long poll of the web console.",
    "Cluster.next_status": "A long poll of the web console.",
    "Cluster.renew_certificate": "The client renews its certificate by itself.",
    "Configuration.expect": "It protects the forms of the web console from concurrent changes.",
    "Configuration.secret_fingerprints": "It protects the forms of the web console from concurrent changes.",
    "Configuration.secret_names": "It feeds the forms of the web console.",
    "HttpApi.whoami": "It lets an HTTP client check its credential.",
    "Mirror.create": "The command builds the same batch with the same code.",
    "Resource.metrics": "It feeds the web console.",
    "Node.samples": "It feeds the charts of the web console.",
    "Node.stuck": "The drain plan includes its result.",
    "Insight.outages": "It feeds the timeline of the web console.",
    "Insight.incidents": "It feeds the timeline of the web console.",
    "Insight.shutdown_check": "It is part of 'node explain'.",
    "Upkeep.sign_in": "Only the console process may send it.",
    "Upkeep.sign_in_refused": "Only the console process may send it.",
    "Upkeep.sign_out": "Only a console session can send it.",
}
OF_ONE_SYNTAX = {
    "Node.capacity": "It only adds a table to 'node show'; the limits are properties.",
}
OF_ALL_KINDS = {"properties", "private", "set_properties", "set_private"}
"""clussvc.api.support.owners builds these for any kind of object."""


@functools.cache
def definitions(module):
    """Return the top-level statements of a module by the name that they define, and its imports."""
    tree = syntax_trees.parse(MODULES[module].read_text())
    defined = {}
    for node in tree.body:
        targets = getattr(node, "targets", None) or [getattr(node, "target", node)]
        for target in targets:
            defined[getattr(target, "id", None) or getattr(target, "name", None)] = node
    imported = {
        alias.asname or alias.name: f"{node.module}.{alias.name}"
        for node in syntax_trees.nodes_of(tree)
        if isinstance(node, ast.ImportFrom)
        for alias in node.names
    }
    return defined, imported


def requests_from(roots):
    """Return the requests that these functions, classes and tables refer to, directly or through others."""
    objects = {f"clussvc.api{module}": name for name, module in API_MODULES.items()}
    objects |= {f"{manifest.package}.requests": manifest.object for manifest in PACKAGES.built_in}
    requests, seen, pending = set(), set(), [*roots]
    while pending:
        name = pending.pop()
        module, _, member = name.rpartition(".")
        short, known = module.removeprefix("cluster_cli.commands."), definitions("cluster_cli.commands")[1]
        module = known.get(short, module)
        if name in seen:
            continue
        seen.add(name)
        if module in objects:
            declared = api.find(objects[module], member)
            requests |= {declared.name} if declared else set()
            if isinstance(declared, StartType):
                pending.append(f"{declared.module or HANDLERS[declared.object].operations_module}.KINDS")
            continue
        if module not in MODULES:
            continue
        defined, imported = definitions(module)
        for node in ast.walk(defined[member]) if member in defined else ():
            if isinstance(node, ast.Name | ast.Attribute):
                head, dot, rest = ast.unparse(node).partition(".")
                pending.append(f"{imported.get(head, f'{module}.{head}')}{dot}{rest}")
    return requests


def functions_of(commands):
    return [f"{command.function.__module__}.{command.function.__qualname__.partition('.')[0]}" for command in commands]


def linux_style():
    return functions_of(all_commands())


def cluster_exe():
    actions = (option for spec in OBJECTS.values() for option in spec.options if not (option.run or spec.run))
    by_declaration = {("file-server", "status"), *(tuple(action.command.split()) for action in actions)}
    derived = [command for command in all_commands() if command.path[0] in DERIVED or command.path in by_declaration]
    return ["cluster_cli.cluster_exe.objects.OBJECTS", *functions_of(derived)]


@pytest.mark.parametrize("entries", [linux_style, cluster_exe])
def test_no_request_is_missing_from_a_syntax(entries):
    """The object Nlb has its own program."""
    reached = requests_from([*entries(), "cluster_cli.nlb.commands.run"])
    reached |= {f"{name}.{method}" for name in OBJECT_OF_KIND.values() for method in OF_ALL_KINDS}

    missing = {declared.name for declared in PACKAGES.declarations()} - reached - OF_ONE_SYNTAX.keys()

    assert missing == WITHOUT_A_COMMAND.keys()


def test_every_action_has_a_call():
    for spec in OBJECTS.values():
        for option in spec.options:
            if option.command:
                assert declared_command(option.command).effect == "query" or not option.read_only, option.name
            else:
                assert option.modifier or option.windows_only or option.run or spec.run, option.name


def test_the_help_of_a_derived_modifier_fits_its_spelling_and_each_action():
    postgresql = object_of("postgresql")

    assert "The opposite of /strict." == postgresql.option("nostrict").help
    assert "With /adopt: Stop the group" in postgresql.option("rollback").help
    assert "With /upgrade: " in postgresql.option("rollback").help


@pytest.mark.parametrize("package", ["commands", "output", "http_api", "console"])
def test_shared_code_knows_no_syntax(package):
    syntaxes = ("click", "cluster_cli.cluster_exe", "cluster_cli.verbs")
    modules = [module for module in MODULES if is_within(module, f"cluster_cli.{package}")]

    assert modules
    assert [] == [
        (module, name)
        for module in modules
        for name in imports(MODULES[module]).at_run_time
        if is_within(name, *syntaxes)
    ]
