"""Secret values: reading them from files or standard input, and marking properties as secret."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from clussvc import api
from clussvc.api.requests import Change
from clussvc.api.support.arguments import Assigned
from clussvc.model.security.mask import SECRET_PROPERTIES
from clussvc.model.user_input.programs import SETTING_LISTS, VARIABLE_LISTS, split_entry
from clussvc.model.user_input.text import STANDARD_INPUT, NotUtf8, read_text
from clussvc.model.win32 import Win32
from clussvc.plugin.commands.declaration import option
from clussvc.plugin.commands.kinds import LocalFile
from clussvc.plugin.commands.session import CommandFailed, Session, UsageError


class Values(NamedTuple):
    """The properties that a command sets, and the names of the private ones to mark as secret."""

    common: Sequence[Assigned] = ()
    private: Sequence[Assigned] = ()
    secret: Sequence[str] = ()


def read_files(sources: Sequence[str], others: Iterable[str] = ()) -> list[Assigned]:
    """Read the values of ``NAME=FILE`` words. ``others`` names the properties that already have a value."""
    pairs = [source.partition("=")[::2] for source in sources]
    if not all(name and file for name, file in pairs):
        raise UsageError("Give a secret's file as NAME=FILE, or as NAME=- for standard input.")
    if sum(file == "-" for _, file in pairs) > 1 and not sys.stdin.isatty():
        raise UsageError("Only one secret can be read from standard input; give files for the others.")
    names = [name.casefold() for name in (*others, *(name for name, _ in pairs))]
    if pairs and len(set(names)) < len(names):
        raise UsageError("A property that is read from a file cannot have a second value.")
    return [_assignment(name, read_secret(name, file)) for name, file in pairs]


def _assignment(name: str, text: str) -> Assigned:
    is_variables = name.casefold().replace("_", "") in VARIABLE_LISTS  # Templates have secret_environment.
    # A script may have a property Environment of its own, with a value such as "production".
    is_word = name.casefold() == "environment" and "=" not in text and "\n" not in text
    if is_variables and not is_word:
        # A template gets only the text, and recognises a file by a line break.
        return from_environment_file(name, f"{text}\n")
    return Assigned(name=name, text=text, parts=tuple(text.splitlines()))


def from_environment_file(name: str, text: str) -> Assigned:
    """Return the assignment of a list of variables. Raises UsageError with the line."""
    from clussvc.plugin.commands.environment_files import environment_items

    try:
        return Assigned(name=name, text=text, parts=environment_items(text))
    except ValueError as error:
        raise UsageError(f"The file for {name} cannot be used: {error}.") from None


def read_secret(name: str, source: str) -> str:
    """Read a value without its final line break. A source that is no file may be the secret, so it is not quoted."""
    from pathlib import Path

    from clussvc.model.settings import PROPERTY_BYTES_MAX

    if source == "-" and sys.stdin.isatty():
        import getpass

        try:
            text = getpass.getpass(f"{name}: ")
        except EOFError:
            text = ""
    else:
        try:
            with Path(source).expanduser().open("rb") if source != "-" else sys.stdin.buffer as file:
                content = file.read(PROPERTY_BYTES_MAX + 1)
            if len(content) > PROPERTY_BYTES_MAX:
                raise UsageError(
                    f"The value for {name} is longer than {PROPERTY_BYTES_MAX} bytes; check the file name."
                )
            text = read_text(content, STANDARD_INPUT if source == "-" else source).removesuffix("\n").removesuffix("\r")
        except (OSError, RuntimeError) as error:
            reason = getattr(error, "strerror", "no such home directory")
            remedy = "Check its path, which is not shown in case you gave the secret instead."
            raise CommandFailed(
                Win32.FILE_NOT_FOUND, f"The file for {name} cannot be read: {reason}. {remedy}", "no-file"
            ) from None
        except NotUtf8 as error:
            raise UsageError(f"{error}.") from None
    if not text:
        raise UsageError(f"The value for {name} is empty; nothing was changed.")
    return text


def for_new_object(session: Session, values: Values) -> Values:
    """Return the values with the marks among the common properties."""
    if not values.secret:
        return values
    check_marks(session, values, ())
    typed = [one for one in values.common if one.name.casefold() == SECRET_PROPERTIES.casefold()]
    marks = marks_assignment([*(name for one in typed for name in one.parts), *values.secret])
    return values._replace(common=[*(one for one in values.common if one not in typed), marks])


def check_marks(session: Session, values: Values, present: Iterable[str]) -> None:
    """Raise UsageError if a secret would stay visible, as with a misspelled name. ``present`` are the stored names."""
    known = [*(one.name for one in values.private), *present]
    for name in values.secret:
        if "=" in name:
            raise UsageError(f"{session.option('secret')} takes only names; give the value as a property.")
        if name.casefold() not in map(str.casefold, known):
            raise UsageError(f"{name} is not set, so it cannot be secret; there are: {', '.join(known) or 'none'}.")


def marks_assignment(names: Iterable[str]) -> Assigned:
    """Return the assignment of the common property that marks these names as secret, without duplicates."""
    marks = {}
    for name in names:
        list_name, _ = split_entry(name)
        marks[list_name.casefold()] = list_name
        if list_name.casefold() in SETTING_LISTS:
            marks[name.casefold()] = name  # For a script, this is a property of its own.
    parts = tuple(marks.values())
    return Assigned(name=SECRET_PROPERTIES, text=",".join(parts), parts=parts)


def marked_by_value(changes: Sequence[Change], values: Sequence[str]) -> list[Change]:
    """Return a template's changes with every property marked as secret that contains one of these values."""
    from clussvc.model.security.secrets import looks_secret

    marked: list[Change] = []
    for change in changes:
        given = change.argument("private") if change.is_a(api.resource.create) else ()
        holding = (each for each in given if any(value in each.text for value in values))
        names = [each.name for each in holding if not looks_secret(each.name, each.text)]
        marked.append(
            change.replacing("common", [*change.argument("common"), marks_assignment(names)]) if names else change
        )
    return marked


SECRET_FILE: Final = option(
    "--secret-file",
    LocalFile("name=file"),
    "Read a secret value from a file, or from standard input for -. Can be repeated.",
    "secret_files",
    many=True,
)
