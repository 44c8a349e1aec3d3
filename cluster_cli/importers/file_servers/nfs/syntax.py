"""Reader of /etc/exports: each directory with its clients, in the order in which the kernel's server matches them."""

from __future__ import annotations

import ipaddress
import posixpath
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import IntEnum
from typing import Final

from cluster_cli.importers.file_servers.findings import Findings, Untranslatable
from cluster_cli.importers.file_servers.sources import Place, Source

ANONYMOUS_ID: Final = 65_534
FLAVORS: Final = {"sys": "sys", "unix": "sys", "none": "none", "null": "none"} | {
    each: each for each in ("krb5", "krb5i", "krb5p")
}
_RIGHTS: Final = {
    "ro": ("writes", False),
    "rw": ("writes", True),
    "root_squash": ("squashes_root", True),
    "no_root_squash": ("squashes_root", False),
    "all_squash": ("squashes_all", True),
    "no_all_squash": ("squashes_all", False),
}
_DEFAULTS: Final = {
    "insecure": "secure", "async": "sync", "no_wdelay": "wdelay", "nohide": "hide", "crossmnt": "nocrossmnt",
    "subtree_check": "no_subtree_check", "insecure_locks": "secure_locks", "no_auth_nlm": "auth_nlm", "no_acl": "acl",
    "pnfs": "no_pnfs", "nordirplus": "", "security_label": "", "mp": "", "mountpoint": "",
}  # fmt: skip
"""Options without a value, each with the one that restores the default."""
_WITH_VALUE: Final = frozenset(
    ("anonuid", "anongid", "fsid", "mp", "mountpoint", "refer", "replicas", "xprtsec", "reexport")
)
_WORD: Final = re.compile(r'(?:"[^"]*"?|[^ \t\r"])+')


class Kind(IntEnum):
    """The kinds of client, in their order of precedence."""

    HOST = 1
    NETWORK = 2
    WILDCARD = 3
    NETGROUP = 4
    EVERYONE = 5
    GSS = 6


@dataclass(frozen=True, slots=True, kw_only=True)
class Rights:
    """The options that may differ between security flavors."""

    writes: bool = False
    squashes_root: bool = True
    squashes_all: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Options:
    """The options of one client."""

    rights: Rights = Rights()
    flavors: Mapping[str, Rights] = field(default_factory=dict)
    """The flavors of ``sec=``. Without that option, ``rights`` applies to the flavor sys."""
    others: Mapping[str, str] = field(default_factory=dict)
    """The options that differ from their defaults."""

    def by_flavor(self) -> Mapping[str, Rights]:
        """Return the rights for each permitted flavor."""
        return self.flavors or {"sys": self.rights}


@dataclass(frozen=True, slots=True, kw_only=True)
class Client:
    """One ``client(options)`` of an export."""

    name: str
    options: Options
    where: Place
    detached_from: str = ""
    """For options that stand alone after a space, and so apply to every host: the client before them."""

    @property
    def kind(self) -> Kind:
        """The kind of client, which decides its precedence."""
        if self.name == "*":
            return Kind.EVERYONE
        if self.name.startswith(("@", "gss/")):
            return Kind.NETGROUP if self.name[0] == "@" else Kind.GSS
        found = re.search(r"[*?\[/]", self.name)
        return Kind.HOST if found is None else Kind.NETWORK if found[0] == "/" else Kind.WILDCARD


@dataclass(slots=True, kw_only=True)
class Export:
    """An exported directory."""

    path: str
    where: Place
    clients: list[Client] = field(default_factory=list)
    errors: list[Untranslatable] = field(default_factory=list)


def read(sources: Sequence[Source], findings: Findings) -> list[Export]:
    """Read export tables. Lines for the same directory add up."""
    exports: dict[str, Export] = {}
    for source in sources:
        failed: Place | None = None
        for (where, written), *words in _entries(source):
            path = _directory(written)
            export = exports.setdefault(path, Export(path=path, where=where))
            try:
                if failed is not None:
                    raise Untranslatable(where, f"exportfs stops at the error in line {failed.line}; correct that")
                for client in _clients(where, words, findings):
                    _add(export, client, findings)
            except Untranslatable as error:
                export.errors.append(error)
                failed = failed or error.where
    for export in exports.values():
        export.clients.sort(key=lambda client: client.kind)
    return [*exports.values()]


