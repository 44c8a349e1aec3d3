"""The language of cluster.exe: from the words of a command line to a typed :class:`Invocation`.

``cluster [[/cluster:]NAME] OBJECT [object-name] /option[:argument] ...``

The objects and their options stand in the tables of :mod:`cluster_cli.objects`. Options may be written ``/opt``,
``-opt`` or ``--opt``, in any case; the argument follows a ``:`` (or ``=``); in the ``--opt`` form it may also be the
next word. This module only understands words; it decides nothing and touches nothing, so all of it is tested by tables.

Mistakes are :class:`SyntaxProblem` with a sentence that names the word and the way out.
"""

from __future__ import annotations

import itertools
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from clussvc.model.text import DASHES, as_name, without_quotes
from cluster_cli import modifiers
from cluster_cli.objects import CLUSTER, LATER_OBJECTS, OBJECT_WORDS, OBJECTS, Argument, ObjectSpec, OptionSpec


class SyntaxProblem(Exception):
    """The command line cannot be understood. ``object`` is the table whose help would show the way."""

    def __init__(self, message: str, object_: str = "cluster") -> None:
        super().__init__(message)
        self.message = message
        self.object = object_


@dataclass(frozen=True, slots=True, kw_only=True)
class Assignment:
    """One ``Name=Value[,Value...][:Format]`` of a property list."""

    name: str
    text: str
    """The value as one text, quotes around the whole of it removed."""
    parts: tuple[str, ...]
    """The value as a list, for properties that hold several texts."""
    format: str | None = None
    """The canonical name of the format if one was given."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Option:
    """An option as it was used."""

    name: str
    argument: str | None = None
    assignments: tuple[Assignment, ...] = ()
    names: tuple[str, ...] = ()
    """Bare property names, for ``/usedefault``."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Invocation:
    """One command, understood."""

    cluster: str | None
    """The cluster that was named; None: the local one."""
    object: str
    words: tuple[str, ...]
    """The positional words after the object: usually its name alone."""
    options: tuple[Option, ...]
    wants_help: bool = False
    warnings: tuple[str, ...] = ()
    """Harmless parts of the command that have no effect."""

    @property
    def name(self) -> str | None:
        """The name of the object, if it was given."""
        return self.words[0] if self.words else None

    def find(self, name: str) -> Option | None:
        """The option of that full name, if it was used."""
        return next((option for option in self.options if option.name == name), None)

    def has(self, name: str) -> bool:
        """Whether the option was used."""
        return self.find(name) is not None

    def argument(self, name: str) -> str | None:
        """The argument of that option; None when either is missing."""
        found = self.find(name)
        return found.argument if found else None

    @property
    def action(self) -> Option:
        """The one thing to do, by the rules of :func:`parse`: never a modifier."""
        spec = OBJECTS[self.object]
        doing = [option for option in self.options if not _spec_of(spec, option).modifier]
        creating = next((option for option in doing if option.name == "create"), None)
        return creating or (doing[0] if doing else Option(name=spec.default))


FORMATS: Final[Mapping[str, str]] = {
    "binary": "binary",
    "dword": "dword",
    "string": "string",
    "str": "string",
    "expandstring": "expandstring",
    "expandstr": "expandstring",
    "multistring": "multistring",
    "multistr": "multistring",
    "security": "security",
    "ularge": "ularge",
}
"""Value formats with their abbreviations (cluster.exe: fixed words)."""

_ALL_OBJECTS: Final = f"the objects are: {', '.join(OBJECTS)}."

WORDS_MAX: Final = 4_096
"""The longest command line, in words; what the system lets pass is of the same order."""


