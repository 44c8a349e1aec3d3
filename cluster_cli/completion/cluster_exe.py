"""Completion of the cluster.exe syntax, from the tables of its grammar."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from cluster_cli.cluster_exe.derived import object_of
from cluster_cli.cluster_exe.objects import OBJECT_KEYWORDS, OBJECTS
from cluster_cli.cluster_exe.objects.cluster import CLUSTER
from cluster_cli.cluster_exe.spec import Argument, ObjectSpec, OptionSpec
from cluster_cli.cluster_exe.syntax import is_option
from cluster_cli.commands import is_derived
from cluster_cli.completion.names import FileNames, Names, assignments

_NAMED_AFTER: Final = {"explain": "object", "validate": "group", "stress": "group", "import": "file"}
"""The kind of name that follows an object's word, where it is not that of the object."""
_WITH_VALUE: Final = (Argument.REQUIRED, Argument.FILLED, Argument.OPTIONAL)
_OPTION: Final = re.compile(r"(/|--?)([^:=]*)([:=]?)(.*)", re.DOTALL)


def candidates(before: Sequence[str], prefix: str, names: Names) -> list[str]:
    """Return the words that can follow these. Raises FileNames."""
    at = next((at for at, word in enumerate(before[:2]) if word.casefold() in OBJECT_KEYWORDS), None)
    spec, words = (CLUSTER, before) if at is None else (OBJECT_KEYWORDS[before[at].casefold()], before[at + 1 :])
    if before and is_derived(before[0]):
        at, spec, words = 0, object_of(before[0]), before[1:]
    if at and not is_option(before[0]):
        names.target = before[0]
    given = [(spec.option(found[2]), found) for word in words if is_option(word) and (found := _OPTION.match(word))]
    values = {option.name: found[4] for option, found in given if option}
    name = next((word for word in words[:1] if not is_option(word)), None)
    if spec.name == "import" and not words and not prefix.startswith("-"):
        raise FileNames
    if typed := _OPTION.match(prefix):
        return _options(spec, typed, name, values, names)
    option, found = given[-1] if given else (None, None)
    if (
        option
        and found
        and found[0] == words[-1]
        and found[1] != "/"
        and not found[3]
        and option.argument in _WITH_VALUE
    ):
        return _values(option, names)
    if option and option.argument in (Argument.PROPERTIES, Argument.FILLED):
        return assignments(_properties(spec, option, name, values, names), prefix)
    if at is None and not given:
        return list(OBJECTS) if len(before) < 2 else []
    if not words or (not given and spec.args_max > 2):
        named = names.of(_NAMED_AFTER.get(spec.name, spec.name)) if spec.args_max else []
        return named if spec.args_max else _option_names(spec, "/")
    return _option_names(spec, "/")


def _options(
    spec: ObjectSpec, typed: re.Match[str], name: str | None, values: dict[str, str], names: Names
) -> list[str]:
    """Complete an option, or the argument that is attached to it."""
    sign, keyword, separator, argument = typed.groups()
    option = spec.option(keyword)
    if not separator:
        return [*_option_names(spec, "/" if sign == "/" else "--"), "--output", "--socket"]
    if option is None:
        return []
    head = f"{sign}{keyword}{separator}{argument[: argument.rfind(',') + 1]}"
    if option.argument is Argument.PROPERTIES:
        return [head + each for each in _properties(spec, option, name, values, names)]
    return [head + each for each in _values(option, names)]


def _option_names(spec: ObjectSpec, sign: str) -> list[str]:
    return [
        sign + each.name + ":" * (sign == "/" and _takes_value(each)) for each in spec.options if not each.windows_only
    ]


def _takes_value(option: OptionSpec) -> bool:
    return option.argument in (Argument.REQUIRED, Argument.FILLED)


def _values(option: OptionSpec, names: Names) -> list[str]:
    """Return the values of an option by the first word of its help, such as ``:NODE[,NODE...]`` or ``[:on|off]``."""
    words = re.findall(r"[A-Za-z]+", option.argument_help)
    if option.name == "restore":
        raise FileNames
    kind = "object" if option.name == "object" else "".join(words[:1]).casefold()
    return [*names.of(kind), *filter(str.islower, words if "|" in option.argument_help else ())]


def _properties(
    spec: ObjectSpec, option: OptionSpec, name: str | None, values: dict[str, str], names: Names
) -> list[str]:
    match option.name:
        case "properties":
            return names.common_properties(spec.name)
        case "template":
            return names.template_values(values["template"])
        case "check":
            return names.private_properties("resource", None, name)
    return names.private_properties(spec.name, None if "create" in values else name, values.get("type"))
