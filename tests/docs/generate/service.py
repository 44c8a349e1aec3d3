"""The commands of ``clussvc``, and the node configuration file."""

from __future__ import annotations

import argparse
import dataclasses
from collections.abc import Iterator

from clussvc.service.commands.arguments import make_parser
from clussvc.service.start_flags import ABBREVIATIONS
from clussvc.setup.node_config import NodeConfig
from cluster_cli.lab.demo import demo_parser
from tests.docs.generate.markdown import code, field_docstrings, from_docstring, from_help, section

_SHORT = {f"--{name}": f"--{short}" for short, name in ABBREVIATIONS.items()}


def _sentence(help_: str) -> str:
    return f"{from_help(help_[0].upper() + help_[1:])}."


def _argument_item(action: argparse.Action) -> str:
    value = "" if action.nargs == 0 else action.metavar or action.dest.upper()
    short = [_SHORT[flag] for flag in action.option_strings if flag in _SHORT]
    typed = code(" ".join([*action.option_strings, value]).strip(), *short)
    required = " (required)" * (action.required and bool(action.option_strings))
    return f"- {typed}{required}: {from_help(action.help)}\n"


def _sections(parser: argparse.ArgumentParser, words: str = "", help_: str = "") -> Iterator[str]:
    subcommands = [action for action in parser._actions if isinstance(action, argparse._SubParsersAction)]
    if words:
        hidden = (*subcommands, parser._option_string_actions["--help"])
        shown = (action for action in parser._actions if action not in hidden and action.help != argparse.SUPPRESS)
        yield section(words, _sentence(help_), "".join(map(_argument_item, shown)))
    for group in subcommands:
        for choice in group._choices_actions:
            inner = demo_parser() if choice.dest == "demo" else group.choices[choice.dest]
            yield from _sections(inner, f"{words} {choice.dest}".strip(), choice.help)


def _node_file() -> str:
    docstrings = field_docstrings(NodeConfig)
    return "".join(
        f"- `{key.name}`: {from_docstring(docstrings[key.name])}\n" for key in dataclasses.fields(NodeConfig)
    )


PARTS = {"service commands": lambda: "".join(_sections(make_parser())), "node file": _node_file}
