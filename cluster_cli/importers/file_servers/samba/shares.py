"""Translation of one share of smb.conf to the properties of a File Share."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from clussvc.resources.types.shares.smb_conf import problem_with_name, problem_with_path
from clussvc.resources.types.shares.values import samba_settings
from cluster_cli.importers.file_servers.directories import Directories
from cluster_cli.importers.file_servers.findings import Findings, Untranslatable
from cluster_cli.importers.file_servers.plan import Properties
from cluster_cli.importers.file_servers.samba import access, domain, parameters, settings, unneeded
from cluster_cli.importers.file_servers.samba.server import HOST_LISTS, note_unneeded
from cluster_cli.importers.file_servers.samba.syntax import Section, Setting, split_list

HOMES_PARENT: Final = "parent-of-home-directories$"
"""The share that holds the home directories. It is closed to all, because no Windows account has so long a name."""
_OWNER: Final = ("%S", "%D%w%S", "%D\\%S")
_CACHING: Final = {"manual": "", "documents": "16", "programs": "32", "disable": "48"}
_FEATURES: Final = {"acl_xattr": ("WindowsAcls", "nt acl support"), "streams_xattr": ("Streams", "ea support")}
"""Modules that a property stands for, with that property and the parameter that must not be off."""
_REMOTE_MODULES: Final = ("ceph", "ceph_new", "glusterfs")
_HANDLED: Final = (
    *access.LISTS, "read only", "path", "comment", "max connections", "csc policy", "msdfs root", "guest ok",
    "server smb encrypt", "vfs objects", "available", "-valid",
)  # fmt: skip


def is_homes(share: Section) -> bool:
    """Return whether this is the section [homes]."""
    return parameters.key(share.name) == "homes"


def directory(share: Section) -> str:
    """Return the directory on the old server; for [homes], the parent of the home directories."""
    path = share.value("path")
    if is_homes(share):
        return "/home" if path in ("", "%H") else re.sub(r"/%[SUu]/*$", "", path)
    return path.replace("%S", share.name)


def translate(share: Section, server: Section, directories: Directories, findings: Findings) -> Properties:
    """Return the private properties. Raises Untranslatable."""
    _require_files(share, server)
    if is_homes(share):
        _restrict_to_owners(share, server, findings)
    name = HOMES_PARENT if is_homes(share) else share.name
    if reason := problem_with_name(name):
        raise Untranslatable(share.where, f"{reason}; rename the share")
    values = _plain_properties(share, findings)
    lines = _encryption(share, server, values, findings) + _access(share, server, values) + _modules(share, values)
    for setting in share.settings.values():
        if unneeded.reason(setting.name):
            note_unneeded(setting, findings)
        elif ":" in setting.name and _is_for_server(setting):
            findings.note(setting.where, f"{setting.name} has no effect outside [global]")
        elif setting.name not in _HANDLED:
            lines.append(settings.line(setting, "share", findings))
    # The server's lists are also defaults, which this share did not get.
    lines += [f"{each} =" for each in HOST_LISTS if server.value(each) and each not in share.settings]
    if share.is_on("wide links"):
        findings.note(share.place("wide links"), "links out of the share now lead to the files of the owning node")
    if reason := problem_with_path(directory(share)):
        raise Untranslatable(share.place("path"), f"{reason}; rename the directory")
    path = directories.place(directory(share), share.place("path"), as_root=_acts_as_root(share, server))
    more: Properties = {"ShareSubDirs": "1"} if is_homes(share) else {}
    return {"ShareName": name, "Path": path, **more, **values, **({"Settings": lines} if lines else {})}


def _require_files(share: Section, server: Section) -> None:
    """Raise Untranslatable unless the section shares one fixed directory."""
    if share.name.lower() == "ipc$":
        problem = "the server provides it itself, so its restrictions on listing shares and on RPC are lost"
        raise Untranslatable(share.where, f"{problem}; use 'hosts allow' or 'restrict anonymous' in [global]")
    if share.is_on("printable") or share.name.lower() in ("printers", "print$"):
        remedy = "use the template print-server, or remove the section"
        raise Untranslatable(share.where, f"a File Server does not share printers or their drivers; {remedy}")
    if share.value("msdfs proxy"):
        remedy = "create a DFS root with a link to that server"
        raise Untranslatable(share.place("msdfs proxy"), f"a File Share cannot be a DFS proxy; {remedy}")
    if not directory(share):
        raise Untranslatable(share.where, "it has no path; add one, or remove the section")
    for name in ("available", "-valid"):
        if share.value(name) == "no":
            remedy = "set 'available = yes' at its end to import it"
            raise Untranslatable(share.place(name), f"it is not available on the old server either; {remedy}")
    if "%" in directory(share):
        remedy = "give a fixed path; a File Share with ShareSubDirs=1 shares a directory for each user"
        raise Untranslatable(share.place("path"), f"the path {share.value('path')} has a variable; {remedy}")
    if remote := [each for each in split_list(share.value("vfs objects")) if each in _REMOTE_MODULES]:
        remedy = "remove the module, and copy the data to the group's disk"
        raise Untranslatable(share.place("vfs objects"), f"with {remote[0]} the path is not a local one; {remedy}")
    if server.value("unix charset", "utf8").lower().replace("-", "") != "utf8" and not directory(share).isascii():
        remedy = "convert the file names to UTF-8 with convmv, and remove 'unix charset'"
        raise Untranslatable(share.place("path"), f"the path is not stored as UTF-8; {remedy}")


def _restrict_to_owners(share: Section, server: Section, findings: Findings) -> None:
    """Adapt [homes] to ShareSubDirs, which shares every subdirectory whether or not it is someone's home."""
    if share.value("path") in ("", "%H"):
        if domain.is_member(server):
            remedy = "add their path, as in 'path = /home/DOMAIN/%S'"
            raise Untranslatable(share.where, f"the file does not tell where the home directories are; {remedy}")
        findings.note(share.where, "the home directories are taken to be /home/USER; add a share for any other")
    elif directory(share) == share.value("path"):
        remedy = "end it with /%S, or give the section another name"
        raise Untranslatable(share.place("path"), f"the path does not end with the user's name; {remedy}")
    valid = split_list(share.settings["valid users"].value) if "valid users" in share.settings else []
    owners = [each for each in valid if each in _OWNER] if valid else ["%S"]
    if not owners:
        remedy = "write 'valid users = %S', and list the others in 'invalid users'"
        raise Untranslatable(share.place("valid users"), f"a home directory can be opened only by its owner; {remedy}")
    if owners != valid or share.is_on("guest ok"):
        remedy = "add other users to 'valid users' in the share's Settings if they need all of them"
        findings.report(share.place("valid users"), f"each home directory is now open only to its owner; {remedy}")
    for name, value in (("valid users", ", ".join(owners)), ("browseable", "no"), ("guest ok", "no")):
        share.settings[name] = Setting(name=name, value=value, where=share.place(name))
    findings.note(share.where, "users open their home directory as \\\\SERVER\\USER, which is not listed")


