"""Templates: whole services by one command, ``cluster group SQL /create /template:postgresql address=... disk=...``.

A template is a file beside this one, or in ``/etc/clussvc/templates`` of the machine on which the command is typed; the
latter take the place of shipped ones of the same name. ``application.toml`` says how one is written. It says which
values it takes, and which resources with which properties they make. Nothing here knows the cluster: out come the
changes to ask for, which are made all at once or not at all.
"""

from __future__ import annotations

import ipaddress
import re
import secrets
import tomllib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, fields
from pathlib import Path
from typing import Any, Final, TypeVar

from cluster_cli.session import Failed
from cluster_cli.syntax import split_list

SHIPPED: Final = Path(__file__).parent
SCRIPTS: Final = SHIPPED.parents[1] / "resource_scripts"
ADDED: Final = Path("/etc/clussvc/templates")


@dataclass(frozen=True, slots=True, kw_only=True)
class Value:
    """Something that the administrator says."""

    help: str
    default: str | None = None
    """What counts when it is not said; None: it must be said."""
    kind: str = "text"
    """``text``; ``address``: an address with the length of its prefix; ``secret``: made up if it is not said."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Part:
    """One resource."""

    name: str
    type: str
    private: Mapping[str, str | int]
    needs: tuple[str, ...] = ()
    """Names of resources on which it depends; of these only those that are made."""
    when: str = ""
    """It is made only if this value is not empty."""
    common: Mapping[str, str | int] = field(default_factory=dict)
    """Its common properties, such as RestartThreshold."""
    group: str = "{group}"


@dataclass(frozen=True, slots=True, kw_only=True)
class MoreGroup:
    """A group beside the one that the administrator names, or the properties of that one."""

    name: str
    common: Mapping[str, str | int]
    """Its common properties, such as GroupType."""
    online: bool = False
    """It comes online at once, since it serves nobody by itself."""
    when: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Template:
    """What stands in one file."""

    name: str
    description: str
    values: Mapping[str, Value]
    resources: tuple[Part, ...]
    groups: tuple[MoreGroup, ...] = ()

    def resources_for(self, group: str, said: Mapping[str, str]) -> list[tuple[Any, ...]]:
        """The changes that fill the new group of that name, and make those that it needs beside it.

        Raises Failed with all that is wrong with the values.
        """
        known = self._complete(group, said)
        groups: list[tuple[Any, ...]] = []
        wanted: list[tuple[Any, ...]] = []
        for more in (each for each in self.groups if not each.when or known[each.when]):
            common = [_assigned(each, _filled(str(text), known)) for each, text in more.common.items()]
            name = _filled(more.name, known)
            groups += [("Group", "create", name, None)] if name != group else []
            groups.append(("Group", "set_properties", name, common, []))
            wanted += [("Group", "online", name, None)] if more.online else []
        parts = [part for part in self.resources if not part.when or known[part.when]]
        names = {_filled(part.name, known) for part in parts}
        made: list[tuple[Any, ...]] = []
        links: list[tuple[Any, ...]] = []
        for part in parts:
            name = _filled(part.name, known)
            private = [_assigned(each, _filled(str(text), known)) for each, text in part.private.items()]
            common = [_assigned(each, _filled(str(text), known)) for each, text in part.common.items()]
            home = _filled(part.group, known)
            made.append(("Resource", "create", name, part.type, home, False, common, private))
            needs = (_filled(each, known) for each in part.needs)
            links += [("Resource", "add_dependency", name, each) for each in needs if each in names]
        return groups + made + links + wanted

    def _complete(self, group: str, said: Mapping[str, str]) -> dict[str, str]:
        """All values, and what follows from them."""
        problems = [f"it knows no value {name!r}" for name in said if name not in self.values]
        known = {"group": group, "scripts": str(SCRIPTS)}
        for name, value in self.values.items():
            text = said.get(name, "") or value.default
            if value.kind == "secret" and not text:
                text = secrets.token_urlsafe(24)
            if text is None:
                problems.append(f"{name}=... is missing ({value.help})")
                continue
            known[name] = text = _filled(text, known)
            if value.kind == "address":
                try:
                    known |= _of_address(name, text)
                except ValueError as error:
                    problems.append(f"{name}={text}: {error}")
        if problems:
            takes = ", ".join(self.values)
            raise Failed(87, f"Template {self.name}: {'; '.join(problems)}. Its values are: {takes}.", "bad-argument")
        return known


T = TypeVar("T", Value, Part, MoreGroup)


def find(name: str) -> Template:
    """The template of that name. Raises Failed."""
    paths = _paths()
    if name.casefold() not in paths:
        listed = ", ".join(paths)
        raise Failed(
            87, f"There is no template {name!r}; there are: {listed}, and what you add to {ADDED}.", "no-template"
        )
    return _read(paths[name.casefold()])


def every() -> Iterator[Template]:
    """All templates in the order of their names."""
    return (_read(path) for _, path in sorted(_paths().items()))


def _paths() -> dict[str, Path]:
    return {path.stem.casefold(): path for folder in (SHIPPED, ADDED) for path in sorted(folder.glob("*.toml"))}


def _read(path: Path) -> Template:
    """What the file says. Raises Failed that names the file."""
    try:
        content = _content(path)
        template = Template(
            name=path.stem.casefold(),
            description=str(content["description"]),
            values={name: _made(Value, said) for name, said in content.get("values", {}).items()},
            resources=tuple(_made(Part, said) for said in content["resources"]),
            groups=tuple(_made(MoreGroup, said) for said in content.get("groups", ())),
        )
        _check(template)
    except KeyError as error:
        raise Failed(1, f"The template {path} says nothing of {error}.", "bad-template") from error
    except (OSError, ValueError, TypeError, AttributeError) as error:
        raise Failed(1, f"The template {path} cannot be used: {error}.", "bad-template") from error
    return template


def _content(path: Path) -> dict[str, Any]:
    """With the values and resources of the template on which it builds, if it names one."""
    content = tomllib.loads(path.read_text(encoding="utf-8-sig"))
    if name := content.get("upon"):
        base = tomllib.loads(_paths()[name].read_text(encoding="utf-8-sig")) if name in _paths() else None
        if base is None or "upon" in base:
            raise ValueError(f"'upon' must name a template that builds on no other, and is {name!r}")
        content["values"] = {**base.get("values", {}), **content.get("values", {})}
        content["resources"] = [*base["resources"], *content["resources"]]
    return content


def _made(of: type[T], said: Mapping[str, Any]) -> T:
    names = [each.name for each in fields(of)]
    if unknown := said.keys() - names:
        raise ValueError(f"{sorted(unknown)[0]!r} is none of: {', '.join(names)}")
    return of(**said)


def _check(template: Template) -> None:
    """Every value that is used is known."""
    known = {"group", "scripts", *template.values}
    for name, value in template.values.items():
        if value.kind == "address":
            known |= _of_address(name, "192.0.2.1/24").keys()
    for more in template.groups:
        if more.when and more.when not in known:
            raise ValueError(f"{more.name!r} uses {more.when!r}, which is none of its values")
    for part in template.resources:
        texts = (part.name, part.group, *part.needs, *map(str, part.private.values()), f"{{{part.when or 'group'}}}")
        for found in _PLACE.findall(" ".join(texts)):
            if found not in known:
                raise ValueError(f"{part.name!r} uses {found!r}, which is none of its values")


_PLACE: Final = re.compile(r"\{([\w.]+)\}")


def _filled(text: str, known: Mapping[str, str]) -> str:
    return _PLACE.sub(lambda found: known.get(found[1], found[0]), text)


def _of_address(name: str, text: str) -> dict[str, str]:
    """The host, the length of the prefix, and which of the two kinds it is; all empty for no address."""
    if not text:
        return {f"{name}.{part}": "" for part in ("host", "prefix", "ipv4", "ipv6")} | {f"{name}.given": "0"}
    interface = ipaddress.ip_interface(text)
    if "/" not in text:
        raise ValueError("add the length of its prefix, such as 192.0.2.50/24")
    host, prefix = str(interface.ip), str(interface.network.prefixlen)
    ipv4, ipv6 = (host, "") if interface.version == 4 else ("", host)
    return {
        f"{name}.host": host,
        f"{name}.prefix": prefix,
        f"{name}.ipv4": ipv4,
        f"{name}.ipv6": ipv6,
        f"{name}.given": "1",
    }


def _assigned(name: str, text: str) -> dict[str, Any]:
    """A private property as the service takes it."""
    return {"name": name, "text": text, "parts": list(split_list(text)), "format": None}
