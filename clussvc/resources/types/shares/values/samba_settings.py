"""The property ``Settings`` of File Servers and File Shares: which lines of ``smb.conf`` an administrator may give.

Whether Samba knows a parameter, and in which section, is left to ``testparm``.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Final, Literal

Scope = Literal["server", "share"]

NAME_PATTERN: Final = r"[A-Za-z0-9][A-Za-z0-9_ \t.:*+-]*"
MODULES: Final = "vfsobjects"
ENCRYPTION: Final = "serversmbencrypt"
ACCESS_LISTS: Final = frozenset(("readonly", "writeable", "validusers", "invalidusers", "readlist", "writelist"))
"""The parameters that ``Security`` generates. A share without ``Security`` may set them."""
_NEEDED_BY: Final = {"ntaclsupport": ("WindowsAcls",), "easupport": ("Streams", "MacClients")}
"""Parameters that must not be turned off while one of these properties is set."""


def _keys(names: str) -> list[str]:
    return names.replace(" ", "").split(",")


_SYNONYMS: Final[Mapping[str, str]] = {
    synonym: names[0]
    for names in map(
        _keys,
        (
            "binddns dir, bind dns directory",
            "browseable, browsable",
            "case sensitive, casesignames",
            "create mask, create mode",
            "directory mask, directory mode",
            "force group, group",
            "guest ok, public",
            "guest only, only guest",
            "hosts allow, allow hosts",
            "hosts deny, deny hosts",
            "idmap gid, winbind gid",
            "idmap uid, winbind uid",
            "lock directory, lock dir",
            "log level, debuglevel",
            "nbt client socket address, socket address",
            "path, directory",
            "preexec, exec",
            "printable, print ok",
            "printcap name, printcap",
            "private dir, private directory",
            "root directory, root, root dir",
            "server max protocol, max protocol, protocol",
            "server min protocol, min protocol",
            "server smb encrypt, smb encrypt",
            "smb ports, server smb transports",
            "vfs objects, vfs object",
            "writeable, writable, write ok",
        ),
    )
    for synonym in names[1:]
}
_CONTROLLED: Final[Mapping[str, str]] = {
    key: reason
    for names, reason in (
        (
            "interfaces, bind interfaces only, cluster addresses, nbt client socket address",
            "the server listens at the addresses on which it depends; change its dependencies instead",
        ),
        ("smb ports, disable netbios", "the cluster runs and checks the server on port 445 only; leave it out"),
        (
            "private dir, state directory, lock directory, cache directory, pid directory, ncalrpc dir, binddns dir,"
            "root directory, log file, smb passwd file, passdb backend, winbindd socket directory, winbindd:socket dir,"
            "winbindd:privileged socket dir",
            "the cluster decides which of Samba's files move with the group; use the property StateFolder",
        ),
        (
            "include, config file, config backend, registry shares, copy",
            "it takes settings from a place that the cluster does not check; give the lines themselves in Settings",
        ),
        (
            "usershare max shares, usershare path, add share command, change share command, delete share command",
            "the cluster manages the shares; create a File Share for each",
        ),
        ("clustering, ctdbd socket, ctdb:", "one node at a time runs the server, without CTDB; leave it out"),
        (
            "server role, security, realm, domain logons, server services, kerberos method, dedicated keytab file",
            "the cluster sets the server's role and keys; use the File Server's property Domain",
        ),
        ("password server", "the cluster finds the domain controllers; use the property DomainControllers"),
        ("netbios name", "the server's accounts belong to its name; use a Network Name, or the property ComputerName"),
        ("winbind separator", "the cluster writes the accounts of a domain as DOMAIN\\name; leave it out"),
        (
            "idmap backend, idmap uid, idmap gid, idmap config * : backend, idmap config * : range",
            "the cluster sets it; use the File Server's properties IdMapping, IdRange and OtherIdRange",
        ),
        (
            "printable, printing, printcap name, load printers, disable spoolss, enable spoolss",
            "a File Server does not print; use a Print Spooler",
        ),
        ("max smbd processes", "a full server turns its health check away; use the File Share's property MaxUsers"),
        ("path", "the cluster sets it; use the File Share's property Path"),
        ("comment", "the cluster sets it; use the File Share's property Remark"),
        ("max connections", "the cluster sets it; use the File Share's property MaxUsers"),
        ("csc policy", "the cluster sets it; use the File Share's property CSCCache"),
        ("msdfs root", "the cluster sets it; use the File Share's property IsDfsRoot"),
        ("guest ok", "the cluster sets it; use the File Share's property Guest"),
        (
            "strict sync, sync always, aio write behind, syncops:",
            "it decides whether acknowledged writes survive a crash; use the File Share's property WriteThrough",
        ),
    )
    for key in _keys(names)
}
"""Why the cluster controls a parameter, and the remedy. A key that ends in a colon stands for a module's options."""
_SERVER_OPTIONS: Final = frozenset(_keys("fruit:aapl, fruit:nfs_aces, fruit:copyfile, fruit:model, idmap config"))
"""Options of modules that Samba ignores in a share, which ``testparm`` does not report."""
_KEYED_BY_DEVICE: Final = {
    "acl_tdb": "WindowsAcls",
    "posix_eadb": "WindowsAcls or Streams",
    "streams_depot": "Streams",
    "xattr_tdb": "WindowsAcls or Streams",
}
"""Modules that find their records by device number, with the properties to use instead."""