def parse(words: Sequence[str]) -> Invocation:
    """Understand a command line, without the program's name.

    Raises SyntaxProblem.
    """
    if len(words) > WORDS_MAX:
        raise SyntaxProblem(f"The command has {len(words)} words; {WORDS_MAX} are the maximum.")
    rest = list(words)
    for word in rest:
        if len(word) > 1 and word[0] in DASHES:
            raise SyntaxProblem(f"{word!r} begins with a dash of programs for writing; type '-' or '/'.")
    cluster = rest.pop(0) if _is_name_of_old(rest) else _take_cluster(rest)
    spec = _take_object(rest)
    if spec is None and rest and not is_option(rest[0]):
        if cluster is not None:
            raise SyntaxProblem(f"{rest[0]!r} is not an object; {nearest(rest[0], OBJECT_WORDS) or _ALL_OBJECTS}")
        cluster = rest.pop(0)
        spec = _take_object(rest)
        if spec is None and rest and not is_option(rest[0]):
            way = nearest(cluster, OBJECT_WORDS) or nearest(rest[0], OBJECT_WORDS) or _ALL_OBJECTS
            raise SyntaxProblem(f"Neither {cluster!r} nor {rest[0]!r} is an object; {way}")
    if spec is None and list(words) == [cluster]:
        _refuse_option_as_name(words[0])
    spec = spec or CLUSTER
    positional = []
    while rest and not is_option(rest[0]):
        name = without_quotes(rest.pop(0))
        if not as_name(name):
            raise SyntaxProblem(f"The name of the {spec.name} is empty; leave it out, or give a name.", spec.name)
        positional.append(name)
    if len(positional) > spec.words_max:
        raise SyntaxProblem(
            f"{positional[spec.words_max]!r} is one word too many; names with blanks need quotes.", spec.name
        )
    cluster, options = _read_options(spec, rest, cluster)
    invocation = Invocation(
        cluster=cluster if cluster not in ("", ".") else None,
        object=spec.name,
        words=tuple(positional),
        options=tuple(option for option in options if option.name != "help"),
        wants_help=any(option.name == "help" for option in options) or not words,
    )
    if invocation.wants_help:
        return invocation
    _check(spec, invocation)
    empty = ("The name of the cluster is empty, so the cluster of this machine is used.",) if cluster == "" else ()
    return replace(invocation, warnings=(*empty, *_check_effects(spec, invocation)))


def _read_options(spec: ObjectSpec, rest: list[str], cluster: str | None) -> tuple[str | None, list[Option]]:
    """The cluster, which may also be named among the options, and the other options."""
    options = []
    while rest:
        if not is_option(rest[0]):
            raise SyntaxProblem(f"{rest[0]!r} is neither an option nor the argument of one.", spec.name)
        option, taken = _read_option(spec, rest)
        if option.name != "cluster":
            options.append(option)
        elif cluster and cluster.casefold() != (option.argument or "").casefold():
            raise SyntaxProblem(f"Two clusters were named, {cluster!r} and {option.argument!r}; name one.", spec.name)
        else:
            cluster = option.argument
        del rest[:taken]
    return cluster, options


def nearest(word: str, known: Iterable[str], sign: str = "") -> str:
    """The end of a sentence that offers what may have been meant; empty: nothing is near."""
    import difflib

    return "".join(
        f"did you mean '{sign}{each}'?" for each in difflib.get_close_matches(word.casefold()[:40], known, 1, 0.75)
    )


def _refuse_option_as_name(word: str) -> None:
    """``cluster status`` means the option, and would otherwise ask a cluster of that name."""
    option = CLUSTER.option(word.casefold())
    if option is not None:
        sign = "/?" if option.name == "help" else f"/{option.name}"
        raise SyntaxProblem(f"{word!r} would be the name of a cluster; write 'cluster {sign}', or /cluster:{word}.")


def _is_name_of_old(words: Sequence[str]) -> bool:
    """Whether the first word is that of a later object, and what follows fits only a cluster of that name."""
    if len(words) < 2 or (first := words[0].casefold()) not in LATER_OBJECTS:
        return False
    if not is_option(words[1]):
        return words[1].casefold() in OBJECT_WORDS
    option = words[1].lstrip("/-").partition(":")[0]
    known = CLUSTER.option(option)
    return known is not None and not known.modifier and OBJECTS[first].option(option) is None


