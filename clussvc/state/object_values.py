"""Configuration objects as flat names and values, for the event history and for exported configuration files.

Common properties keep their names, private properties get the prefix ``Parameters/`` (as in MSCS), and relations to
other objects are lists of names. Runtime state, such as owners and resource states, is omitted.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from clussvc.model.config import Config
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.fence_devices import FenceDevice
from clussvc.model.objects.groups import Group
from clussvc.model.objects.networks import Network
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.properties.reading import common_values
from clussvc.model.resources.dependency_expression import format_expression
from clussvc.model.resources.node_attributes import configured_attributes
from clussvc.model.resources.resource_type import RegisteredType
from clussvc.model.security.secrets import SECRET_PROPERTIES
from clussvc.state.resources.checkpoints import checkpoints_of
from clussvc.state.secret_values import holding_secrets, texts_to_hide

ConfigObject = Config | Node | Group | Resource | FenceDevice | Network | RegisteredType
Values = dict[str, PropertyValue]

PRIVATE: Final = "Parameters/"
ATTRIBUTE: Final = "Attributes/"
"""The prefix of permanent node attributes."""
GROUP: Final = "Group"
DEPENDENCIES: Final = "Dependencies"
ALTERNATIVES: Final = "Alternatives"
POSSIBLE_OWNERS: Final = "PossibleOwners"
"""Absent if every node is a possible owner."""
PREFERRED_OWNERS: Final = "PreferredOwners"
NODE: Final = "Node"
FILES: Final = "Checkpoints"
KEYS: Final = "CryptoCheckpoints"


def values_of(config: Config, obj: ConfigObject) -> Values:
    """Return all values that administrators can set on an object."""
    common = common_values(obj.effective if isinstance(obj, RegisteredType) else obj)
    # An empty SecretProperties is omitted, so that applying an older export does not remove marks that were set later.
    values: Values = {known.name: value for known, value in common if value or known.name != SECRET_PROPERTIES}
    return values | values_besides_common(config, obj)


def values_besides_common(config: Config, obj: ConfigObject) -> Values:
    """Return the part of :func:`values_of` that follows the common properties."""
    values: Values = {f"{PRIVATE}{name}": value for name, value in obj.private.items()}
    match obj:
        case Node():
            values |= {ATTRIBUTE + name: value for name, value in configured_attributes(obj).items()}
        case Group():
            values[PREFERRED_OWNERS] = tuple(map(config.node_name, obj.preferred_owners))
        case Resource():
            values[GROUP] = config.groups[obj.group].name
            values[DEPENDENCIES] = tuple(config.resources[each].name for each in obj.depends_on)
            if obj.alternatives:
                values[ALTERNATIVES] = alternatives_of(config, obj)
            if obj.possible_owners is not None:
                values[POSSIBLE_OWNERS] = tuple(map(config.node_name, obj.possible_owners))
            checkpoints = checkpoints_of(config, obj.id)
            for name, secret in ((FILES, False), (KEYS, True)):
                paths = tuple(each.path for each in checkpoints if each.secret == secret)
                if paths:
                    values[name] = paths
        case FenceDevice():
            values[NODE] = config.node_name(obj.node)
    return values


def alternatives_of(config: Config, resource: Resource) -> str:
    """Return the resource's alternatives as a dependency expression."""
    return format_expression((config.resources[one].name for one in each) for each in resource.alternatives)


def secrets_of(config: Config, obj: ConfigObject) -> frozenset[str]:
    """Return the names in :func:`values_of` whose values are secret or contain a secret."""
    return frozenset(f"{PRIVATE}{name}" for name in holding_secrets(config, obj))


def secret_texts(config: Config) -> set[str]:
    """Return the texts that must not appear in any message."""
    return {text for obj in config_objects(config).values() for text in texts_to_hide(config, obj)}


def config_objects(config: Config) -> Mapping[tuple[str, str], ConfigObject]:
    """Return all objects that have values, by kind and id. Instances are omitted because they inherit their values."""
    found: dict[tuple[str, str], ConfigObject] = {("cluster", ""): config}
    found |= {("node", str(key)): node for key, node in config.nodes.items()}
    found |= {("group", key): group for key, group in config.groups.items() if group.instance_of is None}
    found |= {("resource", key): each for key, each in config.resources.items() if each.instance_of is None}
    found |= {("fence", key): device for key, device in config.fence_devices.items()}
    found |= {("network", network.id): network for network in config.all_networks}
    found |= {("resourcetype", key): known for key, known in config.types.items()}
    return found
