"""Templates, which create a whole service with one command.

An example is ``cluster group SQL /create /template:postgresql address=... disk=...``.

A template is a TOML file in this directory, in ``templates/`` of a package, or in ``/etc/clussvc/templates`` on the
machine where the command runs; the last override others with the same name. It declares the values that it takes and
the resources to create from them. docs/plugins/templates.md has the format. This module does not contact the
cluster; its result is a list of changes, which are made atomically.
"""

from __future__ import annotations

import contextlib
import ipaddress
import itertools
import re
import secrets
import tomllib
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, fields, replace
from pathlib import Path
from typing import Any, Final

from clussvc import api
from clussvc.admin.packages.discovery import Packages, directory_of
from clussvc.api.requests import Change
from clussvc.api.support.arguments import Assigned
from clussvc.model.errors import error_text
from clussvc.model.resources.dependency_expression import format_expression
from clussvc.model.resources.resource_type import RESET_CONNECTIONS
from clussvc.model.resources.traits import ADDRESS_KIND, DISK_KIND
from clussvc.model.user_input.programs import VARIABLE_LISTS
from clussvc.model.user_input.text import NotUtf8, read_text
from clussvc.model.win32 import Win32
from clussvc.plugin import API_VERSION
from clussvc.plugin.commands.current import SESSION
from clussvc.plugin.commands.kinds import PORT
from clussvc.plugin.commands.lists import split_list
from clussvc.plugin.commands.secret_values import from_environment_file
from clussvc.plugin.commands.session import CommandFailed

_RELEASE: Final = Path(__file__).parents[3]
SCRIPTS: Final = (
    # Configurations store this path. Every release has a directory of its own, so an installation provides a link.
    Path("/usr/share/clussvc/scripts")
    if _RELEASE.is_relative_to("/usr/lib/clussvc") or _RELEASE.is_relative_to("/opt/clussvc")
    else _RELEASE / "resource_scripts"
)
ADDED: Final = Path("/etc/clussvc/templates")
FIRST: Final = ("systemd-unit", "application", "farm", "postgresql-ha")
"""The templates that the console offers first."""
FIRST_TYPE: Final = "Generic Service"
"""The type that the console proposes for a new resource."""
_MIRROR_VALUES: Final = {
    "mirror": {"default": "", "help": "in place of disk: a blank local disk of two nodes to mirror, such as /dev/sdb"},
    "mirror_network": {"default": "", "help": "with mirror: the network of the replication link, such as 10.0.1.0/24"},
}
_VOLUME_VALUES: Final = {
    "volume": {"default": "", "help": "in place of disk: the size of a mirrored volume, such as 10GB or /srv/app:10GB"},
    "volume_group": {"default": "", "help": "with volume: the LVM volume group that holds it, in place of a file"},
}
"""The values that every template with a disk takes as well."""
VOLUME_DISK: Final = "/dev/volume"
"""The value of ``disk`` that stands for a volume, until its resource is replaced."""
FENCING_VALUE: Final = "fencing_required"
_FENCING_HELP: Final = "no: accept a disk that no reservation, lock or fence device protects"