def closed_homes(homes: Section, lines: Sequence[str], left_out: Sequence[str], findings: Findings) -> list[str]:
    """Return the Settings of [homes], so that no home directory replaces a share that is left out.

    The denial is written like the entry that admits the owner, so Samba resolves either both or neither.
    """
    written = (" ".join(name.split()) for name in left_out)
    names = [name for name in written if not problem_with_name(name)]
    if not names:
        return [*lines]
    effect = f"no home directory is served as {', '.join(names)}, because it would replace a share that is left out"
    findings.note(homes.where, f"{effect}; to serve one, remove its name from 'invalid users' in Settings")
    owners = split_list(homes.settings["valid users"].value)
    denied = [f'"{owner.replace("%S", name)}"' for name in names for owner in owners]
    denied += filter(None, [samba_settings.by_key(lines).get("invalidusers")])
    others = [line for line in lines if samba_settings.split(line)[0] != "invalid users"]
    return [*others, f"invalid users = {', '.join(denied)}"]


def _plain_properties(share: Section, findings: Findings) -> Properties:
    remark = " ".join(share.value("comment").split())
    if re.search(r"%\w", remark := remark if is_homes(share) else remark.replace("%S", share.name)):
        findings.note(share.place("comment"), "the variables in the comment are shown as they are written")
    if (caching := _CACHING.get(share.value("csc policy", "manual").lower())) is None:
        raise Untranslatable(share.place("csc policy"), f"Samba refuses this value; use one of {', '.join(_CACHING)}")
    if not re.fullmatch(r"0|[1-9][0-9]{0,8}", users := share.value("max connections", "0")):
        raise Untranslatable(share.place("max connections"), "the value is not a plain number; correct it")
    values = {
        "Remark": "".join(char for char in remark if char.isprintable()),
        "MaxUsers": users.lstrip("0"),
        "CSCCache": caching,
        "IsDfsRoot": "1" if share.is_on("msdfs root") else "",
        "Guest": "1" if share.is_on("guest ok") else "",
    }
    if values["IsDfsRoot"] and is_homes(share):
        raise Untranslatable(share.place("msdfs root"), "home directories cannot be DFS roots; remove the line")
    return {name: value for name, value in values.items() if value}


