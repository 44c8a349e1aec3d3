"""The object Fence: the devices that cut nodes off."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from clussvc.admin import fencing
from clussvc.admin.dto import Plain
from clussvc.admin.names import meant
from clussvc.admin.roles import Role
from clussvc.admin.servant import Derived, Refused, Servant, change, query
from clussvc.admin.servants.lines import common_lines, private_lines, refuse_reports
from clussvc.admin.values import Assigned, common_changes, private_changes
from clussvc.global_update import update as updates
from clussvc.global_update.secret_values import wholly_secret
from clussvc.global_update.update import Update
from clussvc.model import reports
from clussvc.model.config import FenceDevice
from clussvc.model.errors import ClusterError
from clussvc.model.ids import FenceDeviceId
from clussvc.model.monitoring import PropertyValue


class FenceServant(Servant):
    """The fence devices: what can switch nodes off."""

    @query()
    def status(self, name: str | None = None) -> list[Plain]:
        """One device or all of them, in the order in which they are tried."""
        config = self.config
        devices = [self.device(name)] if name else config.fence_devices.values()
        ordered = sorted(devices, key=lambda one: (one.node, one.order))
        return [fencing.device_of(config, device) for device in ordered]

    @query()
    def properties(self, name: str | None = None) -> list[Plain]:
        """Common properties of one device or of all."""
        return common_lines([self.device(name)] if name else self.config.fence_devices.values())

    @query()
    def private(self, name: str | None = None) -> list[Plain]:
        """The parameters of the agents; secrets are not shown."""
        devices = [self.device(name)] if name else self.config.fence_devices.values()
        return [line for device in devices for line in private_lines(self.config, device, device.name)]

    @change(Role.ADMINISTRATOR)
    def create(
        self,
        name: str,
        node: str,
        agent: str,
        common: list[Assigned] | None = None,
        private: list[Assigned] | None = None,
    ) -> Any:
        """A device for a node. The agent must be on this node, and its metadata must know the parameters."""
        target, name = self.node(node), self.new_name("fence device", name)
        owner = target.id
        blank = FenceDevice(id=FenceDeviceId(""), name=name, node=owner, agent=agent)
        changes = common_changes(blank, common or [], [])
        parameters = refuse_reports(private_changes(f"fence device {name!r}", {}, None, private or [], []))
        known = self.access.fence_agent(agent)
        parameters = refuse_reports(
            fencing.spell_parameters(known, f"fence device {name!r}", agent, target.name, parameters)
        )
        parameters = fencing.complete_parameters(known, target.name, parameters)
        verify = _verifies(changes, blank)
        bad = fencing.check_verification(known, blank, verify) or fencing.check_parameters(
            self.access, known, blank, parameters
        )
        if bad is not None:
            raise Refused(bad)
        self.remarks += fencing.level_notes(self.config, _with_order(blank, changes))
        return Derived(
            lambda identifier: updates.CreateFenceDevice(
                device=FenceDeviceId(identifier),
                name=name,
                node=owner,
                agent=agent,
                common=changes,
                private=parameters,
            )
        )

    @change(Role.ADMINISTRATOR)
    def delete(self, name: str) -> Update:
        """The device is not used any more."""
        return updates.DeleteFenceDevice(device=self.device(name).id)

    @change(Role.ADMINISTRATOR)
    def set_properties(self, name: str, assigned: list[Assigned], reset: list[str]) -> Update:
        """Change common properties."""
        device = self.device(name)
        changes = common_changes(device, assigned, reset)
        if _verifies(changes, device) and not device.verify:
            bad = fencing.check_verification(self.access.fence_agent(device.agent), device, verify=True)
            if bad is not None:
                raise Refused(bad)
        if (ordered := _with_order(device, changes)) != device:
            self.remarks += fencing.level_notes(self.config, ordered)
        return updates.SetFenceDeviceProperties(device=device.id, common=changes)

    @change(Role.ADMINISTRATOR)
    def set_private(self, name: str, assigned: list[Assigned], reset: list[str]) -> Update:
        """Change parameters of the agent, whose metadata must know them."""
        device = self.device(name)
        owner, node = f"fence device {device.name!r}", self.config.node_name(device.node)
        hidden = {name.casefold() for name in wholly_secret(self.config, device)}
        parameters = refuse_reports(private_changes(owner, device.private, None, assigned, reset, hidden))
        known = self.access.fence_agent(device.agent)
        parameters = refuse_reports(fencing.spell_parameters(known, owner, device.agent, node, parameters))
        bad = fencing.check_parameters(self.access, known, device, {**device.private, **parameters})
        # What was wrong before may be mended one by one.
        if bad is not None and fencing.check_parameters(self.access, known, device, device.private) is None:
            raise Refused(bad)
        return updates.SetFenceDeviceProperties(device=device.id, private=parameters)

    @query(Role.OPERATOR)
    def test(self, name: str) -> Plain:
        """Whether the device answers to this node and knows the machine; nothing is switched."""
        device = self.device(name)
        node = self.config.nodes[device.node]
        problem = ""
        try:
            self.access.use_fence_device(device, "monitor", min(device.timeout_ms, fencing.HAND_TIMEOUT_MS))
        except ClusterError as error:
            problem = error.message
            if error.code == "fence-says-off":
                problem = f"{problem}, and {node.name} is up: it would switch off another machine" if node.up else ""
        return {**fencing.device_of(self.config, device), "from": self.node(None).name, "problem": problem}

    def device(self, name: str) -> FenceDevice:
        """The device of that name."""
        found = meant(name, self.config.fence_device_named, self.config.fence_devices.values())
        if found is None:
            raise Refused(reports.fence_device_not_found(name))
        return found


def _with_order(device: FenceDevice, changes: Mapping[str, PropertyValue | None]) -> FenceDevice:
    """The device with the Order that these changes give it; a value that is no number is for ``apply`` to refuse."""
    for name, value in changes.items():
        if name.casefold() == "order":
            default = FenceDevice(id=device.id, name="", node=device.node, agent="").order
            return replace(device, order=value if isinstance(value, int) else default)
    return device


def _verifies(changes: Mapping[str, PropertyValue | None], device: FenceDevice) -> bool:
    """Whether the device verifies after these changes; a value that is none is for ``apply`` to refuse."""
    given = [value for name, value in changes.items() if name.casefold() == "verify"]
    return bool(device.verify if not given else given[-1] is None or given[-1])
