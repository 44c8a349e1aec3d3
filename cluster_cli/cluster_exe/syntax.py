"""Parser of the cluster.exe syntax: from command-line words to a typed :class:`Invocation`.

``cluster [[/cluster:]NAME] OBJECT [object-name] /option[:argument] ...``

:mod:`.objects` lists the objects and their options. An option may be written ``/opt``, ``-opt`` or
``--opt``, in any case. Its argument follows a ``:`` or ``=``; in the ``--opt`` form it may also be the next word. This
module only parses and has no side effects, so it is tested entirely with tables. Errors are raised as
:class:`SyntaxProblem` with a message that names the offending word and the remedy.

Command-line parsing (argument parsing) does not use argparse. Objects take the place of subcommands.
"""

from __future__ import annotations

import itertools
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Final

from clussvc.api.support.arguments import Assigned
from clussvc.model.user_input.text import DASHES, normalize_name, without_quotes
from clussvc.plugin.commands.lists import split_list
from cluster_cli.cluster_exe import modifiers
from cluster_cli.cluster_exe.objects import OBJECT_KEYWORDS, OBJECTS
from cluster_cli.cluster_exe.objects.cluster import CLUSTER
from cluster_cli.cluster_exe.spec import Argument, Invocation, ObjectSpec, Option, OptionSpec
from cluster_cli.commands import DERIVED, SUBJECTS, installed_subjects, is_derived

NO_NODE_RENAME = "A node cannot be renamed. Stop the node, evict it, and add it again under the new name."


class SyntaxProblem(Exception):
    """A syntax error in the command line. ``object`` names the object whose help applies."""

    def __init__(self, message: str, object_: str = "cluster") -> None:
        super().__init__(message)
        self.message = message
        self.object = object_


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
"""Value formats with their fixed cluster.exe abbreviations."""

_ALL_OBJECTS: Final = f"the objects are: {', '.join(OBJECTS)}."

ARGS_MAX: Final = 4_096
"""The maximum number of arguments. The operating system's own limit is of the same order."""


def parse(args: Sequence[str]) -> Invocation:
    """Parse a command line without the program name. Raises SyntaxProblem."""
    if len(args) > ARGS_MAX:
        raise SyntaxProblem(f"The command has {len(args)} arguments; the maximum is {ARGS_MAX}.")
    rest = list(args)
    for token in rest:
        if len(token) > 1 and token[0] in DASHES:
            raise SyntaxProblem(f"{token!r} begins with a typographic dash; type '-' or '/'.")
    cluster = _take_cluster(rest)
    spec = None if cluster is None and _begins_with_cluster(rest) else _take_object(rest)
    if spec is None and rest and not is_option(rest[0]):
        if cluster is not None:
            raise SyntaxProblem(f"{rest[0]!r} is not an object; {suggestion(rest[0], OBJECT_KEYWORDS) or _ALL_OBJECTS}")
        cluster = rest.pop(0)
        spec = _take_object(rest)
        if spec is None and rest and not is_option(rest[0]):
            if cluster in SUBJECTS:
                raise SyntaxProblem(f"'cluster {cluster}' is a Linux-style command, and takes no option with a slash.")
            hint = suggestion(cluster, OBJECT_KEYWORDS) or suggestion(rest[0], OBJECT_KEYWORDS) or _ALL_OBJECTS
            raise SyntaxProblem(f"Neither {cluster!r} nor {rest[0]!r} is an object; {hint}")
    if spec is None and list(args) == [cluster]:
        _refuse_option_as_name(args[0])
    spec = spec or CLUSTER
    positional = []
    while rest and not is_option(rest[0]):
        name = without_quotes(rest.pop(0))
        if not normalize_name(name):
            raise SyntaxProblem(f"The name of the {spec.name} is empty; leave it out, or give a name.", spec.name)
        positional.append(name)
    if len(positional) > spec.args_max:
        raise SyntaxProblem(
            f"Unexpected argument {positional[spec.args_max]!r}; quote names that contain spaces.", spec.name
        )
    cluster, options = _read_options(spec, rest, cluster)
    invocation = Invocation(
        spec=spec,
        cluster=cluster if cluster not in ("", ".") else None,
        object=spec.name,
        args=tuple(positional),
        options=tuple(option for option in options if option.name != "help"),
        wants_help=any(option.name == "help" for option in options) or not args,
    )
    if invocation.wants_help:
        return invocation
    _check(spec, invocation)
    if cluster == "":
        raise SyntaxProblem("The name of the cluster is empty; leave it out, or give a name.", spec.name)
    problems = _check_modifiers(spec, invocation)
    _check_effects(spec, invocation, problems)
    return replace(invocation, redundant=problems.redundant)


