"""Translation of smb.conf to a File Server and its File Shares.

A share is imported with all of its restrictions, or not at all. Defaults in [global] are written into each share.
"""

from __future__ import annotations

import shlex
from dataclasses import replace
from typing import Final

from clussvc.resources.types.shares.values.domains import FILE_SERVER
from clussvc.resources.types.shares.values.samba_settings import by_key, key_of, split
from cluster_cli.importers.file_servers.findings import Untranslatable
from cluster_cli.importers.file_servers.plan import Plan, Properties
from cluster_cli.importers.file_servers.samba import access, parameters, server, shares
from cluster_cli.importers.file_servers.samba.syntax import Configuration, Section
from cluster_cli.importers.plans import PlannedResource

FILE_SHARE: Final = "File Share"
_COSMETIC: Final = frozenset(map(key_of, ("workgroup", "server string", "log level", "socket options", "deadtime")))
"""Settings in which an existing server may differ from the old one, because they do not affect access."""
_NO_GUESTS: Final = "map to guest = Never"
"""Samba's default, which a share with Guest would change."""


def translate(configuration: Configuration, plan: Plan) -> None:
    """Add the server and its shares to the plan."""
    general, destination = configuration.server, plan.destination
    existing = next(iter(destination.of_type(FILE_SERVER)), None)
    errors = [*general.errors]
    try:
        values = server.translate(general, destination.addresses, plan.findings)
        if any(each.is_on("guest ok") for each in configuration.shares) and "map to guest" not in general.settings:
            values["Settings"] = [*values.get("Settings", ()), _NO_GUESTS]
        _check_existing(general, values, existing, plan)
    except Untranslatable as error:
        errors.append(error)
    if errors:
        for each in errors:
            plan.findings.report(each.where, f"no share is imported, because {each}")
        return
    name = existing.name if existing else destination.new_name("Server")
    # A relative Path is on the nearest disk, and an existing server may depend on another.
    needs = (name, destination.providers[0]) if existing else (name,)
    planned = {each.name: _share(each, general, values, needs, plan) for each in configuration.shares}
    left_out = [name for name, resource in planned.items() if resource is None]
    for homes in filter(shares.is_homes, configuration.shares):
        if resource := planned[homes.name]:
            lines = shares.closed_homes(homes, resource.private["Settings"], left_out, plan.findings)
            planned[homes.name] = replace(resource, private={**resource.private, "Settings": lines})
    created = [*filter(None, planned.values())]
    if not configuration.shares:
        plan.findings.report(general.where.file, "it defines no share; check whether it was cut off")
    if created and not existing:
        if "map to guest" not in general.settings and _NO_GUESTS in values.get("Settings", ()):
            _explain_guest_mapping(general, values, created, plan)
        plan.resources.append(PlannedResource(name=name, type=FILE_SERVER, private=values, needs=destination.providers))
        _add_steps(name, values, plan)
    plan.resources += created
    _note_unused_defaults(configuration, plan)


def _explain_guest_mapping(general: Section, values: Properties, created: list[PlannedResource], plan: Plan) -> None:
    """Explain the line that keeps Samba's default, or remove it if every guest share was left out."""
    if any(each.private.get("Guest") for each in created):
        text = "keeps Samba's default, so unknown users do not become guests; remove it from Settings if they should"
        plan.findings.note(general.where, f"'{_NO_GUESTS}' {text}")
    elif others := [line for line in values.pop("Settings") if line != _NO_GUESTS]:
        values["Settings"] = others


def _share(
    share: Section, general: Section, values: Properties, needs: tuple[str, ...], plan: Plan
) -> PlannedResource | None:
    errors = [*share.errors]
    try:
        if not errors:
            if (separator := general.value("winbind separator", "\\")[:1]) not in ("\\", ""):
                access.use_backslash(share, separator)
            access.check_denials(share, general.value("netbios name") if "Domain" in values else "*")
            _check_name_is_free(share, plan)
            private = shares.translate(share, general, plan.directories, plan.findings)
            name = plan.destination.new_name("homes" if shares.is_homes(share) else str(private["ShareName"]))
            return PlannedResource(name=name, type=FILE_SHARE, private=private, needs=needs)
    except Untranslatable as error:
        errors.append(error)
    for each in errors:
        plan.findings.report(each.where, f"[{share.name}] is left out, because {each}")
    return None


