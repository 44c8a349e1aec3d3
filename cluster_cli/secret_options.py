"""The options ``/secretfile`` (read values from files or standard input) and ``/secret`` (mark values as secret)."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from clussvc import api
from clussvc.api.arguments import Assigned
from clussvc.api.owners import Owner
from clussvc.api.requests import Change
from clussvc.model.security.secrets import SECRET_PROPERTIES, looks_secret
from clussvc.model.settings import PROPERTY_BYTES_MAX
from cluster_cli.grammar.syntax import Invocation, Option, split_list
from cluster_cli.session import CommandFailed, Session

MARKS_LEVEL: Final = 2
_PRIVATE: Final = "privproperties"


def with_files_read(invocation: Invocation) -> Invocation:
    """Return the command as if the values of ``/secretfile`` had been typed and marked with ``/secret``.
    Raises CommandFailed.
    """
    if not invocation.has("secretfile"):
        return invocation
    sources = [each.partition("=")[::2] for each in split_list(invocation.argument("secretfile") or "")]
    if not all(name and source for name, source in sources):
        raise _bad("/secretfile takes NAME=FILE, or NAME=- for standard input.")
    if sum(source == "-" for _, source in sources) > 1 and not sys.stdin.isatty():
        raise _bad("/secretfile can read only one value from standard input; give files for the others.")
    left = replace(invocation, options=tuple(each for each in invocation.options if each.name != "secretfile"))
    if invocation.has("quorumresource"):
        replaced = sources[0][0].casefold() if len(sources) == 1 else ""
        if replaced not in ("path", "credential") or invocation.has(replaced):
            raise _bad(
                "With /quorum, /secretfile:path=FILE takes the place of /path, and /secretfile:credential=FILE that of "
                "/credential."
            )
        return _with_option(left, Option(name=replaced, argument=read_secret(*sources[0])))
    option = invocation.find("template") or invocation.find(_PRIVATE) or Option(name=_PRIVATE)
    names = [*option.names, *(each.name for each in option.assignments), *(name for name, _ in sources)]
    if option.names or len({each.casefold() for each in names}) < len(names):
        raise _bad("/secretfile cannot be combined with /usedefault, or with a second value for the same property.")
    texts = {
        name.casefold() if option.name == "template" else name: read_secret(name, source) for name, source in sources
    }
    read = (Assigned(name=name, text=text, parts=tuple(text.splitlines())) for name, text in texts.items())
    left = _with_option(left, replace(option, assignments=(*option.assignments, *read)))
    return _with_option(left, Option(name="secret", argument=",".join([*secret_names(invocation), *texts])))


def read_secret(name: str, source: str) -> str:
    """Read a value without its final line break. Errors do not quote the source, which may be the secret by mistake."""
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
                raise _bad(f"The value for {name} is longer than {PROPERTY_BYTES_MAX} bytes; check the file name.")
            text = content.decode("utf-8-sig").removesuffix("\n").removesuffix("\r")
        except (OSError, RuntimeError) as error:
            reason = getattr(error, "strerror", "no such home directory")
            remedy = "Check its path, which is not shown in case you gave the secret instead."
            raise CommandFailed(2, f"The file for {name} cannot be read: {reason}. {remedy}", "no-file") from None
        except UnicodeDecodeError:
            raise _bad(f"The value for {name} is not UTF-8 text; encode a binary key first, as base64.") from None
    if not text:
        raise _bad(f"The value for {name} is empty; nothing was changed.")
    return text


def secret_names(invocation: Invocation) -> list[str]:
    """Return the names that ``/secret`` lists."""
    return [each for each in split_list(invocation.argument("secret") or "") if each]


def with_marks(invocation: Invocation, session: Session) -> Invocation:
    """Return the command with ``/secret`` rewritten as the property changes that it stands for.

    Raises CommandFailed.
    """
    names = secret_names(invocation)
    if not names or invocation.has("template"):
        return invocation
    if any("=" in each for each in names):
        raise _bad("/secret takes only names; give the value with /priv NAME=VALUE or /secretfile:NAME=FILE.")
    if invocation.object != "cluster" and invocation.name is None:
        raise _bad(f"/secret and /secretfile need the name of one {invocation.object}.")
    private = invocation.find(_PRIVATE) or Option(name=_PRIVATE)
    _require_properties(invocation, session, names, private)
    if session.call(api.cluster.version()).get("level", 0) < MARKS_LEVEL:
        _require_recognised(invocation, session, names, private)
        return _with_option(_with_option(invocation, private), Option(name="secret"))
    if not invocation.has("create"):
        return _with_option(invocation, private)
    common = invocation.find("properties") or Option(name="properties")
    typed = [each for each in common.assignments if each.name.casefold() == SECRET_PROPERTIES.casefold()]
    marks = marks_assignment([*(name for each in typed for name in each.parts), *names])
    others = (each for each in common.assignments if each not in typed)
    return _with_option(invocation, replace(common, assignments=(*others, marks)))


def _require_properties(invocation: Invocation, session: Session, names: Sequence[str], private: Option) -> None:
    """Refuse a misspelled name, which would leave the real property visible."""
    known = [each.name for each in private.assignments]
    if not invocation.has("create"):
        known += [
            line["name"] for line in session.call(Owner.of(invocation.object, invocation.name).properties(private=True))
        ]
    for name in names:
        if name.casefold() not in map(str.casefold, known):
            raise _bad(f"/secret names {name}, which is not set; the properties are: {', '.join(known) or 'none'}.")


def _require_recognised(invocation: Invocation, session: Session, names: Sequence[str], private: Option) -> None:
    """Below functional level 2, refuse a property that would stay visible.

    Such a cluster cannot store marks. It hides only properties that their type declares as secret or that look like
    secrets.
    """
    declared = set()
    if invocation.object == "resource":
        type_ = invocation.argument("type") or session.call(api.resource.status(invocation.name))[0]["type"]
        (info,) = session.call(api.resource_type.types(type_))
        declared = {each["name"].casefold() for each in info["private"] if each["secret"]}
    values = {each.name.casefold(): each.text for each in private.assignments}
    for name in names:
        if name.casefold() not in declared and not looks_secret(name, values.get(name.casefold(), "")):
            raise _bad(f"{name} can only be marked as secret at functional level 2; run 'cluster /upgrade' first.")


def marks_assignment(names: Iterable[str]) -> Assigned:
    """Return the assignment of the common property that marks these names as secret, without duplicates."""
    parts = tuple({name.casefold(): name for name in names}.values())
    return Assigned(name=SECRET_PROPERTIES, text=",".join(parts), parts=parts)


def marked_by_value(changes: Sequence[Change], values: Sequence[str]) -> list[Change]:
    """Return a template's changes with every property marked as secret that contains one of these values."""
    marked: list[Change] = []
    for change in changes:
        given = change.argument("private") if change.is_a(api.resource.create) else ()
        holding = (each for each in given if any(value in each.text for value in values))
        names = [each.name for each in holding if not looks_secret(each.name, each.text)]
        marked.append(
            change.replacing("common", [*change.argument("common"), marks_assignment(names)]) if names else change
        )
    return marked


def _with_option(invocation: Invocation, option: Option) -> Invocation:
    return replace(invocation, options=(*(each for each in invocation.options if each.name != option.name), option))


def _bad(message: str) -> CommandFailed:
    return CommandFailed(87, message, "bad-argument")