def network(name: str) -> ipaddress.IPv4Network | ipaddress.IPv6Network | None:
    """Return the addresses that a client stands for; None if it is not a valid address or network."""
    try:
        found = ipaddress.ip_network(name, strict=False)
    except ValueError:
        return None
    mask = name.partition("/")[2]
    # Python also accepts a host mask such as 0.0.0.255, which means something else to exportfs.
    return None if "%" in name or ("." in mask and mask != str(found.netmask)) else found


def _entries(source: Source) -> Iterator[list[tuple[Place, str]]]:
    """Yield the words of each entry, without quotes and comments."""
    words: list[tuple[Place, str]] = []
    for where, line in source.lines():
        continues = line.endswith("\\")
        for word in _WORD.findall(line.removesuffix("\\")):
            if word.startswith("#"):
                continues = False
                break
            words.append((where, word.replace('"', "")))
        if words and not continues:
            yield words
            words = []
    if words:
        yield words


def _directory(written: str) -> str:
    data = written.encode()
    data = re.sub(rb"\\([0-3][0-7][0-7])", lambda found: bytes([int(found[1], 8)]), data)
    path = re.sub("/+", "/", data.decode(errors="surrogateescape"))
    return path if ".." in path.split("/") else posixpath.normpath(path)


def _clients(start: Place, words: Sequence[tuple[Place, str]], findings: Findings) -> Iterator[Client]:
    defaults, previous = Options(), ""
    for where, word in words:
        if word.startswith("-"):
            defaults = _with_options(defaults, word[1:], where)
        elif found := re.fullmatch(r"([^()]*)(?:\(([^()]*)\))?", word):
            options = _with_options(defaults, found[2] or "", where)
            if defaults.flavors and "sec=" not in word and options.rights != defaults.rights:
                problem = f"exportfs ignores the rights in {word}, because the default options have sec="
                findings.note(where, f"{problem}; repeat sec= before them if they should apply")
            is_detached = not found[1] and not previous.startswith("-") and not previous.endswith(")")
            yield Client(
                name=found[1] or "*", options=options, where=where, detached_from=previous if is_detached else ""
            )
        else:
            raise Untranslatable(where, f"exportfs refuses {word!r}; write CLIENT(OPTION,OPTION) without spaces")
        previous = word
    if not words or previous.startswith("-"):
        findings.note(start, "the entry ends without a client, which exports the directory to every host")
        yield Client(name="*", options=defaults, where=start)


def _add(export: Export, client: Client, findings: Findings) -> None:
    earlier = next((each for each in export.clients if each.name.lower() == client.name.lower()), None)
    if earlier is None:
        export.clients.append(client)
    else:
        findings.note(
            client.where, f"{client.name} is already a client of {export.path} at {earlier.where}, which counts"
        )


def _with_options(options: Options, text: str, where: Place) -> Options:
    """Apply a list of options. Rights change the flavors of the last ``sec=`` in this list, and those named later."""
    rights, flavors, others = options.rights, dict(options.flavors), dict(options.others)
    active: list[str] = []
    for option in text.removesuffix(",").split(",") if text else ():
        name, equals, value = option.partition("=")
        if option in _RIGHTS:
            change = dict([_RIGHTS[option]])
            rights = replace(rights, **change)
            flavors |= {each: replace(flavors[each], **change) for each in active}
        elif name == "sec" and all(each in FLAVORS for each in value.split(":")):
            active = [FLAVORS[each] for each in value.split(":")]
            flavors |= {each: rights for each in active if each not in flavors}
        elif option and option in _DEFAULTS.values():
            others = {each: one for each, one in others.items() if _DEFAULTS.get(each) != option}
        elif name in ("anonuid", "anongid") and not re.fullmatch(r"[-+]?[0-9]{1,10}", value):
            raise Untranslatable(where, f"exportfs refuses {option!r}; give a number")
        elif option in _DEFAULTS or (equals and name in _WITH_VALUE):
            others[name] = value
        else:
            raise Untranslatable(where, f"{option!r} is not an option of exports(5) on Linux; correct or remove it")
    return Options(rights=rights, flavors=flavors, others=others)
