"""The API object Fence: fence devices (STONITH)."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from clussvc import api
from clussvc.admin import fencing
from clussvc.admin.checks.names import resolve_name
from clussvc.admin.checks.quorum.tie_fencing import power_refusal
from clussvc.admin.checks.storage.unprotected_disks import stranded_notes
from clussvc.admin.handlers.base import BadArgument, DeferredUpdate, Handler, Refused, raise_if_refused
from clussvc.admin.handlers.dispatch import answers, makes
from clussvc.admin.handlers.support.properties import common_changes_of, common_rows, private_rows
from clussvc.admin.values import private_changes
from clussvc.api.support.arguments import Assigned
from clussvc.diagnostics.rules.two_nodes import tie_warnings
from clussvc.model import reports
from clussvc.model.errors import ClusterError
from clussvc.model.ids import FenceDeviceId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.fence_devices import FenceDevice
from clussvc.model.properties.changes import common_changes
from clussvc.model.properties.reading import kind_of
from clussvc.model.reports import Report
from clussvc.model.security.secrets import looks_secret
from clussvc.state import updates
from clussvc.state.apply.fencing import delete_fence_device, set_fence_device_properties
from clussvc.state.nodes.fence_levels import order_questions
from clussvc.state.result import Accepted, Result
from clussvc.state.secret_values import wholly_secret
from clussvc.state.updates import Update

if TYPE_CHECKING:
    from clussvc.api.results.objects import FenceAgent, FenceDeviceRow, FenceParameter, FenceTest, PropertyRow


class FenceHandler(Handler):
    """Fence devices, which power nodes off."""

    @answers(api.fence.status)
    def status(self, name: str | None = None) -> list[FenceDeviceRow]:
        config = self.config
        devices = [self.device(name)] if name else config.fence_devices.values()
        ordered = sorted(devices, key=lambda one: (one.node, one.order))
        return [fencing.device_of(config, device) for device in ordered]

    @answers(api.fence.properties)
    def properties(self, name: str | None = None) -> list[PropertyRow]:
        return common_rows([self.device(name)] if name else self.config.fence_devices.values())

    @answers(api.fence.private)
    def private(self, name: str | None = None) -> list[PropertyRow]:
        devices = [self.device(name)] if name else self.config.fence_devices.values()
        return [line for device in devices for line in private_rows(self.config, device, device.name)]

    @answers(api.fence.order_warnings)
    def order_warnings(self) -> list[str]:
        return [f"{text} {remedy}" for text, remedy in order_questions(self.config)]

    @answers(api.fence.agents)
    def agents(self) -> list[str]:
        return [each for each in self.access.fence_agents() if each not in fencing.NOT_FENCE_AGENTS]

    @answers(api.fence.agent)
    def agent(self, name: str) -> FenceAgent:
        used = {each.agent for each in self.config.fence_devices.values()}
        if name not in used and name not in self.access.fence_agents():
            raise BadArgument("The fence agent {name!r} is not installed on this node.", name=name[:100])
        known = self.access.fence_agent(name)
        # The parameter that selects the machine defaults to the node's name.
        required = known.required - {known.machine_parameter}
        parameters: list[FenceParameter] = [
            {
                "name": each.name,
                "doc": each.doc,
                "default": each.default,
                "choices": list(each.choices),
                "required": each.name in required,
                "secret": looks_secret(each.name),
            }
            for each in known.help
        ]
        return {"description": known.description, "parameters": parameters}

    @makes(api.fence.create)
    def create(
        self,
        name: str,
        node: str,
        agent: str,
        common: list[Assigned] | None = None,
        private: list[Assigned] | None = None,
    ) -> Any:
        target, name = self.node(node), self.new_name("fence device", name)
        owner = target.id
        blank = FenceDevice(id=FenceDeviceId(""), name=name, node=owner, agent=agent)
        changes = common_changes_of(blank, common or [], [])
        parameters = raise_if_refused(private_changes(f"fence device {name!r}", {}, None, private or [], []))
        known = self.access.fence_agent(agent)
        parameters = raise_if_refused(
            fencing.canonical_parameters(known, f"fence device {name!r}", agent, target.name, parameters)
        )
        parameters = fencing.complete_parameters(known, target.name, parameters)
        wanted = _with_common(blank, changes, self.config.level)
        raise_if_refused(fencing.check_verification(known, wanted))
        raise_if_refused(fencing.check_parameters(self.access, known, blank, parameters))
        if self.config.fencing_tie_breaker:
            raise_if_refused(power_refusal(self.access, [blank]))
        if "timeout" not in map(str.casefold, changes) and (timeout_ms := fencing.slow_timeout_ms(known, parameters)):
            changes = {**changes, "Timeout": timeout_ms}
            self.notes.append(f"Fence device {name} gets Timeout={timeout_ms}, because {agent} may take that long.")
        self.notes += fencing.level_notes(self.config, wanted)
        self.notes += fencing.agent_notes(self.config, known, _with_parameters(blank, parameters))
        return DeferredUpdate(
            lambda identifier: updates.CreateFenceDevice(
                device=FenceDeviceId(identifier),
                name=name,
                node=owner,
                agent=agent,
                common=changes,
                private=parameters,
            )
        )

    @makes(api.fence.delete)
    def delete(self, name: str) -> Update:
        update = updates.DeleteFenceDevice(device=self.device(name).id)
        self._warn_of_lost_fencing(delete_fence_device(self.config, update))
        return update

    @makes(api.fence.set_properties)
    def set_properties(self, name: str, assigned: list[Assigned], reset: list[str]) -> Update:
        device = self.device(name)
        changes = common_changes_of(device, assigned, reset)
        wanted = _with_common(device, changes, self.config.level)
        if wanted.verify and not device.verify:
            raise_if_refused(fencing.check_verification(self.access.fence_agent(device.agent), wanted))
        if wanted.order != device.order:
            self.notes += fencing.level_notes(self.config, wanted)
        update = updates.SetFenceDeviceProperties(device=device.id, common=changes)
        self._warn_of_lost_fencing(set_fence_device_properties(self.config, update))
        return update

    def _warn_of_lost_fencing(self, result: Result) -> None:
        """Add a note if the change leaves a node that a tie or a failover needs to fence, but cannot."""
        if isinstance(result, Accepted):
            self.notes += [f"{each}." for each in tie_warnings(result.config) if each not in tie_warnings(self.config)]
            self.notes += stranded_notes(self.config, result.config)

    @makes(api.fence.set_private)
    def set_private(self, name: str, assigned: list[Assigned], reset: list[str]) -> Update:
        device = self.device(name)
        owner, node = f"fence device {device.name!r}", self.config.node_name(device.node)
        hidden = {name.casefold() for name in wholly_secret(self.config, device)}
        parameters = raise_if_refused(private_changes(owner, device.private, None, assigned, reset, hidden))
        known = self.access.fence_agent(device.agent)
        parameters = raise_if_refused(fencing.canonical_parameters(known, owner, device.agent, node, parameters))
        bad = fencing.check_parameters(self.access, known, device, {**device.private, **parameters})
        # Parameters that were already invalid may be fixed one at a time.
        if bad is not None and fencing.check_parameters(self.access, known, device, device.private) is None:
            raise Refused(bad)
        changed = _with_parameters(device, parameters)
        self.notes += fencing.agent_notes(self.config, known, changed)
        if (timeout_ms := fencing.slow_timeout_ms(known, changed.private) or 0) > device.timeout_ms:
            self.notes.append(f"{device.agent} may take longer than the Timeout of {owner}. Set Timeout={timeout_ms}.")
        return updates.SetFenceDeviceProperties(device=device.id, private=parameters)

    @answers(api.fence.test)
    def test(self, name: str) -> FenceTest:
        device = self.device(name)
        node = self.config.nodes[device.node]
        problem = ""
        try:
            self.access.use_fence_device(device, "monitor", min(device.timeout_ms, fencing.MANUAL_TIMEOUT_MS))
        except ClusterError as error:
            problem = error.message
            if error.code == "fence-says-off":
                problem = (
                    f"{problem}, but {node.name} is up, so the device would power off another machine"
                    if node.up
                    else ""
                )
        return {**fencing.device_of(self.config, device), "from": self.node(None).name, "problem": problem}

    def device(self, name: str) -> FenceDevice:
        """Return the device with that name."""
        found = resolve_name(name, self.config.fence_device_named, self.config.fence_devices.values())
        if found is None:
            raise Refused(reports.fence_device_not_found(name))
        return found


def _with_parameters(device: FenceDevice, changes: Mapping[str, PropertyValue | None]) -> FenceDevice:
    """Return the device with its agent parameters after these changes."""
    merged = {**device.private, **changes}
    return replace(device, private={name: value for name, value in merged.items() if value is not None})


def _with_common(device: FenceDevice, changes: Mapping[str, PropertyValue | None], level: int) -> FenceDevice:
    """Return the device with its common properties after these changes. ``apply`` refuses invalid ones."""
    attributes: dict[str, Any] | Report = common_changes(kind_of(device), "", changes, level=level)
    return device if isinstance(attributes, Report) else replace(device, **attributes)
