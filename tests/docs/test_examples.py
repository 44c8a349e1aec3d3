"""Example commands in the documentation must parse, and name only properties and types that exist."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable
from pathlib import Path

import pytest

from clussvc.model.aliases import resolve_alias
from clussvc.model.properties.common import find_property
from clussvc.nlb.config.port_rule import parse_rules
from clussvc.plugin.commands import templates
from clussvc.resources.catalogue import built_in_declarations
from clussvc.resources.manifests import PACKAGES
from clussvc.service.commands.arguments import make_parser as service_parser
from clussvc.service.start_flags import expand_flags
from clussvc.setup.node_config import read_node_config
from cluster_cli.cluster_exe.syntax import parse
from cluster_cli.nlb.syntax import parse as parse_nlb
from cluster_cli.routing import is_linux_style
from cluster_cli.verbs import program
from tests.cli.command_lines import is_accepted
from tests.docs.pages import DOCS, PAGES, code_blocks, code_spans, page_id, prose

TYPES = {info.name.casefold(): info for info in built_in_declarations()}
EXAMPLE_TYPE = "Marker File"
"""The type that the page on writing resources defines."""

SHELL_SYNTAX = re.compile(r" +(?:[|>#] |&& |&$)")
"""The start of a pipe, redirection, comment, "&&" or background operator, which ends the arguments."""


def commands(program: str, *, inline: bool, pages: Iterable[Path] = PAGES) -> list[object]:
    """Return the arguments of each distinct invocation in shell blocks and, with ``inline``, in inline code."""
    found: dict[str, Path] = {}
    for path in pages:
        # Inline code such as "nlb explain" only names a command.
        lines = [span for span in code_spans(prose(path)) if inline and not re.fullmatch(r"nlb \w+", span)]
        for language, text in code_blocks(path):
            block = text.replace("\\\n", " ").splitlines()
            if language == "sh":
                lines += block
            elif language == "console":
                lines += [line[2:] for line in block if line.startswith("$ ")]
        for line in lines:
            if line.startswith(f"{program} "):
                found.setdefault(SHELL_SYNTAX.split(line)[0], path)
    return [pytest.param(shlex.split(line)[1:], id=f"{path.name}: {line[:60]}") for line, path in found.items()]


CLUSTER_COMMANDS = commands("cluster", inline=True)
# The command reference lists "cluster nlb ..." without the program's name.
NLB_COMMANDS = commands("nlb", inline=True, pages=[path for path in PAGES if path.name != "commands.md"])
SERVICE_COMMANDS = commands("clussvc", inline=False)


def test_examples_are_found() -> None:
    """The other tests would pass vacuously if the extraction broke."""
    assert len(CLUSTER_COMMANDS) > 300
    assert NLB_COMMANDS
    assert SERVICE_COMMANDS


def test_guides_use_only_the_linux_style() -> None:
    exempt = {"from-windows.md", "rolling-upgrade.md", "CHANGELOG.md"}
    guides = [path for path in PAGES if path.parent.name != "man" and path.name not in exempt]
    examples = commands("cluster", inline=True, pages=guides)
    others = [example for example in examples if not is_linux_style(example.values[0])]
    assert [] == [example.id for example in others if any(word.startswith("/") for word in example.values[0])]
    assert [] == commands("nlb", inline=False, pages=guides)


def check_linux_style(arguments: list[str]) -> None:
    """The words alone, as in "cluster config apply", only name a command."""
    line = program.split(arguments)
    if line.rest in ((), ("--help",)):
        return
    assert line.is_complete, "there is no such command"
    given = program.parameters(arguments)
    if line.path == ("resource", "create") and given["type_"] != EXAMPLE_TYPE:
        info = TYPES[resolve_alias(given["type_"]).casefold()]
        for each in given["settings"]:
            assert info.extensible or info.property_named(each.name) or find_property("resource", each.name), each.name
    if line.path == ("group", "create") and given["template"]:
        values = templates.Templates(PACKAGES).find(given["template"]).values
        assert all(each.name in values or find_property("group", each.name) for each in given["settings"])


def test_no_example_that_the_grammar_accepts_is_taken_for_a_linux_style_command() -> None:
    lines = [each.values[0] for each in CLUSTER_COMMANDS]
    accepted = [line for line in lines if is_accepted(line) and "--help" not in line and "--" not in line]

    assert len(accepted) > 50
    for line in filter(is_linux_style, accepted):
        check_linux_style(line)


@pytest.mark.parametrize("arguments", CLUSTER_COMMANDS)
def test_cluster_command_parses(arguments: list[str]) -> None:
    if is_linux_style(arguments):
        check_linux_style(arguments)
        return
    if arguments[0] == "--output":
        assert arguments[1] in ("text", "json", "yaml")
        arguments = arguments[2:]
    invocation = parse(arguments)
    type_name = invocation.argument("type") if invocation.object == "resource" else None
    info = None if type_name in (None, EXAMPLE_TYPE) else TYPES[resolve_alias(type_name).casefold()]
    for option in invocation.options:
        names = [each.name for each in option.assignments] + list(option.names)
        if option.name == "properties":
            for name in names:
                assert find_property(invocation.object, name), f"{invocation.object} has no property {name}"
        elif option.name == "privproperties" and info is not None:
            assert info.extensible or all(info.property_named(name) for name in names), f"{type_name}: {names}"


@pytest.mark.parametrize("arguments", NLB_COMMANDS)
def test_nlb_command_and_its_port_rules_parse(arguments: list[str]) -> None:
    invocation = parse_nlb(arguments)
    rules = [*invocation.repeated.get("rule", ())]
    if invocation.command == "rule" and invocation.args[1:2] in (("add",), ("set",)):
        rules.append(invocation.args[2])
    assert () == parse_rules(rules)[1]


@pytest.mark.parametrize("arguments", SERVICE_COMMANDS)
def test_service_command_parses(arguments: list[str]) -> None:
    assert service_parser().parse_args(expand_flags(arguments) if arguments[0] == "run" else arguments)


def test_example_node_configuration_file_loads(tmp_path: Path) -> None:
    (example,) = [text for language, text in code_blocks(DOCS / "man" / "clussvc.8.md") if language == "toml"]
    path = tmp_path / "node.toml"
    path.write_text(example)
    assert "PAYROLL" == read_node_config(path).cluster


def test_python_examples_compile() -> None:
    """Other tests run the examples of the API reference and of the page on writing resources."""
    examples = [(path, text) for path in PAGES for language, text in code_blocks(path) if language == "python"]
    assert examples
    for path, text in examples:
        compile(text, page_id(path), "exec")
