"""The differences from a backup that its document does not state: each is either reset or named."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from clussvc.admin.document import document_of
from clussvc.admin.document.layout import AGENT, ATTRIBUTES, CLUSTER, LEFT_OUT, PARAMETERS, RESOURCES, TYPE, Plain
from clussvc.model.aliases import resolve_alias
from clussvc.model.config import Config
from clussvc.model.security.secrets import SECRET_PROPERTIES, masked_text
from clussvc.state.object_values import NODE
from clussvc.state.resources.known_types import find_type, type_of

_TYPES: Final = "resource types"


def reset_later_values(config: Config, document: Plain) -> list[str]:
    """Add a reset to the document for each value that was set after the backup. Return the values that stay.

    Secrets stay, because no undo could bring them back, and so do values that identify a resource or its data.
    """
    present = document_of(config)
    document[_TYPES] = {name: {} for name in present[_TYPES]} | document.get(_TYPES, {})
    saved = {label.casefold(): entry for label, entry in _entries(document)}
    kept = []
    for label, now in _entries(present):
        if (then := saved.get(label.casefold())) is None:
            continue
        if any(now.get(name) != then.get(name) for name in (NODE, AGENT)):
            # Another fence device has taken the name. With the saved plug it would power off the wrong node.
            then.clear()
            then.update(now)
            kept.append(f"all values of {label}, which is now {now[AGENT]} for {now[NODE]}")
            continue
        parameters = then.setdefault(PARAMETERS, {})
        known = {name.casefold() for name in parameters}
        kept += [f"the secret {name} of {label}" for name in now.get(LEFT_OUT, ()) if name.casefold() not in known]
        info = find_type(config, resolve_alias(now[TYPE], config.types)) if TYPE in now else None
        for name in now.get(PARAMETERS, ()):
            if name.casefold() in known:
                continue
            if info is not None and not info.file_may_remove(name):
                kept.append(f"{name} of {label}")
            else:
                parameters[name] = None
        if ATTRIBUTES in now:
            then[ATTRIBUTES] = dict.fromkeys(now[ATTRIBUTES]) | then.get(ATTRIBUTES, {})
        for name in sorted(now.keys() - then.keys() - {LEFT_OUT, RESOURCES}):
            if name == SECRET_PROPERTIES:
                kept.append(f"{name} of {label}")
            else:
                then[name] = None
    return kept


def _entries(document: Plain) -> Iterator[tuple[str, Plain]]:
    """Yield the entry of each object, with its kind and name."""
    for section, objects in document.items():
        if section == CLUSTER:
            yield "the cluster", objects
            continue
        for name, entry in objects.items():
            yield f"{section.removesuffix('s')} {name}", entry
            yield from ((f"resource {member}", values) for member, values in entry.get(RESOURCES, {}).items())


def fixed_settings(config: Config) -> dict[str, str]:
    """Describe the settings that a restore never changes, because they have commands of their own."""
    certificates = [each.name for each in config.certificates if not each.revoked]
    lists = {
        "nodes": [node.name for node in config.nodes.values()],
        "paused nodes": [node.name for node in config.nodes.values() if node.paused],
        "networks": [network.name for network in config.all_networks],
        "administrators' certificates": certificates,
        "API tokens": [token.name for token in config.api_tokens],
    }
    settings = {
        "the cluster's name": config.name,
        "the functional level": str(config.level),
        "the quorum": masked_text(config.quorum.device) or config.quorum.kind.name.lower(),
        "the witness": masked_text(config.witness.path) or "none",
        "the number of objects in maintenance mode": str(len(config.holds)),
    }
    for resource in config.resources.values():
        commanded = [known.name for known in type_of(config, resource).private if known.state == "commanded"]
        for name in commanded if resource.instance_of is None else ():
            value = resource.private.get(name, ())
            lists[f"{name} of resource {resource.name}"] = list(value) if isinstance(value, tuple) else [str(value)]
    return settings | {f"the list of {name}": ", ".join(sorted(items)) or "empty" for name, items in lists.items()}


def unrestored_settings(config: Config, saved: Mapping[str, str]) -> Iterator[str]:
    """Yield a note for each of the ``fixed_settings`` that differs from the backup."""
    for name, value in fixed_settings(config).items():
        if saved.get(name, value) != value:
            yield f"The restore does not change {name}: it is {value}, and was {saved[name]} in the backup."
