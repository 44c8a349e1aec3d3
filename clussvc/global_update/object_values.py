"""Objects of the configuration as names and values: for the history, and for files that hold the configuration.

Common properties have their own names, private ones stand behind ``Parameters/`` (as the original keeps them), and
relations to other objects are lists of names. What happens by itself, such as owners and states, is left out.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from clussvc.global_update.secret_values import holding_secrets, texts_to_hide
from clussvc.model.alternatives import written
from clussvc.model.config import Config, FenceDevice, Group, Network, Node, Resource
from clussvc.model.monitoring import PropertyValue
from clussvc.model.properties import common_values
from clussvc.model.resource_type import RegisteredType
from clussvc.model.secrets import MARKS
from clussvc.resources.checkpoints import checkpoints_of

Thing = Config | Node | Group | Resource | FenceDevice | Network | RegisteredType
Values = dict[str, PropertyValue]

PRIVATE: Final = "Parameters/"
GROUP: Final = "Group"
DEPENDENCIES: Final = "Dependencies"
ALTERNATIVES: Final = "Alternatives"
POSSIBLE_OWNERS: Final = "PossibleOwners"
"""Not there: every node."""
PREFERRED_OWNERS: Final = "PreferredOwners"
NODE: Final = "Node"
FILES: Final = "Checkpoints"
KEYS: Final = "CryptoCheckpoints"


def values_of(config: Config, thing: Thing) -> Values:
    """All that administrators can say of an object."""
    common = common_values(thing.effective if isinstance(thing, RegisteredType) else thing)
    # An empty list of marks is left out, so that an older export does not remove marks that were set later.
    values: Values = {known.name: value for known, value in common if value or known.name != MARKS}
    values |= {f"{PRIVATE}{name}": value for name, value in thing.private.items()}
    match thing:
        case Group():
            values[PREFERRED_OWNERS] = tuple(map(config.node_name, thing.preferred_owners))
        case Resource():
            values[GROUP] = config.groups[thing.group].name
            values[DEPENDENCIES] = tuple(config.resources[each].name for each in thing.depends_on)
            if thing.alternatives:
                values[ALTERNATIVES] = alternatives_of(config, thing)
            if thing.possible_owners is not None:
                values[POSSIBLE_OWNERS] = tuple(map(config.node_name, thing.possible_owners))
            followers = checkpoints_of(config, thing.id)
            for name, secret in ((FILES, False), (KEYS, True)):
                paths = tuple(each.path for each in followers if each.secret == secret)
                if paths:
                    values[name] = paths
        case FenceDevice():
            values[NODE] = config.node_name(thing.node)
    return values


def alternatives_of(config: Config, resource: Resource) -> str:
    """As they are typed."""
    return written((config.resources[one].name for one in each) for each in resource.alternatives)


def secrets_of(config: Config, thing: Thing) -> frozenset[str]:
    """The names among :func:`values_of` whose values are a secret or contain one."""
    return frozenset(f"{PRIVATE}{name}" for name in holding_secrets(config, thing))


def secret_texts(config: Config) -> set[str]:
    """The texts that must not appear in any message."""
    return {text for thing in things_of(config).values() for text in texts_to_hide(config, thing)}


def things_of(config: Config) -> Mapping[tuple[str, str], Thing]:
    """Everything that has values, by kind and identifier; instances of parallel groups have those of their pattern."""
    found: dict[tuple[str, str], Thing] = {("cluster", ""): config}
    found |= {("node", str(key)): node for key, node in config.nodes.items()}
    found |= {("group", key): group for key, group in config.groups.items() if group.instance_of is None}
    found |= {("resource", key): each for key, each in config.resources.items() if each.instance_of is None}
    found |= {("fence", key): device for key, device in config.fence_devices.items()}
    found |= {("network", network.id): network for network in config.all_networks}
    found |= {("resourcetype", key): known for key, known in config.types.items()}
    return found