def _read_options(spec: ObjectSpec, rest: list[str], cluster: str | None) -> tuple[str | None, list[Option]]:
    """Parse the options. Returns the cluster, which may also be named among them, and the other options."""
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


def suggestion(token: str, known: Iterable[str], sign: str = "") -> str:
    """Return "did you mean ...?" for the closest known word, or an empty string."""
    import difflib

    return "".join(
        f"did you mean '{sign}{each}'?" for each in difflib.get_close_matches(token.casefold()[:40], known, 1, 0.75)
    )


def _refuse_option_as_name(token: str) -> None:
    """Refuse ``cluster version`` and the like, which would otherwise connect to a cluster of that name."""
    option = CLUSTER.option(token.casefold())
    if option is not None:
        sign = "/?" if option.name == "help" else f"/{option.name}"
        raise SyntaxProblem(f"{token!r} would be read as a cluster name; write 'cluster {sign}', or /cluster:{token}.")


def _take_cluster(rest: list[str]) -> str | None:
    if rest and is_option(rest[0]):
        keyword, argument = _split_option(rest[0])
        if keyword == "cluster":
            if not argument:
                raise SyntaxProblem("/cluster needs the name of a cluster: /cluster:NAME.")
            rest.pop(0)
            return argument
    if rest and rest[0] == ".":
        rest.pop(0)
        return "."
    return None


def _begins_with_cluster(words: Sequence[str]) -> bool:
    """Return whether the first word names a cluster, even if a derived object (:mod:`.derived`) has that word."""
    if not words[1:] or words[0].casefold() in OBJECT_KEYWORDS:
        return False
    if words[1].casefold() in OBJECT_KEYWORDS:
        return words[0].casefold() not in DERIVED  # The usual remote command does not wait for a search for plug-ins.
    options = (CLUSTER.option(keyword_of(word)) for word in words if is_option(word))
    names = {option.name for option in options if option}
    return is_option(words[1]) and "create" in names and not names.isdisjoint(("ipaddress", "nodes"))


def _take_object(rest: list[str]) -> ObjectSpec | None:
    word = rest[0].casefold() if rest and not is_option(rest[0]) else ""
    spec = OBJECT_KEYWORDS.get(word)
    if spec is None and is_derived(word):
        from cluster_cli.cluster_exe.derived import object_of

        spec = object_of(word)
    if spec is not None:
        rest.pop(0)
    return spec


def object_in(args: Sequence[str]) -> ObjectSpec:
    """Return the object that a line names, after the cluster's name if it has one. The line need not be valid."""
    return _take_object([*args[:1]]) or _take_object([*args[1:2]]) or CLUSTER


def is_option(arg: str) -> bool:
    """Return whether a word is an option. A path has a dot or a second slash before any ``:`` or ``=``."""
    return len(arg) > 1 and arg[0] in "/-" and not _PATH.match(arg)


_PATH: Final = re.compile(r"/[^:=]*[/.]")


def keyword_of(option: str) -> str:
    """Return ``moveto`` for ``/moveto:NODE2`` or ``--moveto``."""
    return _split_option(option)[0]


def _split_option(arg: str) -> tuple[str, str | None]:
    """Split ``/moveto:NODE2`` into ``moveto`` and ``NODE2``. Without a separator the argument is None."""
    match = re.match(r"(?:/|--?)([^:=]*)(?:[:=](.*))?\Z", arg, re.DOTALL)
    assert match is not None
    return match[1].casefold(), match[2]


def _option_hint(spec: ObjectSpec, keyword: str) -> str:
    if keyword == "force" and spec.option("withresources"):
        return "use /delete /withresources to delete its resources too, or /yes to confirm a risky change."
    known = ", ".join(f"/{option.name}" for option in spec.options if not option.windows_only)
    hint = suggestion(keyword, (name for each in spec.options for name in (each.name, *each.aliases)), "/")
    return hint or f"its options are: {known}."


