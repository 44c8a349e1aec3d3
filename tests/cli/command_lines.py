"""Random command lines in which clusters and objects are named like the words of the Linux-style commands."""

from __future__ import annotations

import random
from collections.abc import Sequence

import click

from cluster_cli.cluster_exe.objects import OBJECT_KEYWORDS
from cluster_cli.cluster_exe.objects.cluster import CLUSTER
from cluster_cli.cluster_exe.syntax import SyntaxProblem, parse
from cluster_cli.main import main
from cluster_cli.verbs import program


def words_for_grammar(line: Sequence[str]) -> tuple[str, ...] | None:
    """Return the words that click passes on to the cluster.exe grammar, or None if it ends the command itself."""
    context = click.Context(main, **main.context_settings)
    try:
        click.Command.parse_args(main, context, list(line))
    except click.UsageError, click.exceptions.Exit:
        return None
    return context.params["words"]


def is_accepted(line: Sequence[str]) -> bool:
    """Return whether the line is valid in the cluster.exe syntax. This does not use the router."""
    words = words_for_grammar(line)
    try:
        return words is not None and bool(parse(words))
    except SyntaxProblem:
        return False


def random_lines(seed: int, count: int) -> list[list[str]]:
    """Return lines that start like a command of either syntax and continue with options of both."""
    rng = random.Random(seed)
    commands = list(program.all_commands())
    names = sorted({*(word for path, _ in commands for word in path), *OBJECT_KEYWORDS, "WEB", "NODE2", "60"})
    lines = []
    for _ in range(count):
        path, command = rng.choice(commands)
        line = [*path[: rng.choice((1, 2, 2, 2))], *rng.choices(names, k=rng.choice((0, 0, 0, 1, 2)))]
        spec = next((OBJECT_KEYWORDS[word] for word in line[:2] if word in OBJECT_KEYWORDS), CLUSTER)
        for _ in range(rng.choice((0, 1, 1, 2))):
            old = rng.choice([each for each in spec.options if each.name not in ("help", "version")])
            new = rng.choice([name for each in command.params for name in each.opts if name.startswith("-")])
            option = rng.choice((f"/{old.name}", f"--{old.name}", f"-{old.name}", new, new))
            value = rng.choice((*names, "json", "A=1"))
            line += rng.choice(([option], [option], [f"{option}:{value}"], [f"{option}={value}"], [option, value]))
        lines.append([*rng.choice(([], [], [], ["--output", "json"], ["--socket=s"])), *line])
    return lines
