"""Keeps a LeaderAddress with its floating address when a document has changed only the latter."""

from __future__ import annotations

from clussvc.admin.checks.network.primary_address import promoted_by_group
from clussvc.admin.document.layout import PARAMETERS, Plain, resource_entries
from clussvc.model.config import Config
from clussvc.model.objects.resources import Resource
from clussvc.state.resources.addresses import parse_address


def correct_primary_addresses(config: Config, groups: Plain) -> list[str]:
    """Replace each outdated LeaderAddress in the section ``groups`` of a checked document, and return notes.

    It is outdated if the replica follows a floating address now, and no resource would have the one in the document.
    """
    entries = {name.casefold(): entry for name, entry in resource_entries(groups)}
    entries = {name: entry for name, entry in entries.items() if isinstance(entry.get(PARAMETERS), dict)}
    given = {name: entry[PARAMETERS]["Address"] for name, entry in entries.items() if "Address" in entry[PARAMETERS]}
    holders = [resource for resource in config.resources.values() if "Address" in resource.private]
    present = {holder.name.casefold(): holder.private["Address"] for holder in holders}
    future = {name: parse_address(str(value)) for name, value in (present | given).items()}
    notes = []
    for holder in holders:
        wanted = future[holder.name.casefold()]
        if wanted is None or holder.name.casefold() not in given:
            continue
        for replica in _followers(config, holder):
            entry = entries.get(replica.name.casefold(), {})
            named = parse_address(str(entry.get(PARAMETERS, {}).get("LeaderAddress", "")))
            if named is None or named in future.values():
                continue
            entry[PARAMETERS] = _with_address(replica, entry[PARAMETERS], str(wanted))
            notes.append(
                f"LeaderAddress of resource {replica.name!r} follows the Address of {holder.name!r}."
                f" Change it from {named} to {wanted} in the file."
            )
    return notes


def _followers(config: Config, holder: Resource) -> list[Resource]:
    address = parse_address(str(holder.private.get("Address")))
    replicas = promoted_by_group(config, holder) if address else []
    return [replica for replica in replicas if parse_address(str(replica.private.get("LeaderAddress"))) == address]


def _with_address(replica: Resource, parameters: Plain, address: str) -> Plain:
    """Return the parameters with another LeaderAddress. Certificates keep the name that they have."""
    corrected = {**parameters, "LeaderAddress": address}
    values = {**replica.private, **parameters}
    if values.get("TlsAuthority"):
        corrected["TlsServerName"] = values.get("TlsServerName") or parameters["LeaderAddress"]
    return corrected