@dataclass(frozen=True, slots=True, kw_only=True)
class TemplateValue:
    """A parameter of a template."""

    help: str
    default: str | None = None
    """The default; None if the value is required."""
    kind: str = "text"
    """``text``; ``address``: addresses with prefix lengths; ``secret``: generated if it is not given; ``port``: a
    port number; ``nodes``: names of nodes, by default all.
    """
    label: str = ""
    """Its caption in the console, if its name is not clear enough."""
    choices: Sequence[str] = ()
    """The only texts that it may have. If there are none, it may have any."""
    single: bool = False
    """The value must not have several addresses."""
    host_prefix: bool = False
    """The value must be one address with the prefix length 32 or 128, which may be left out."""
    required_with: str = ""
    """Another value, as NAME or NAME=TEXT. This one must be given if and only if that one is, with that text."""
    former_default: str = ""
    """The directory that was the default earlier. It is kept for a group that is created again on its data."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TemplateResource:
    """A resource that a template creates."""

    name: str
    type: str
    private: Mapping[str, str | int]
    needs: tuple[str, ...] = ()
    """The names of its dependencies. Those that are not created are skipped."""
    when: str = ""
    """The name of a template value. If it is set, the resource is created only if that value is not empty."""
    common: Mapping[str, str | int] = field(default_factory=dict)
    """Its common properties, such as RestartThreshold."""
    group: str = "{group}"
    optional: Mapping[str, str] = field(default_factory=dict)
    """Private properties that are set only if their value is not empty."""
    owners: str = ""
    """The name of a value of the kind ``nodes``, which has its possible owners."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TemplateGroup:
    """An additional group, or properties of the group that the administrator names."""

    name: str
    common: Mapping[str, str | int]
    """Its common properties, such as GroupType."""
    online: bool = False
    """The group is brought online at once, because it serves no clients by itself."""
    when: str = ""
    shared: bool = False
    """All groups of this template use this one, so it must exist already unless the value of ``when`` is given."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _Planned:
    """A resource to be created, with the values for its placeholders."""

    name: str
    part: TemplateResource
    known: Mapping[str, str]
    one_of: str = ""
    """The template value with several addresses, if the resource stands for one of them."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Template:
    """A parsed template file."""

    name: str
    description: str
    values: Mapping[str, TemplateValue]
    resources: tuple[TemplateResource, ...]
    groups: tuple[TemplateGroup, ...] = ()
    replaced_by: str = ""
    """The template to use instead. This one is kept for existing scripts."""
    reset_connections: bool = False
    """Its addresses get ResetConnections=1."""

    @property
    def variable_lists(self) -> dict[str, str]:
        """The values that are lists of variables, each with the property that it becomes."""
        optional = ((name, pattern) for part in self.resources for name, pattern in part.optional.items())
        lists = {pattern: name for name, pattern in optional if name.casefold() in VARIABLE_LISTS}
        return {value: lists[f"{{{value}}}"] for value in self.values if f"{{{value}}}" in lists}

    @property
    def takes_nodes(self) -> bool:
        """Whether ``resources_for`` needs the names of the cluster's nodes."""
        return any(value.kind == "nodes" for value in self.values.values())

    def resources_for(
        self, group: str, given: Mapping[str, str], *, lists: Sequence[Assigned] = (), nodes: Sequence[str] = ()
    ) -> list[Change]:
        """Return the changes that fill the new group and create any additional groups.

        ``lists`` has those of the ``given`` values that came as separate items. Raises CommandFailed with all problems.
        """
        known = self._complete(group, self._with_mirror_as_disk(given), nodes)
        groups: list[Change] = []
        wanted: list[Change] = []
        for more in (each for each in self.groups if not each.when or known[each.when]):
            common = [_assigned(each, _substituted(str(text), known)) for each, text in more.common.items()]
            name = _substituted(more.name, known)
            groups += [api.group.create(name, None)] if name != group else []
            groups.append(api.group.set_properties(name, common, []))
            wanted += [api.group.online(name, None)] if more.online else []
        parts = [one for part in self.resources for one in self._expanded(part, known)]
        created: list[Change] = []
        for one in parts:
            resets = self.reset_connections and one.part.type in (ADDRESS_KIND, "IPv6 Address")
            texts = {**one.part.private, RESET_CONNECTIONS: 1} if resets else one.part.private
            private = [_assigned(each, _substituted(str(text), one.known)) for each, text in texts.items()]
            private += _optional_properties(one, lists)
            common = [_assigned(each, _substituted(str(text), one.known)) for each, text in one.part.common.items()]
            if known.get(FENCING_VALUE) and _names_shared_disk(one.part.private):
                common.append(_assigned("FencingRequired", known[FENCING_VALUE]))
            group_name = _substituted(one.part.group, known)
            created.append(api.resource.create(one.name, one.part.type, group_name, False, common, private))
            if one.part.owners:
                created += _only_on(one.name, split_list(known[one.part.owners]), nodes)
        return groups + created + self._dependencies(parts, known) + wanted

    def check_shared_groups(self, group: str, given: Mapping[str, str], existing: Collection[str]) -> None:
        """Raise CommandFailed if the values would create a shared group twice, or use one that does not exist."""
        known = self._complete(group, self._with_mirror_as_disk(given))
        for shared in (each for each in self.groups if each.shared and each.when):
            name, creates = _substituted(shared.name, known), bool(known[shared.when])
            if creates != (name.casefold() in map(str.casefold, existing)):
                continue
            tied = (key for key, each in self.values.items() if each.required_with == shared.when)
            values = " and ".join(f"{each}=" for each in (shared.when, *tied))
            problem = f"the group {name!r} does not exist yet. To create it too, give {values}"
            if creates:
                problem = f"the group {name!r} exists already. To use it, leave out {values}"
            raise CommandFailed(Win32.INVALID_PARAMETER, f"Template {self.name}: {problem}.", "bad-argument")

    def _expanded(self, part: TemplateResource, known: Mapping[str, str]) -> Iterator[_Planned]:
        """Yield the resources to create from one entry: none, one, or a numbered one for each of several addresses."""
        name, (value, _, family) = _substituted(part.name, known), part.when.rpartition(".")
        is_address = family in ("ipv4", "ipv6") and value in self.values and self.values[value].kind == "address"
        addresses = _addresses_in(known[value]) if is_address else []
        if addresses[1:]:
            for number, text in enumerate(addresses, 1):
                if (own := {**known, **_address_values(value, text)})[part.when]:
                    yield _Planned(name=f"{name} {number}", part=part, known=own, one_of=value)
        elif not part.when or known[part.when]:
            yield _Planned(name=name, part=part, known=known)

    def _dependencies(self, parts: list[_Planned], known: Mapping[str, str]) -> list[Change]:
        """Return the changes that link the resources. Of several addresses, a dependent needs any one."""
        links: list[Change] = []
        unused = {each.name: each.one_of for each in parts if each.one_of}
        for one in parts:
            needs = (_substituted(each, known) for each in one.part.needs)
            below = [each for need in needs for each in parts if _substituted(each.part.name, known) == need]
            links += [api.resource.add_dependency(one.name, each.name) for each in below]
            choices = [[each.name for each in below if each.one_of == value] for value in self.values]
            choices = [names for names in choices if names[1:]]
            if choices:
                expression = format_expression(itertools.product(*choices))
                links.append(api.resource.set_alternatives(one.name, expression))
                unused = {name: value for name, value in unused.items() if all(name not in each for each in choices)}
        for value in unused.values():
            remedy = "Add name=, or give" if value == "address" and "name" in self.values else "Give"
            problem = f"{value}= has several addresses, but no resource of the group depends on them"
            raise CommandFailed(
                Win32.INVALID_PARAMETER, f"Template {self.name}: {problem}. {remedy} only one.", "bad-argument"
            )
        return links

    def _with_mirror_as_disk(self, given: Mapping[str, str]) -> Mapping[str, str]:
        """Let ``mirror`` or ``volume`` stand for ``disk``. ``in_place_of_disk`` then replaces the resource."""
        if self.takes_volume:
            given = self._with_volume_as_disk(given)
        if "mirror_network" not in self.values:
            return given
        if given.get("mirror") and given.get("disk"):
            raise CommandFailed(
                Win32.INVALID_PARAMETER, f"Template {self.name}: give either disk or mirror, not both.", "bad-argument"
            )
        if given.get("mirror_network") and not given.get("mirror"):
            raise CommandFailed(
                Win32.INVALID_PARAMETER, f"Template {self.name}: mirror_network needs mirror=DEVICE.", "bad-argument"
            )
        return {**given, "disk": given["mirror"]} if given.get("mirror") else given

    @property
    def takes_volume(self) -> bool:
        """Whether ``volume`` stands for the disk. A template may have a value of its own with that name."""
        return "volume" in self.values and self.values["volume"].help == _VOLUME_VALUES["volume"]["help"]

    def _with_volume_as_disk(self, given: Mapping[str, str]) -> Mapping[str, str]:
        volume = given.get("volume", "")
        path = volume.rpartition(":")[0]
        problem = ""
        if volume and (given.get("disk") or given.get("mirror")):
            problem = "give only one of disk, mirror and volume"
        elif path and given.get("mount", path) != path:
            problem = "give the path either in volume or in mount"
        elif not volume and given.get("volume_group"):
            problem = "volume_group needs volume=SIZE"
        if problem:
            raise CommandFailed(Win32.INVALID_PARAMETER, f"Template {self.name}: {problem}.", "bad-argument")
        mount = {"mount": path} if path and "mount" in self.values else {}
        return {**given, **mount, "disk": VOLUME_DISK} if volume else given

    def _complete(self, group: str, given: Mapping[str, str], nodes: Sequence[str] = ()) -> dict[str, str]:
        """Return all values, with defaults and derived values filled in."""
        problems = [f"unknown value {name!r}" for name in given if name not in self.values]
        known = {"group": group, "scripts": str(SCRIPTS)}
        for name, value in self.values.items():
            typed = given.get(name, "")
            text = (typed.strip() if value.kind == "address" else typed) or value.default
            if value.kind == "secret" and not text:
                text = secrets.token_urlsafe(24)
            if text is None:
                problems.append(f"{name}=... is missing ({value.help})")
                continue
            known[name] = text = _substituted(text, known)
            if value.required_with and bool(typed) != _is_given(value.required_with, given):
                other = value.required_with if "=" in value.required_with else f"{value.required_with}="
                problems.append(f"give {name}= and {other} together, or neither")
            try:
                known |= _checked_values(name, value, text, nodes)
            except ValueError as error:
                problems.append(f"{name}={text}: {error}")
        if problems:
            names_are_right = given.keys() <= self.values.keys() <= known.keys()
            takes = "" if names_are_right else f" Its values are: {', '.join(self.values)}."
            raise CommandFailed(
                Win32.INVALID_PARAMETER, f"Template {self.name}: {'; '.join(problems)}.{takes}", "bad-argument"
            )
        return known


