"""The syntax of cluster.exe and of nlb.exe."""

from __future__ import annotations

import re
from collections.abc import Mapping

from cluster_cli.cluster_exe import derived, windows
from cluster_cli.cluster_exe.execution import exit_code
from cluster_cli.cluster_exe.objects import OBJECTS
from cluster_cli.cluster_exe.spec import ANY_ACTION, ANY_CHANGE, ObjectSpec, OptionSpec
from cluster_cli.commands import DERIVED
from cluster_cli.exit_codes import STATUS_MEANINGS
from cluster_cli.nlb import syntax as nlb
from tests.docs.generate.markdown import code, from_help, section, table

_EVERYWHERE = ("help", "reason", "whatif")


def _text(help_: str) -> str:
    return from_help(help_).replace("*", r"\*")


def _option_item(option: OptionSpec, *, with_actions: bool = False) -> str:
    abbreviations = f" ({code(*(f'/{alias}' for alias in option.aliases))})" if option.aliases else ""
    sentences = [_text(option.description)]
    actions = [f"/{name}" for name in option.actions if name not in (*ANY_ACTION, *ANY_CHANGE, option.name)]
    if with_actions and option.modifier and actions and not option.description.startswith("With "):
        sentences.append(f"It goes with {code(*actions)}.")
    if option.command:
        sentences.append(f"Linux style: `{option.command}`.")
    return f"- `/{option.name}{option.argument_help}`{abbreviations}: {' '.join(sentences)}\n"


def _object_section(spec: ObjectSpec) -> str:
    word = "" if spec.name == "cluster" else spec.name
    forms = (" ".join(filter(None, ("cluster", word, usage))) for usage in spec.args_usage.split("  |  "))
    synopsis = "```text\n" + "".join(f"{form} [/option ...]\n" for form in forms) + "```"
    abbreviations = f" Also {code(*spec.aliases)}." if spec.aliases else ""
    own = [option for option in spec.options if not option.windows_only and option.name not in _EVERYWHERE]
    has_several_actions = sum(not option.modifier for option in own) > 1
    items = "".join(_option_item(option, with_actions=has_several_actions) for option in own)
    return section(spec.name, synopsis, _text(spec.help) + abbreviations, items)


def _objects() -> str:
    return "".join(map(_object_section, (*OBJECTS.values(), *map(derived.object_of, DERIVED))))


def _general_options() -> str:
    return "".join(_option_item(OBJECTS["cluster"].option(name)) for name in _EVERYWHERE)


def _readable(pattern: str) -> str:
    """Return a regular expression for property names with shell wildcards."""
    return re.sub(r"\\w[*+]|\.\*|\[A-Z\].*", "*", pattern)


def _ignored() -> str:
    options = {option.name: option for spec in OBJECTS.values() for option in spec.options if option.windows_only}
    items = [_option_item(option) for option in options.values()]
    items += [f"- `{_readable(names)}`: {hint}.\n" for names, hint in windows.PROPERTIES.items()]
    for (type_name, setting), hint in windows.PRIVATE_PROPERTIES.items():
        items.append(f"- `{_readable(setting)}` ({type_name}): {hint}.\n")
    return "".join(items)


def _statuses(meanings: Mapping[int, str]) -> str:
    rows = ((exit_code(status), status, _text(meaning)) for status, meaning in meanings.items())
    return table(("Exit code", "Status", "Meaning"), rows)


def _nlb_commands() -> str:
    items = []
    for spec in nlb.COMMANDS.values():
        also = f" ({code(*spec.aliases)})" if spec.aliases else ""
        items.append(f"- {code(f'{spec.name} {spec.args_usage}'.rstrip())}{also}: {_text(spec.help)}\n")
    return "".join(items)


PARTS = {
    "cluster.exe objects": _objects,
    "cluster.exe options": _general_options,
    "cluster.exe ignored": _ignored,
    "cluster.exe statuses": lambda: _statuses(STATUS_MEANINGS),
    "nlb commands": _nlb_commands,
    "nlb terms": lambda: "".join(f"- `{term}`: {meaning}\n" for term, meaning in nlb.TERMS.items()),
    "nlb statuses": lambda: _statuses(nlb.STATUSES),
}