def key_of(name: str) -> str:
    """Return the form in which names are compared. Samba ignores case and white space, and has synonyms."""
    squeezed = "".join(name.lower().split())
    return _SYNONYMS.get(squeezed, squeezed)


def split(line: str) -> tuple[str, str]:
    """Return the name and the value of a line."""
    name, _, value = line.partition("=")
    return " ".join(name.split()), value.strip()


def by_key(lines: Iterable[str]) -> dict[str, str]:
    """Return the value of each line by the ``key_of`` its name."""
    return {key_of(name): value for name, value in map(split, lines)}


def modules_in(value: str) -> list[str]:
    """Return the modules in a value of ``vfs objects``."""
    return [each for each in re.split(r'[\s,"]+', value) if each]


def is_false(value: str) -> bool:
    """Return whether Samba reads the value as the boolean false."""
    return "".join(value.lower().split()) in ("no", "false", "off", "0")


def is_read_only(settings: Mapping[str, str]) -> bool:
    """Return whether settings, given by key, make a share read-only. It is writable unless they say so."""
    return not is_false(settings.get("readonly", "no")) or is_false(settings.get("writeable", "yes"))


def lines_against_caching(lines: Iterable[str]) -> list[str]:
    """Return the lines that a share with these settings needs so that its clients cache no files."""
    settings = by_key(lines)
    defaults = {"oplocks": "yes", "fake oplocks": "no"}
    return [f"{name} = no" for name, default in defaults.items() if not is_false(settings.get(key_of(name), default))]


def refusal(name: str, value: str, scope: Scope) -> str:
    """Return why ``Settings`` cannot have this parameter, with the remedy; empty if it can.

    Some parameters that pass here are refused together with a property, such as ``ACCESS_LISTS`` with ``Security``.
    """
    key = key_of(name)
    if not re.fullmatch(NAME_PATTERN, name):
        return "it is not the name of a parameter; give NAME = VALUE, without sections or comments"
    if not value.replace("\t", " ").isprintable() or value.rstrip().endswith("\\"):
        return "its value has a line break, an unprintable character or a trailing backslash; give one line"
    if reason := _CONTROLLED.get(key) or _CONTROLLED.get(f"{key.partition(':')[0]}:"):
        return reason
    if scope == "server" and key in ACCESS_LISTS:
        return "each share has its own access list; use the File Share's property Security, or its Settings"
    if scope == "share" and key.startswith(tuple(_SERVER_OPTIONS)):
        return "it applies to the whole server; put it in the Settings of a File Server"
    return _refusal_of_value(key, value)


def _refusal_of_value(key: str, value: str) -> str:
    if key == ENCRYPTION and value.lower() != "desired":
        return "only the value 'desired' can be set here; to require encryption, use the property EncryptData"
    if key == "servermaxprotocol" and not value.upper().startswith(("SMB2", "SMB3")):
        return "the cluster checks the server with SMB 2; give SMB2 or higher"
    for module in modules_in(value) if key == MODULES else ():
        if not re.fullmatch(r"[a-z0-9_]+(:\w+)?", module):
            return "it must list modules by their names in lower case, such as recycle"
        if instead := _KEYED_BY_DEVICE.get(module.partition(":")[0]):
            return f"{module} finds its data by device number, which differs between nodes; use the property {instead}"
    return ""


def problems(lines: Iterable[str], scope: Scope) -> Iterator[str]:
    """Yield the problems with the items of ``Settings``. They never quote a value, which may hold a password."""
    seen: set[str] = set()
    for number, line in enumerate(lines, 1):
        name, value = split(line)
        if "=" not in line or not re.fullmatch(NAME_PATTERN, name):
            yield f"Settings: item {number} is not a parameter; give NAME = VALUE, without sections or comments"
        elif reason := refusal(name, value, scope):
            yield f"Settings: {name!r} is refused: {reason}"
        elif (key := key_of(name).replace("writeable", "readonly")) in seen:
            yield f"Settings: {name!r} is given twice, perhaps under another name; keep one"
        else:
            seen.add(key)


def cancellations(lines: Iterable[str], properties: Mapping[str, object]) -> Iterator[str]:
    """Yield a problem for each line that would turn off a feature which one of the properties turns on."""
    for name, value in map(split, lines):
        needing = _NEEDED_BY.get(key_of(name), ()) if is_false(value) else ()
        for each in ("EncryptData",) if key_of(name) == ENCRYPTION else needing:
            if properties.get(each):
                yield f"{name!r} would cancel {each}; remove one of them"