def _take_cluster(rest: list[str]) -> str | None:
    if rest and is_option(rest[0]):
        word, argument = _split_option(rest[0])
        if word == "cluster":
            if not argument:
                raise SyntaxProblem("/cluster needs the name of a cluster: /cluster:NAME.")
            rest.pop(0)
            return argument
    if rest and rest[0] == ".":
        rest.pop(0)
        return "."
    return None


def _take_object(rest: list[str]) -> ObjectSpec | None:
    if rest and not is_option(rest[0]):
        found = OBJECT_WORDS.get(rest[0].casefold())
        if found is not None:
            rest.pop(0)
            return found
    return None


def is_option(word: str) -> bool:
    """Whether a word is meant as an option; a path has another slash before any argument could begin."""
    return len(word) > 1 and word[0] in "/-" and not _PATH.match(word)


_PATH: Final = re.compile(r"/[^:=]*/")


def _split_option(word: str) -> tuple[str, str | None]:
    """``/moveto:NODE2`` is ``moveto`` and ``NODE2``; without a separator the argument is None."""
    match = re.match(r"(?:/|--?)([^:=]*)(?:[:=](.*))?\Z", word, re.DOTALL)
    assert match is not None
    return match[1].casefold(), match[2]


def _read_option(spec: ObjectSpec, rest: Sequence[str]) -> tuple[Option, int]:
    """The option at the head of ``rest``, and how many words it took."""
    word, argument = _split_option(rest[0])
    if word == "cluster" and argument:
        return Option(name="cluster", argument=argument), 1
    found = spec.option(word)
    if found is None:
        known = ", ".join(f"/{option.name}" for option in spec.options if not option.idle)
        way = nearest(word, (name for each in spec.options for name in (each.name, *each.aliases)), "/")
        raise SyntaxProblem(f"{spec.name} has no option {rest[0]!r}; {way or f'its options are: {known}.'}", spec.name)
    if argument is None and rest[1:2] and rest[1] in ("/?", "-?", "/help", "--help"):
        return Option(name=found.name), 1
    match found.argument:
        case Argument.PROPERTIES:
            return _read_properties(spec, found, argument, rest)
        case Argument.NONE:
            if argument:
                raise SyntaxProblem(f"/{found.name} takes no argument, but {argument!r} was given.", spec.name)
            return Option(name=found.name), 1
        case Argument.REQUIRED | Argument.OPTIONAL | Argument.FILLED:
            taken = 1
            # As in the original, a blank may follow the colon; after a dash it may stand in its place.
            open_ended = argument == "" or (argument is None and rest[0].startswith("-"))
            if open_ended and len(rest) > 1 and (not is_option(rest[1]) or _is_folder(spec, found, rest[1])):
                argument, taken = rest[1], 2
            while argument and argument.endswith(",") and rest[taken:] and not is_option(rest[taken]):
                argument, taken = argument + rest[taken], taken + 1
            said = None if argument is None else without_quotes(argument).strip()
            if found.argument is not Argument.OPTIONAL and not (argument if found.may_be_empty else said):
                raise SyntaxProblem(f"/{found.name} needs an argument: /{found.name}{found.shown}.", spec.name)
            values = _read_values(spec, rest[taken:]) if found.argument is Argument.FILLED else ()
            return Option(name=found.name, argument=said, assignments=values), taken + len(values)


def _read_values(spec: ObjectSpec, rest: Sequence[str]) -> tuple[Assignment, ...]:
    """The ``name=value`` at the head of ``rest``, whatever the values hold."""
    found = []
    for word in itertools.takewhile(lambda each: not is_option(each) and "=" in each, rest):
        name, _, value = word.partition("=")
        if not name.strip():
            raise SyntaxProblem(f"{word!r} has no name before the '='.", spec.name)
        text = without_quotes(value)
        found.append(Assignment(name=name.strip().casefold(), text=text, parts=(text,)))
    return tuple(found)


