"""The optional duties of built-in types, and what this node lacks for them.

``check`` and ``ready`` cover only what the service itself needs, because they keep it from starting or from being
placed. Everything else belongs here. A lack then refuses the change that sets the duty up, and later shows in status.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.nodes import UnmetDuty
from clussvc.model.resources.duties import Duty
from clussvc.model.user_input.time_zones import NAME_LENGTH_MAX, is_zone_installed
from clussvc.system.host.time_zone import zone_package

Values = Mapping[str, PropertyValue]


class WithDuties:
    """A mixin for a built-in resource type with optional duties."""

    @classmethod
    def optional_duties(cls, values: Values) -> Sequence[Duty]:
        """Return the duties that these values set up. Required values may be missing. Must not inspect the machine."""
        return ()

    @classmethod
    def absent_programs(cls, values: Values, names: Sequence[str]) -> Mapping[str, str]:
        """Return those of the programs that this node lacks, each with its package.

        A node without the server itself lacks none, because ``ready`` reports that.
        """
        return {}


def unmet_duties(
    duties: Iterable[Duty],
    of_type: type[WithDuties],
    values: Values,
    has_zone: Callable[[str], bool] = is_zone_installed,
) -> Iterator[UnmetDuty]:
    """Yield what this node lacks for the duties, once for each duty and package."""
    for duty in duties:
        if duty.time_zone and not has_zone(duty.time_zone):
            zone = duty.time_zone[:NAME_LENGTH_MAX]
            yield UnmetDuty(duty=duty.name, consequence=duty.consequence, time_zone=zone, package=zone_package())
        absent = _absent_programs(of_type, values, duty.programs)
        for package in dict.fromkeys(absent.values()):
            programs = tuple(name for name in absent if absent[name] == package)
            yield UnmetDuty(duty=duty.name, consequence=duty.consequence, programs=programs, package=package)


def _absent_programs(of_type: type[WithDuties], values: Values, names: Sequence[str]) -> Mapping[str, str]:
    try:
        return of_type.absent_programs(values, names) if names else {}
    except ClusterError, OSError, ValueError:  # The server cannot run here either, which ``ready`` reports.
        return {}
