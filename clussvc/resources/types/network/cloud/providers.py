"""Table of the cloud providers, and the test of one on a node for ``ready`` and ``check_config``.

Only the inspector process and the API process may call these functions, because they load the provider's library.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.config_check import CANNOT_CHECK
from clussvc.resources.types.network.cloud.aws import AwsElasticIp, AwsRoute
from clussvc.resources.types.network.cloud.provider import CheckedProvider, Fault, ProviderError
from clussvc.resources.types.network.cloud.settings import (
    AWS_EIP,
    AWS_ROUTE,
    CLOUD_PROPERTIES,
    CloudSettings,
    cloud_settings,
)

PROVIDERS: Final[Mapping[str, Callable[[CloudSettings, float], CheckedProvider]]] = {
    AWS_ROUTE: AwsRoute,
    AWS_EIP: AwsElasticIp,
}
"""The constructors by name. They take the settings and the timeout of a request in seconds."""
CHECK_TIMEOUT_S: Final = 3.0
UNAVAILABLE_FOR_S: Final = 1.0
"""How long the error of an unavailable API is reused, so that a check of many addresses waits for it only once."""
_unavailable: dict[tuple[str, str], tuple[float, str]] = {}
_CHECKED_PROPERTIES: Final = frozenset({"address", "network", *(each.name.casefold() for each in CLOUD_PROPERTIES)})


def provider_problems(values: Mapping[str, PropertyValue]) -> Sequence[str]:
    """Return why this node could not take the address now."""
    try:
        return _check(values)
    except ProviderError as error:
        return (error.message,)


def change_problems(values: Mapping[str, PropertyValue], changed: Sequence[str]) -> Sequence[str]:
    """Return why a change must be refused. Raises ClusterError(``cannot-check``) if the API is unavailable."""
    try:
        return _check(values) if _CHECKED_PROPERTIES & {name.casefold() for name in changed} else ()
    except ProviderError as error:
        if error.fault.temporary:
            raise ClusterError(CANNOT_CHECK, error.message) from error
        return (error.message,)


def _check(values: Mapping[str, PropertyValue]) -> Sequence[str]:
    settings = cloud_settings(values)
    if not settings.provider:
        return ()
    api = settings.region, settings.endpoint
    if api in _unavailable and time.monotonic() < _unavailable[api][0]:
        raise ProviderError(Fault.UNAVAILABLE, _unavailable[api][1])
    try:
        return PROVIDERS[settings.provider](settings, CHECK_TIMEOUT_S).check()
    except ProviderError as error:
        if error.fault is Fault.UNAVAILABLE:
            _unavailable[api] = time.monotonic() + UNAVAILABLE_FOR_S, error.message
        raise