def _is_folder(spec: ObjectSpec, found: OptionSpec, word: str) -> bool:
    """Whether a word such as /srv is the argument that the option before it needs, since it is no option itself."""
    return found.argument is Argument.REQUIRED and word[0] == "/" and spec.option(_split_option(word)[0]) is None


def _read_properties(
    spec: ObjectSpec, found: OptionSpec, argument: str | None, rest: Sequence[str]
) -> tuple[Option, int]:
    words = [argument] if argument else []
    taken = 1
    while taken < len(rest) and not is_option(rest[taken]):
        words.append(rest[taken])
        taken += 1
    assignments = []
    names: list[str] = []
    for word in _joined(words):
        if "=" in word:
            assignments.append(_assignment(word, spec.name))
        else:
            names.extend(name for name in split_list(word) if name)
    return Option(name=found.name, assignments=tuple(assignments), names=tuple(names)), taken


def _joined(words: Sequence[str]) -> list[str]:
    """With what the shell has split at blanks around ``=`` and after commas; ``A= B=1`` stays two."""
    found: list[str] = []
    for before, word, after in zip(["", *words], words, [*words[1:], ""], strict=False):
        last = found[-1] if found else ""
        is_open = (last.endswith(",") or last.find("=") == len(last) - 1) and after[:1] != "="
        if last and (before == "=" or (word[:1] == "=" and "=" not in last) or (is_open and "=" not in word)):
            found[-1] += word
        else:
            found.append(word)
    return found


def _assignment(word: str, object_: str) -> Assignment:
    name, _, value = word.partition("=")
    name = without_quotes(name.strip())
    if not name:
        raise SyntaxProblem(f"{word!r} has no property name before the '='.", object_)
    head, colon, tail = value.rpartition(":")
    format_ = FORMATS.get(tail.casefold()) if colon else None
    if format_ is not None:
        value = head
    return Assignment(name=name, text=without_quotes(value), parts=split_list(value), format=format_)


def split_list(text: str) -> tuple[str, ...]:
    """Split at commas that are not inside double quotes, and take the quotes off each part; empty text: no parts."""
    parts = []
    current = ""
    quoted = False
    for char in text:
        if char == '"':
            quoted = not quoted
        if char == "," and not quoted:
            parts.append(current)
            current = ""
        else:
            current += char
    parts.append(current)
    return tuple(without_quotes(part.strip()) for part in parts) if text else ()


def _spec_of(spec: ObjectSpec, option: Option) -> OptionSpec:
    found = spec.option(option.name)
    assert found is not None, f"{option.name} is no option of {spec.name}"
    return found


def _check(spec: ObjectSpec, invocation: Invocation) -> None:
    """What goes together: one action, a name where one is needed, no option twice."""
    seen: set[str] = set()
    for option in invocation.options:
        if option.name in seen:
            raise SyntaxProblem(f"/{option.name} was given twice.", spec.name)
        seen.add(option.name)
    creating = invocation.has("create")
    doing = [option for option in invocation.options if not _spec_of(spec, option).modifier]
    if creating:
        doing = [option for option in doing if option.name not in ("properties", "privproperties", "quorumresource")]
    if len(doing) > 1:
        listed = ", ".join(f"/{option.name}" for option in doing)
        raise SyntaxProblem(f"One command does one thing, but {listed} were given.", spec.name)
    action = invocation.action
    action_spec = spec.option(action.name)
    if action_spec is not None and action_spec.needs_name and invocation.name is None:
        raise SyntaxProblem(f"/{action.name} needs the name of a {spec.name}: cluster {spec.name} NAME ...", spec.name)
    if invocation.has("usedefault") and not any(option.names for option in invocation.options):
        raise SyntaxProblem("/usedefault needs the names of the properties: /prop:NAME1,NAME2 /usedefault.", spec.name)
    for option in invocation.options:
        if option.names and not invocation.has("usedefault"):
            raise SyntaxProblem(
                f"{option.names[0]!r} has no value; write NAME=VALUE to set it, or add /usedefault to reset it.",
                spec.name,
            )
        if option.names and option.assignments:
            raise SyntaxProblem("Either set properties or reset them (/usedefault), not both at once.", spec.name)
        named = not spec.words_max or invocation.name is not None
        if (option.assignments or option.names) and not named:
            raise SyntaxProblem(f"Setting properties needs the name of one {spec.name}.", spec.name)