def _read_option(spec: ObjectSpec, rest: Sequence[str]) -> tuple[Option, int]:
    """Parse the option at the start of ``rest``, and return it with the number of words that it used."""
    keyword, argument = _split_option(rest[0])
    if keyword == "cluster" and argument:
        return Option(name="cluster", argument=argument), 1
    found = spec.option(keyword)
    if spec.name == "node" and keyword in ("rename", "ren"):
        raise SyntaxProblem(NO_NODE_RENAME, spec.name)
    if found is None:
        raise SyntaxProblem(f"{spec.name} has no option {rest[0]!r}; {_option_hint(spec, keyword)}", spec.name)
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
            # As in cluster.exe, a space may follow the colon. After a dash, a space may replace the colon.
            open_ended = argument == "" or (argument is None and rest[0].startswith("-"))
            if open_ended and len(rest) > 1 and (not is_option(rest[1]) or _is_path_argument(spec, found, rest[1])):
                argument, taken = rest[1], 2
            while argument and argument.endswith(",") and rest[taken:] and not is_option(rest[taken]):
                argument, taken = argument + rest[taken], taken + 1
            value = None if argument is None else without_quotes(argument).strip()
            if found.argument is not Argument.OPTIONAL and not (argument if found.may_be_empty else value):
                raise SyntaxProblem(f"/{found.name} needs an argument: /{found.name}{found.argument_help}.", spec.name)
            values = _read_values(spec, rest[taken:]) if found.argument is Argument.FILLED else ()
            return Option(name=found.name, argument=value, assignments=values), taken + len(values)


def _read_values(spec: ObjectSpec, rest: Sequence[str]) -> tuple[Assigned, ...]:
    """Parse the ``name=value`` words at the start of ``rest``. The values are not split."""
    found = []
    for token in itertools.takewhile(lambda each: not is_option(each) and "=" in each, rest):
        name, _, value = token.partition("=")
        if not name.strip():
            raise SyntaxProblem(f"{token!r} has no name before the '='.", spec.name)
        text = without_quotes(value)
        found.append(Assigned(name=name.strip().casefold(), text=text, parts=(text,)))
    return tuple(found)


def _is_path_argument(spec: ObjectSpec, found: OptionSpec, token: str) -> bool:
    """Return whether a word such as /srv is the previous option's required argument, since it is not a known option."""
    keyword = _split_option(token)[0]
    return found.argument is Argument.REQUIRED and token[0] == "/" and spec.option(keyword) is None


def _read_properties(
    spec: ObjectSpec, found: OptionSpec, argument: str | None, rest: Sequence[str]
) -> tuple[Option, int]:
    args = [argument] if argument else []
    taken = 1
    while taken < len(rest) and not is_option(rest[taken]):
        args.append(rest[taken])
        taken += 1
    assignments = []
    names: list[str] = []
    for token in _joined(args):
        if "=" in token:
            assignments.append(_assignment(token, spec.name))
        else:
            names.extend(name for name in split_list(token) if name)
    return Option(name=found.name, assignments=tuple(assignments), names=tuple(names)), taken


def _joined(args: Sequence[str]) -> list[str]:
    """Rejoin words that the shell split at spaces around ``=`` and after commas. ``A= B=1`` stays two words."""
    found: list[str] = []
    for before, token, after in zip(["", *args], args, [*args[1:], ""], strict=False):
        last = found[-1] if found else ""
        is_open = (last.endswith(",") or last.find("=") == len(last) - 1) and after[:1] != "="
        if last and (before == "=" or (token[:1] == "=" and "=" not in last) or (is_open and "=" not in token)):
            found[-1] += token
        else:
            found.append(token)
    return found


def _assignment(token: str, object_: str) -> Assigned:
    name, _, value = token.partition("=")
    name = without_quotes(name.strip())
    if not name:
        raise SyntaxProblem(f"{token!r} has no property name before the '='.", object_)
    head, colon, tail = value.rpartition(":")
    format_ = FORMATS.get(tail.casefold()) if colon else None
    if format_ is not None:
        value = head
    return Assigned(name=name, text=without_quotes(value), parts=split_list(value), format=format_)


def _spec_of(spec: ObjectSpec, option: Option) -> OptionSpec:
    found = spec.option(option.name)
    assert found is not None, f"{option.name} is not an option of {spec.name}"
    return found


