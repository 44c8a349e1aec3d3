"""The resource monitors in an in-place restart between release 0.5.0 and this one."""

from __future__ import annotations

from dataclasses import replace

from clussvc.model.monitor_messages import MonitorCommand, OpenResource, PreparationSpec, ProviderSpec


def for_any_monitor(command: MonitorCommand) -> MonitorCommand:
    """Repeat the newer fields of a specification among its providers, where release 0.5.0 reads them.

    Providers are looked up by type, so a newer monitor ignores these entries.
    """
    if not isinstance(command, OpenResource):
        return command
    spec = command.spec
    entries = (
        [ProviderSpec(name="", type="", private=dict.fromkeys(spec.secret_names, ""))] if spec.secret_names else []
    )
    entries += [ProviderSpec(name=point, type="") for point in spec.required_mounts]
    entries += map(_preparation_entry, spec.preparations)
    return OpenResource(spec=replace(spec, providers=(*spec.providers, *entries)))


def restart_obstacle(installed: str) -> str:
    """Return why the service cannot restart in place into the installed release, or an empty string."""
    if installed.startswith("0.5."):  # It accepts the same protocol version, but lacks the newer fields.
        return f"release {installed} cannot take over the resource monitors of a newer release"
    return ""


def _preparation_entry(preparation: PreparationSpec) -> ProviderSpec:
    image = {} if preparation.image is None else {"Image": preparation.image}
    return ProviderSpec(name=preparation.key, type="(preparation)", private={"Of": preparation.resource, **image})