class Templates:
    """The templates of some packages, and those that an administrator has added."""

    def __init__(self, packages: Packages) -> None:
        self._packages = packages

    def find(self, name: str) -> Template:
        """Return the template with that name. Raises CommandFailed."""
        paths = self._paths()
        if name.casefold() not in paths:
            listed = ", ".join(paths) + "".join(f". {fault}" for fault in self._package_faults())
            raise CommandFailed(
                Win32.INVALID_PARAMETER,
                f"There is no template {name!r}; the templates are: {listed}. You can add your own in {ADDED}.",
                "no-template",
            )
        return _read(paths[name.casefold()], paths)

    def all(self, skipped: Callable[[str], None] = lambda _: None) -> Iterator[Template]:
        """Yield all templates, sorted by name. ``skipped`` gets the error of each broken template of a package."""
        for fault in self._package_faults():
            skipped(f"{fault}.")
        paths = self._paths()
        for _, path in sorted(paths.items()):
            try:
                yield _read(path, paths)
            except CommandFailed as failed:
                if path.parent in (self._packages.templates, ADDED):
                    raise
                skipped(failed.message)

    def current(self, skipped: Callable[[str], None] = lambda _: None) -> list[Template]:
        """Return the templates to offer: all except those that another has replaced."""
        return [template for template in self.all(skipped) if not template.replaced_by]

    def check_directory(self, directory: Path) -> None:
        """Raise CommandFailed if one of a package's templates is broken, or has the name of another package's."""
        paths = self._paths()
        for path in sorted(directory.glob("*.toml")):
            used = paths[path.stem.casefold()]
            if used.parent not in (directory, ADDED):
                raise CommandFailed(Win32.INVALID_FUNCTION, f"The template {path} is hidden by {used}.", "bad-template")
            _read(path, paths)

    def directories(self) -> list[Path]:
        """Return the directories of the packages. Those of this release come last, so that no other replaces them."""
        usable = (manifest for manifest in reversed(self._packages.manifests()) if not manifest.problem)
        directories = [directory_of(manifest) / "templates" for manifest in usable]
        return [*directories, self._packages.templates] if self._packages.templates else directories

    def _package_faults(self) -> list[str]:
        broken = (manifest for manifest in self._packages.manifests() if manifest.problem)
        return [f"The templates of the plug-in {one.word!r} are left out: it {one.problem}" for one in broken]

    def _paths(self) -> dict[str, Path]:
        shipped = (path for directory in self.directories() for path in directory.glob("*.toml"))
        paths = (*sorted(shipped, key=lambda path: path.name.casefold()), *sorted(ADDED.glob("*.toml")))
        return {path.stem.casefold(): path for path in paths}