def _check(spec: ObjectSpec, invocation: Invocation) -> None:
    """Check the combination of options: one action, a name where one is needed, and no option twice."""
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
        raise SyntaxProblem(f"A command takes one action, but {listed} were given.", spec.name)
    action = invocation.action
    if invocation.declared.needs_name and invocation.name is None:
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
        named = not spec.args_max or invocation.name is not None
        if (option.assignments or option.names) and not named:
            raise SyntaxProblem(f"Setting properties needs the name of one {spec.name}.", spec.name)


def _check_modifiers(spec: ObjectSpec, invocation: Invocation) -> modifiers.ModifierProblems:
    name = (invocation.name or "").casefold()
    given = {
        option.name: bool(option.argument or option.assignments or option.names)
        for option in invocation.options
        if not (_spec_of(spec, option).repeats_name and (option.argument or name).casefold() == name)
    }
    return modifiers.check(spec, given, names_one=name not in ("", "*"))


def _check_effects(spec: ObjectSpec, invocation: Invocation, problems: modifiers.ModifierProblems) -> None:
    """Refuse a command of which a part would be ignored."""
    errors = list(problems.errors)
    action = invocation.action.name
    for option in invocation.options:
        declared = _spec_of(spec, option)
        if option.argument == "" and not declared.may_be_empty:
            empty = f"/{option.name}: has an empty value, perhaps from an unset variable."
            errors.append(f"{empty} Nothing was done; give a value, or leave the colon out.")
        if option.name != action and not declared.modifier and (spec.name, option.name) not in _WITH_CREATE:
            errors.append(f"/create of a {spec.name} does not take /{option.name}; use a second command for it.")
        values: dict[str, Assigned] = {}
        for each in option.assignments:
            if values.setdefault(each.name.casefold(), each).text != each.text:
                errors.append(f"{each.name} was given twice with different values; give it once.")
    if invocation.args and action == "templates":
        errors.append(f"/templates lists all templates; leave {invocation.name!r} out.")
    if invocation.args and action == "validate" and invocation.has("nodes"):
        errors.append("/nodes validates machines that are not nodes yet, and takes no names of groups.")
    if errors:
        raise SyntaxProblem(errors[0], spec.name)


_WITH_CREATE: Final = {
    ("cluster", "quorumresource"),
    *itertools.product(("group", "resource", "fence"), ("properties", "privproperties")),
}
"""The actions that may be combined with an object's /create."""


def usage(spec: ObjectSpec | None, only: Sequence[str] = ()) -> str:
    """Return the help of one object, or of the program for None. ``only`` limits it to these options and their
    modifiers.
    """
    if spec is None:
        lines = [
            "The syntax of this command is:",
            "",
            "CLUSTER [[/CLUSTER:]cluster-name] object [object-name] /option[:argument] ...",
            "",
            "  cluster-name   . or omitted: the local cluster; HOST:PORT or a name: remote, with a certificate",
            "",
            "Objects:",
        ]
        lines += [f"  {', '.join((one.name, *one.aliases)):<34} {one.help}" for one in OBJECTS.values()]
        lines += [f"  {word:<34} {SUBJECTS[word].help}" for word in DERIVED]
        lines += [f"  {word:<34} {subject.help}" for word, subject in installed_subjects().items()]
        lines += [
            "",
            "Options may be written /option, -option or --option. With every command: --output json|yaml, --socket "
            "PATH.",
            "'cluster OBJECT /?' shows the options of an object, 'cluster OBJECT /OPTION /?' one of them.",
            "'cluster --help' shows the Linux-style commands, such as 'cluster status' and 'cluster group move'.",
        ]
        return "\n".join(lines)
    token = "" if spec.name == "cluster" else f" {spec.name.upper()}"
    positional = f" {spec.args_usage}" if spec.args_usage else ""
    lines = [
        "The syntax of this command is:",
        "",
        f"CLUSTER [[/CLUSTER:]cluster-name]{token}{positional} /option[:argument] ...",
        "",
        spec.help,
        "",
        "Options:",
    ]
    actions = [each for each in spec.options if each.name in only]
    for option in spec.options:
        goes_with = any(modifiers.belongs_to(option, action) for action in actions)
        if option.name not in only and (option.windows_only or (only and not goes_with)):
            continue
        short = f" (/{', /'.join(option.aliases)})" if option.aliases else ""
        lines.append(f"  /{option.name}{option.argument_help}{short}")
        lines.append(f"        {option.description}")
    return "\n".join(lines)