def _check_effects(spec: ObjectSpec, invocation: Invocation) -> tuple[str, ...]:
    """Refuse a command of which a part would be ignored. Returns warnings about the parts that are harmless."""
    given = {each.name: bool(each.argument or each.assignments or each.names) for each in invocation.options}
    errors, warnings = map(list, modifiers.check(spec, given))
    action = invocation.action.name
    for option in invocation.options:
        declared = _spec_of(spec, option)
        if option.argument == "" and not declared.may_be_empty:
            empty = f"/{option.name}: has an empty value, perhaps from an unset variable."
            if declared.harmless:
                warnings.append(f"{empty} It was read as /{option.name}.")
            else:
                errors.append(f"{empty} Nothing was done; give a value, or leave the colon out.")
        if option.name != action and not declared.modifier and (spec.name, option.name) not in _WITH_CREATE:
            errors.append(f"/create of a {spec.name} does not take /{option.name}; use a second command for it.")
        values: dict[str, Assignment] = {}
        for each in option.assignments:
            if values.setdefault(each.name.casefold(), each).text != each.text:
                errors.append(f"{each.name} was given twice with different values; give it once.")
    if invocation.words and action == "templates":
        warnings.append(f"/templates lists all templates; {invocation.name!r} was ignored.")
    if invocation.words and invocation.has("nodes"):
        errors.append("/nodes validates machines that are not nodes yet, and takes no names of groups.")
    if errors:
        raise SyntaxProblem(errors[0], spec.name)
    return tuple(warnings)


_WITH_CREATE: Final = {
    ("cluster", "quorumresource"),
    *itertools.product(("group", "resource", "fence"), ("properties", "privproperties")),
}
"""The actions that /create of an object takes along."""


def usage(object_: str | None, only: Sequence[str] = ()) -> str:
    """The help of one object, or of the whole program for None; ``only``: of these options and what goes with them."""
    if object_ is None:
        lines = [
            "The syntax of this command is:",
            "",
            "CLUSTER [[/CLUSTER:]cluster-name] object [object-name] /option[:argument] ...",
            "",
            "  cluster-name   . or nothing: the cluster of this machine; HOST:PORT or a name: by certificate",
            "",
            "Objects:",
        ]
        lines += [f"  {', '.join((spec.name, *spec.aliases)):<34} {spec.help}" for spec in OBJECTS.values()]
        lines += [
            "",
            "Options may be written /option, -option or --option; everywhere: --output json|yaml, --socket PATH.",
            "'cluster OBJECT /?' shows the options of an object, 'cluster OBJECT /OPTION /?' one of them.",
        ]
        return "\n".join(lines)
    spec = OBJECTS[object_]
    word = "" if spec.name == "cluster" else f" {spec.name.upper()}"
    positional = f" {spec.words}" if spec.words else ""
    lines = [
        "The syntax of this command is:",
        "",
        f"CLUSTER [[/CLUSTER:]cluster-name]{word}{positional} /option[:argument] ...",
        "",
        spec.help,
        "",
        "Options:",
    ]
    actions = [each for each in spec.options if each.name in only]
    for option in spec.options:
        goes_with = any(modifiers.belongs_to(option, action) for action in actions)
        if option.name not in only and (option.idle or (only and not goes_with)):
            continue
        short = f" (/{', /'.join(option.aliases)})" if option.aliases else ""
        lines.append(f"  /{option.name}{option.shown}{short}")
        lines.append(f"        {option.help}")
    return "\n".join(lines)
