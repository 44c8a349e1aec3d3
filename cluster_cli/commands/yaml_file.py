"""What the commands that read a YAML file share: its variables, and its lines in their errors."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator, Sequence
from typing import Any, Final

from clussvc.admin.client import CommandRefused
from clussvc.plugin.commands.declaration import option, together
from clussvc.plugin.commands.kinds import FILE, Word
from clussvc.plugin.commands.session import Session, UsageError

VARIABLES: Final = together(
    option(
        "--var",
        Word("name=value"),
        "Replace ${NAME} in the file. A NAME alone takes its value from the environment.",
        many=True,
    ),
    option("--var-file", FILE, "An environment file with such variables; --var overrides them."),
)


@contextlib.contextmanager
def opened(session: Session, file: str, words: Sequence[str], variable_file: str | None) -> Iterator[dict[str, Any]]:
    """Yield the document in a file, and add its line to a refusal within the block."""
    from cluster_cli.inputs import documents

    if file == variable_file == "-":
        raise UsageError("Only one file can be read from standard input.")
    document = documents.from_file(file, _variables(words, variable_file))
    for note in document.notes:
        session.print_warning(f"Note: {note}")
    try:
        yield document.content
    except CommandRefused as refused:
        name = "Standard input" if file == "-" else file
        refused.report = document.locations.located(refused.report, name)
        raise


def _variables(words: Sequence[str], file: str | None) -> dict[str, str] | None:
    from pathlib import Path

    from clussvc.plugin.commands.environment_files import NAME, parse_environment
    from cluster_cli.inputs import local_files

    if not words and not file:
        return None
    variables = {}
    if file:
        try:
            variables = parse_environment(local_files.read_content(None if file == "-" else Path(file)))
        except ValueError as error:
            raise UsageError(f"The variables in {file} cannot be used: {error}.") from None
    for word in words:
        name, equals, given = word.partition("=")
        if not re.fullmatch(NAME, name):
            raise UsageError("Give a variable as NAME=VALUE, with only letters, digits and _ in the name.")
        value = given if equals else local_files.environment_variable(name)
        if value is None:
            raise UsageError(f"The variable {name} is not in the environment; export it, or give {name}=VALUE.")
        variables[name] = value
    return variables