def _check_name_is_free(share: Section, plan: Plan) -> None:
    name = shares.HOMES_PARENT if shares.is_homes(share) else share.name
    for each in plan.destination.of_type(FILE_SHARE):
        if str(each.private.get("ShareName")).casefold() == name.casefold():
            raise Untranslatable(share.where, f"{each.name} already has that share name; delete or rename one of them")


def _check_existing(general: Section, wanted: Properties, existing: PlannedResource | None, plan: Plan) -> None:
    """Raise Untranslatable if the group's server would treat the shares differently. The import never changes it."""
    if existing is None:
        if alone := plan.destination.of_type(FILE_SHARE):
            remedy = "make it depend on a new File Server, or import into another group"
            raise Untranslatable(general.where, f"{alone[0].name} runs a server of its own in the group; {remedy}")
        return
    own, old = by_key(existing.private.get("Settings", ())), by_key(wanted.get("Settings", ()))
    written = {key_of(split(line)[0]): line for line in wanted.get("Settings", ())}
    if "maptoguest" not in own and old.get("maptoguest", "").lower() == "bad user":
        del old["maptoguest"]  # The server does that as soon as a share has guests.
    differences = [f"add {line!r} to its Settings" for key, line in written.items() if old.get(key) != own.get(key)]
    harmless = [f"add {line!r} to its Settings" for key, line in written.items() if key in _COSMETIC]
    differences += [
        f"remove {split(line)[0]!r} from its Settings"
        for line in existing.private.get("Settings", ())
        if key_of(split(line)[0]) not in {*old, *_COSMETIC}
    ]
    names = (wanted.keys() | {"Domain"}) - {"Settings", "ComputerName", "DomainControllers"}
    differences += [
        f"set its {name} to {wanted.get(name, '')!r}"
        for name in sorted(names)
        if str(existing.private.get(name, "")).lower() != wanted.get(name, "")
    ]
    if serious := [each for each in differences if each not in harmless]:
        remedy = f"import into a new group, or {', '.join(serious)}"
        raise Untranslatable(general.where, f"{existing.name} differs from the old server; {remedy}")
    if differences:
        plan.findings.report(general.where, f"{existing.name} is not changed; {', '.join(differences)}")


def _add_steps(name: str, values: Properties, plan: Plan) -> None:
    state = f"{plan.destination.mount_point.rstrip('/')}/.samba"
    plan.steps += [
        "Create the old server's Unix users and groups on every node, with the same IDs.",
        f"Copy its passdb.tdb, which has the passwords, to {state}/private, and keep its SID with 'net setlocalsid'.",
        f"Copy its share_info.tdb to {state}/state. It has the share permissions that were set from Windows.",
    ]
    if "Domain" in values:
        database = "autorid.tdb" if values["IdMapping"] == "autorid" else "winbindd_idmap.tdb"
        plan.steps.append(
            f"Copy its {database} to {state}/state, or files with the IDs in it will belong to other accounts."
        )
        join = f"cluster file-server join {shlex.quote(name)} --user Administrator"
        if "ComputerName" in values:
            effect = f"This takes over the account {values['ComputerName']}, which locks the old server out"
            plan.later_steps.append(f"Join the domain. {effect}: {join} --reuse-account")
        else:
            plan.later_steps.append(f"Join the domain: {join}")


def _note_unused_defaults(configuration: Configuration, plan: Plan) -> None:
    used = {setting.where for share in configuration.shares for setting in share.settings.values()}
    for name, setting in configuration.server.settings.items():
        is_default = parameters.is_for_shares(name) and name not in (*server.HOST_LISTS, "server smb encrypt")
        if is_default and setting.where not in used:
            plan.findings.note(setting.where, f"{name} is a default that no share uses")