def find_template(name: str) -> Template:
    """Return the template with that name. Raises CommandFailed. Only a command finds those that come with clussvc."""
    session = SESSION.get()
    return Templates(session.packages if session else Packages((), api_version=API_VERSION)).find(name)


def _read(path: Path, paths: Mapping[str, Path]) -> Template:
    """Parse a template file. Raises CommandFailed with the file name."""
    try:
        content = _content(path, paths)
        template = Template(
            name=path.stem.casefold(),
            description=str(content["description"]),
            values={name: _from_table(TemplateValue, given) for name, given in content.get("values", {}).items()},
            resources=tuple(_from_table(TemplateResource, given) for given in content["resources"]),
            groups=tuple(_from_table(TemplateGroup, given) for given in content.get("groups", ())),
            replaced_by=str(content.get("replaced_by", "")),
            reset_connections=content.get("reset_connections") is True,
        )
        _check(template)
    except KeyError as error:
        raise CommandFailed(
            Win32.INVALID_FUNCTION, f"The template {path} is missing the key {error}.", "bad-template"
        ) from error
    except NotUtf8 as error:
        raise CommandFailed(Win32.INVALID_FUNCTION, f"{error}.", "bad-template") from error
    except (OSError, ValueError, TypeError, AttributeError) as error:
        raise CommandFailed(
            Win32.INVALID_FUNCTION, f"The template {path} cannot be used: {error_text(error)}.", "bad-template"
        ) from error
    return template