def _encryption(share: Section, server: Section, values: Properties, findings: Findings) -> list[str]:
    own, general = (settings.encryption(each.settings.get("server smb encrypt")) for each in (share, server))
    where = share.place("server smb encrypt")
    if (own, general) in (("required", "off"), ("off", "required")):
        raise Untranslatable(where, "server smb encrypt contradicts that of [global]; remove one of them")
    if "required" in (own, general) and "Guest" in values:
        del values["Guest"]
        findings.note(share.place("guest ok"), f"[{share.name}] requires encryption, which guests cannot use")
    if own == "required" != general:
        values["EncryptData"] = "1"
    if own == "off":
        findings.note(where, "encryption cannot be turned off; clients may now use it")
    return ["server smb encrypt = desired"] if own == "desired" and general != "required" else []


def _access(share: Section, server: Section, values: Properties) -> list[str]:
    for setting in (share.settings[name] for name in access.LISTS if name in share.settings):
        settings.require_portable(setting)
        if reason := samba_settings.refusal(setting.name, setting.value, "share"):
            raise Untranslatable(setting.where, f"{setting.name} cannot be set: {reason}")
    member = server if domain.is_member(server) else None
    fields = access.security(share, member, has_guests="Guest" in values)
    if fields:
        values["Security"] = fields
    return access.as_settings(share, member) if fields is None else []


def _modules(share: Section, values: Properties) -> list[str]:
    modules, lines = [], []
    for module in split_list(share.value("vfs objects")):
        if module in _FEATURES and share.value(_FEATURES[module][1]) != "no":
            values[_FEATURES[module][0]] = "1"
        else:
            modules.append(module)
    if "WindowsAcls" in values and "map acl inherit" not in share.settings:
        lines.append("map acl inherit = no")
    if modules:
        setting = replace(share.settings["vfs objects"], value=" ".join(modules))
        lines.append(settings.line(setting, "share", Findings()))
    return lines


def _is_for_server(setting: Setting) -> bool:
    refusals = (samba_settings.refusal(setting.name, "yes", scope) for scope in ("share", "server"))
    return [*map(bool, refusals)] == [True, False]


def _acts_as_root(share: Section, server: Section) -> bool:
    accounts = (share.value("force user"), server.value("guest account"))
    return bool(share.value("admin users")) or "root" in map(str.lower, accounts)