def _content(path: Path, paths: Mapping[str, Path]) -> dict[str, Any]:
    """Load a template file, merged with the values and resources of its base template (``upon``) if it has one."""
    content = tomllib.loads(read_text(path.read_bytes(), path))
    if upon := content.get("upon"):
        name = str(upon)
        base_path = paths.get(name)
        base = tomllib.loads(read_text(base_path.read_bytes(), base_path)) if base_path else None
        if base is None or "upon" in base:
            raise ValueError(f"'upon' must name a template that has no base itself, not {name!r}")
        content["values"] = {**base.get("values", {}), **content.get("values", {})}
        content["resources"] = [*base["resources"], *content["resources"]]
    disks = [each.get("private", {}).get("Disk") for each in content["resources"] if each.get("type") == DISK_KIND]
    for added in (_MIRROR_VALUES, _VOLUME_VALUES):
        if "{disk}" in disks and not added.keys() & content.get("values", {}).keys():
            content["values"] = {**content.get("values", {}), **added}
    if any(_names_shared_disk(each.get("private", {})) for each in content["resources"]):
        content.setdefault("values", {}).setdefault(FENCING_VALUE, {"default": "", "help": _FENCING_HELP})
    return content


def _is_given(condition: str, given: Mapping[str, str]) -> bool:
    """Return whether a value is given. ``condition`` is NAME, or NAME=TEXT for only that text."""
    name, _, wanted = condition.partition("=")
    text = given.get(name, "").strip()
    return text.casefold() == wanted.casefold() if wanted else bool(text)


def _names_shared_disk(private: Mapping[str, object]) -> bool:
    return any(name.casefold() in ("disk", "disks") for name in private)


def _from_table[T: (TemplateValue, TemplateResource, TemplateGroup)](of: type[T], given: Mapping[str, Any]) -> T:
    names = [each.name for each in fields(of)]
    if unknown := given.keys() - names:
        raise ValueError(f"unknown key {sorted(unknown)[0]!r}; the keys are: {', '.join(names)}")
    return of(**given)


def _check(template: Template) -> None:
    """Check that every placeholder refers to a declared value."""
    known = {"group", "scripts", *template.values}
    for name, value in template.values.items():
        if value.kind == "address":
            known |= _address_values(name, "192.0.2.1/24").keys()
        if value.kind == "nodes":
            known |= _node_values(name, "", ()).keys()
    for more in template.groups:
        if more.when and more.when not in known:
            raise ValueError(f"{more.name!r} uses the undeclared value {more.when!r}")
    for part in template.resources:
        if part.owners and (part.owners not in template.values or template.values[part.owners].kind != "nodes"):
            raise ValueError(f"the owners of {part.name!r} must be a value of the kind 'nodes'")
        texts = (
            part.name,
            part.group,
            *part.needs,
            *map(str, (*part.private.values(), *part.optional.values())),
            f"{{{part.when or 'group'}}}",
        )
        for found in _PLACEHOLDER.findall(" ".join(texts)):
            if "|" not in found and found not in known:
                raise ValueError(f"{part.name!r} uses the undeclared value {found!r}")


_PLACEHOLDER: Final = re.compile(r"\{([\w.]+(?:\|[\w.]+)*)\}")


def _substituted(text: str, known: Mapping[str, str]) -> str:
    """Replace the placeholders. ``{a|b}`` stands for the first of these values that is not empty.

    If one of them is not a value of the template, it stays as it is, as in a command line with ``{ls|wc}``.
    """

    def value_of(found: re.Match[str]) -> str:
        names = found[1].split("|")
        return next(filter(None, map(known.get, names)), "") if known.keys() >= set(names) else found[0]

    return _PLACEHOLDER.sub(value_of, text)


def _checked_values(name: str, value: TemplateValue, text: str, nodes: Sequence[str]) -> dict[str, str]:
    """Return a value in its usual spelling, and the values derived from it. Raises ValueError."""
    if value.kind == "nodes":
        return _node_values(name, text, nodes)
    if value.kind == "address":
        if value.single and "," in text:
            raise ValueError("give only one address")
        text = _host_prefix(text) if value.host_prefix and text else text
        return {name: text, **_address_values(name, text)}
    if value.kind == "port" and text:
        return {name: str(PORT.convert(text.strip()))}
    if value.choices and text:
        spelled = {choice.casefold(): choice for choice in value.choices}
        if text.casefold() not in spelled:
            raise ValueError(f"give one of {', '.join(value.choices)}")
        return {name: spelled[text.casefold()]}
    return {}


def _node_values(name: str, text: str, nodes: Sequence[str]) -> dict[str, str]:
    """Return the named nodes, or else all, also in the form of a farm's HostParameters. Raises ValueError."""
    spelled = {node.casefold(): node for node in nodes}
    named = [node.strip() for node in text.split(",") if node.strip()]
    for node in named if nodes else ():
        if node.casefold() not in spelled:
            raise ValueError(f"there is no node {node!r}; the nodes are: {', '.join(nodes)}")
    chosen = [*dict.fromkeys(spelled.get(node.casefold(), node) for node in named or nodes)]
    priorities = [f"{node} priority={number}" for number, node in enumerate(chosen, 1)]
    return {name: ",".join(chosen), f"{name}.priorities": ",".join(priorities)}


def _only_on(resource: str, owners: Sequence[str], nodes: Sequence[str]) -> list[Change]:
    """Return the changes that limit a new resource to these owners, also when further nodes join."""
    others = [api.resource.remove_owner(resource, node) for node in nodes if node not in owners]
    return [api.resource.set_all_owners(resource, True), *others]


def _host_prefix(text: str) -> str:
    """Return an address with the prefix length 32 or 128. Raises ValueError if it has another."""
    with contextlib.suppress(ValueError):
        if (interface := ipaddress.ip_interface(text)).network.num_addresses == 1:
            return str(interface)
    raise ValueError("this is not one host prefix, such as 192.0.2.50/32 or 2001:db8::50/128")


def _addresses_in(text: str) -> list[str]:
    return [each.strip() for each in text.split(",")] if text else []


def _address_values(name: str, text: str) -> dict[str, str]:
    """Return the values derived from an address: host, prefix length, IPv4 and IPv6. These are empty for no address and
    for several.
    """
    if len(addresses := _addresses_in(text)) != 1:
        hosts = {_address_values(name, each or "/")[f"{name}.host"] for each in addresses}
        if len(hosts) < len(addresses):
            raise ValueError("an address is given twice")
        blank = {f"{name}.{part}": "" for part in ("host", "prefix", "ipv4", "ipv6")}
        return blank | {f"{name}.given": "1" if text else "0", f"{name}.none": "" if text else "1"}
    try:
        interface = ipaddress.ip_interface(text)
    except ValueError:
        raise ValueError("this is not an IP address with a prefix length, such as 192.0.2.50/24") from None
    if "/" not in text:
        raise ValueError("add the prefix length, such as 192.0.2.50/24")
    host, prefix = str(interface.ip), str(interface.network.prefixlen)
    ipv4, ipv6 = (host, "") if interface.version == 4 else ("", host)
    return {
        f"{name}.host": host,
        f"{name}.prefix": prefix,
        f"{name}.ipv4": ipv4,
        f"{name}.ipv6": ipv6,
        f"{name}.given": "1",
        f"{name}.none": "",
    }


def _optional_properties(resource: _Planned, lists: Sequence[Assigned]) -> Iterator[Assigned]:
    by_pattern = {f"{{{given.name.casefold()}}}": given for given in lists}
    for name, pattern in resource.part.optional.items():
        text = _substituted(pattern, resource.known)
        if pattern in by_pattern:
            yield replace(by_pattern[pattern], name=name)
        elif "\n" in text and name.casefold() in VARIABLE_LISTS:
            yield from_environment_file(name, text)
        elif "\n" in text:  # It was read from a file, with one item on each line.
            yield Assigned(name=name, text=text, parts=tuple(text.splitlines()))
        elif text:
            yield _assigned(name, text)


def _assigned(name: str, text: str) -> Assigned:
    return Assigned(name=name, text=text, parts=split_list(text))
