"""Request handlers for network load balancing (NLB): the server side of the ``nlb`` command.

The desired state (parameters, rules, hosts, control commands) is stored in the resource's private properties. Each
update is conditional on the value that was read, so two administrators cannot silently overwrite each other. The actual
state comes from the local NLB host, the process that runs while the resource is online on this node; it knows the other
hosts from their heartbeats.

Without quorum, the node stores the control commands for its own host. They count as part of the desired state.
"""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Final, cast

from clussvc import api
from clussvc.admin.checks.network.nlb_deletion import resources_to_delete
from clussvc.admin.handlers.base import BadArgument, Handler, LocalChange, Refused
from clussvc.admin.handlers.dispatch import answers, makes
from clussvc.admin.handlers.support.probes import host_statuses
from clussvc.admin.views.dto import admin_addresses
from clussvc.admin.views.health import assess
from clussvc.admin.views.nlb_rows import dip_text, host_row, node_addresses, parameter_rows, rule_row
from clussvc.api.requests import Plain
from clussvc.diagnostics.observed import accepts_changes, is_current
from clussvc.diagnostics.status.farm_tolerance import farm_tolerance
from clussvc.diagnostics.status.nlb_health import (
    config_without_quorum,
    farm_row,
    farm_row_without_quorum,
    unknown_farm_row,
)
from clussvc.diagnostics.status.report import problem_rows
from clussvc.diagnostics.validate.nlb_findings import diagnose_farm
from clussvc.groups.autonomy.observation import with_host_states
from clussvc.groups.impact.load_balancing import unserved_farms
from clussvc.groups.impact.values import Impact, with_risks
from clussvc.model import reports
from clussvc.model.errors import ClusterError
from clussvc.model.ids import HostId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report
from clussvc.model.resources.resource_type import complete_private
from clussvc.model.security.risks import Risk
from clussvc.model.states import ResourceState
from clussvc.model.win32 import Win32
from clussvc.nlb.config.parameters import HostParameters, RuleNumber, parse_host
from clussvc.nlb.config.port_rule import FilteringMode, PortRule, RuleScope, parse_rule, parse_scope, sort_rules
from clussvc.nlb.config.properties import TYPE_NAME, NlbProperties, properties_digest, read_properties, with_profile
from clussvc.nlb.control import (
    HOST_COMMANDS,
    RULE_COMMANDS,
    AdminState,
    ControlStatus,
    HostAdminState,
    format_admin_states,
    run_command,
    status_of_host,
)
from clussvc.nlb.host_commands import with_host_lines
from clussvc.nlb.mac import mac_text
from clussvc.state import updates
from clussvc.state.farm_state import Farm, farm_of
from clussvc.state.instances import resource_instances
from clussvc.state.resources.addresses import parse_address
from clussvc.state.updates import Update

if TYPE_CHECKING:
    from clussvc.api.results.nlb import (
        FarmRow,
        NlbCluster,
        NlbConnections,
        NlbDecision,
        NlbDeletion,
        NlbDiagnosis,
        NlbDisplay,
        NlbHistory,
        NlbHostStatus,
        NlbParameters,
        NlbPortStatus,
        NlbReload,
        NlbRuleOnHost,
        NlbRuleStatus,
        NlbStatus,
        NlbVerdict,
    )

_NOT_RUNNING: Final = (ResourceState.OFFLINE, ResourceState.FAILED)
_STATES_AFTER: Final = {
    HostAdminState.STARTED: ("default", "converged", "converging", "disconnected"),
    HostAdminState.DRAINING: ("draining", "stopped", "disconnected"),
    HostAdminState.STOPPED: ("stopped", "disconnected"),
    HostAdminState.SUSPENDED: ("suspended",),
}
"""The states of a host that agree with each command."""


class NlbHandler(Handler):
    """Network load balancing (NLB) clusters."""

    # --- desired state ------------------------------------------------------------------------------------------------

    @answers(api.nlb.clusters)
    def clusters(self, name: str | None = None) -> list[NlbCluster]:
        found = [self.nlb_cluster(name)] if name else self.all_nlb_clusters()
        return [self._cluster(resource, instance) for resource, instance in found]

    @answers(api.nlb.judge)
    def judge(self, name: str, command: str, host: str, ports: str) -> list[NlbVerdict]:
        self._settle()
        resource, instance = self.nlb_cluster(name)
        results = self._command_results(name, instance, command, host, ports)
        alone = self._host_on_its_own(instance, [target for target, _, _ in results])
        draining = [target for target, _, _ in results if _is_draining(instance, target)]
        statuses = host_statuses(self.access, resource, instance) if draining else {}
        verdicts: list[NlbVerdict] = []
        for target, _, status in results:
            verdict: NlbVerdict = {"node": target.node, "id": int(target.host), "status": status.value}
            own = statuses.get(target.node, {}).get("hosts", ())
            has_drained = any((row["id"], row["state"]) == (target.host, "stopped") for row in own)
            if alone is not None and target != alone:
                verdict["status"] = int(Win32.NODE_DOWN)
            elif has_drained and status is ControlStatus.DRAIN_STOP:
                verdict["status"] = ControlStatus.OK.value
            elif has_drained and status is ControlStatus.ALREADY and command == "drainstop":
                verdict["stopped"] = True
            verdicts.append(verdict)
        return verdicts

    @makes(api.nlb.control)
    def control(self, name: str, command: str, host: str, ports: str) -> Update | LocalChange:
        self._settle()
        resource, instance = self.nlb_cluster(name)
        results = self._command_results(name, instance, command, host, ports)
        alone = self._host_on_its_own(instance, [target for target, _, _ in results])
        if alone is not None:
            results = [result for result in results if result[0] == alone]
        desired_states = {one.node: instance.desired_state_of(one.node) for one in instance.hosts}
        for one, after, status in results:
            if status.good:
                desired_states[one.node] = after
        if alone is not None:
            lines = format_admin_states({alone.node: desired_states[alone.node]})
            self.require_accepted(*self._risks_without_quorum(resource, instance, lines))
            self.notes.append(f"Without quorum, only {alone.node} takes the command. The cluster records it later.")
        if alone is None or self.in_batch:
            return self._set(resource, "HostStates", format_admin_states(desired_states))

        def commanded(state: AdminState) -> AdminState:
            return run_command(state, command, instance.cluster.rules, _scope_of(command, ports))[0]

        return LocalChange(lambda: self.access.keep_host_command(resource.id, commanded, self.author))

    def _settle(self) -> None:
        """Let the log catch up with this node's hosts, so that a later command is not overwritten by an earlier one."""
        view = self.access.view()
        if not self.in_batch and (view.host_states or not accepts_changes(view)):
            self.end_turn()
            self.access.settle_host_commands()

    def _host_on_its_own(self, instance: NlbProperties, targets: Sequence[HostParameters]) -> HostParameters | None:
        """Return this node's host if it is among the targets, and has to take a command without the log."""
        view = self.access.view()
        if view.read_only_switch or self.caller.operation or (accepts_changes(view) and not view.host_states):
            return None
        own = instance.host(self.node(None).name)
        return own if own in targets else None

    def _risks_without_quorum(self, resource: Resource, instance: NlbProperties, lines: Sequence[str]) -> list[Risk]:
        """Return the risks of new ``HostStates`` lines, counting only the hosts that this node reaches."""
        view = self.access.view()
        statuses = host_statuses(self.access, resource, instance)
        before = config_without_quorum(self.config, view, resource, statuses)
        cautions = unserved_farms(before, with_host_states(before, {resource.id: lines}))
        return list(with_risks(Impact(warnings=tuple(cautions)), ()).risks)

    @makes(api.nlb.edit_rules)
    def edit_rules(self, name: str, what: str, rule: str, bound_to: str = "", probe: str = "") -> Update:
        resource, instance = self.nlb_cluster(name)
        known = {one.title.casefold(): one for one in instance.cluster.rules}
        if what == "remove":
            named = parse_rule(" ".join([*rule.split()[:3], FilteringMode.DISABLED.value]))
            title = named.title.casefold() if isinstance(named, PortRule) else ""
            if title not in known:
                found = ", ".join(f"'{one.title}'" for one in instance.cluster.rules)
                raise Refused(_not_found(f"There is no port rule {rule!r}; the rules are: {found}."))
            del known[title]
        else:
            parsed = self._rule(rule, bound_to, probe)
            if what == "add" and parsed.title.casefold() in known:
                raise BadArgument("Port rule '{rule}' already exists; use 'set' to replace it.", rule=parsed.title)
            if what == "set" and parsed.title.casefold() not in known:
                raise Refused(_not_found(f"There is no port rule '{parsed.title}'; use 'add' to create it."))
            if what not in ("add", "set"):
                raise BadArgument("Unknown action {what!r}; use add, remove or set.", what=what)
            known[parsed.title.casefold()] = parsed
        return self._set(resource, "PortRules", tuple(one.text() for one in sort_rules(known.values())))

    def _rule(self, text: str, bound_to: str, probe: str) -> PortRule:
        parsed = parse_rule(f"{text} probe={shlex.quote(probe)}" if probe else text)
        if isinstance(parsed, str):
            raise BadArgument(parsed)
        parsed = replace(parsed, resource=bound_to or parsed.resource)
        if parsed.resource:
            parsed = replace(parsed, resource=self.resource(parsed.resource).name)
        return parsed

    @makes(api.nlb.set_weight)
    def set_weight(self, name: str, node: str, ports: str, value: str) -> Update:
        resource, instance = self.nlb_cluster(name)
        one = self._find_host(instance, node)
        scope = _scope(ports)
        selected = [rule for rule in instance.cluster.rules if scope.matches(rule)]
        if not selected:
            raise Refused(_not_found(f"No port rule contains {ports}."))
        single = {rule.mode is FilteringMode.SINGLE for rule in selected}
        if len(single) != 1:
            raise BadArgument("{ports} matches rules with different filtering modes; select one rule.", ports=ports)
        kind = "handling" if single == {True} else "weight"
        former = one.handling if kind == "handling" else one.weights
        others = tuple(each for each in former if each.scope != scope)
        if value.casefold() in ("equal", "default"):
            changed = others
        elif value.isdecimal() and len(value) <= 3:
            changed = (*others, RuleNumber(scope=scope, number=int(value)))
        else:
            raise BadArgument("{value!r} is neither a number nor 'equal'.", value=value)
        one = replace(one, handling=changed) if kind == "handling" else replace(one, weights=changed)
        return self._set_hosts(resource, instance, [*(each for each in instance.hosts if each.node != one.node), one])

    @makes(api.nlb.add_host)
    def add_host(self, name: str, node: str, priority: str = "", dip: str = "") -> Update:
        resource, instance = self.nlb_cluster(name)
        member = self.node(node)
        if instance.host(member.name) is not None:
            raise BadArgument("{member} is already a host of {address}.", member=member.name, address=instance.address)
        used = {one.host for one in instance.hosts}
        number = priority or str(next(each for each in range(1, 99) if HostId(each) not in used))
        parsed = parse_host(f"{member.name} priority={number}" + (f" dip={dip}" if dip else ""))
        if isinstance(parsed, str):
            raise BadArgument(parsed)
        parameters = self._set_hosts(resource, instance, [*instance.hosts, parsed])
        if resource.possible_owners is None or member.id in resource.possible_owners:
            return parameters
        return updates.Batch(updates=(parameters, updates.AddPossibleOwner(resource=resource.id, node=member.id)))

    @makes(api.nlb.remove_host)
    def remove_host(self, name: str, node: str) -> Update:
        resource, instance = self.nlb_cluster(name)
        one = self._find_host(instance, node)
        if len(instance.hosts) == 1:
            raise BadArgument(
                "{node} is the last host of {address}; delete the resource instead.",
                node=one.node,
                address=instance.address,
            )
        left = [each for each in instance.hosts if each.node != one.node]
        parameters = self._set_hosts(resource, instance, left)
        member = self.config.node_named(one.node)
        possible = resource.possible_owners
        if member is None or (possible is not None and member.id not in possible):
            return parameters
        return updates.Batch(updates=(parameters, updates.RemovePossibleOwner(resource=resource.id, node=member.id)))

    @answers(api.nlb.deletion)
    def deletion(self, name: str, whole_group: bool = False) -> NlbDeletion:
        farm = self._farm(name)
        doomed = [each.name for each in resources_to_delete(self.config, farm.resource, whole_group=whole_group)]
        group = self.config.groups[farm.resource.group]
        kept = [each.name for each in self.config.resources_of(group.id) if each.name not in doomed]
        return {
            "name": farm.resource.name,
            "cluster_ip": str(farm.properties.address),
            "group": group.name,
            "deletes_group": not kept and group.id != self.config.default_group,
            "resources": doomed,
            "kept": kept,
            "serving": farm.serving(),
        }

    @makes(api.nlb.delete)
    def delete(self, name: str, whole_group: bool = False) -> Update:
        doomed = resources_to_delete(self.config, self.nlb_cluster(name)[0], whole_group=whole_group)
        deletions = tuple(updates.DeleteResource(resource=each.id) for each in doomed)
        return updates.Batch(updates=deletions, whole=True) if deletions[1:] else deletions[0]

    def _set_hosts(self, resource: Resource, instance: NlbProperties, hosts: list[HostParameters]) -> Update:
        ordered = sorted(hosts, key=lambda one: (one.host, one.node))
        return self._set(resource, "HostParameters", tuple(one.text() for one in ordered))

    def _set(self, resource: Resource, name: str, value: tuple[str, ...]) -> Update:
        """Set a property, provided that it has not changed since it was read."""
        return updates.SetResourceProperties(
            resource=resource.id, private={name: value}, expected_private={name: resource.private.get(name)}
        )

    # --- actual state -------------------------------------------------------------------------------------------------

    @answers(api.nlb.status)
    def status(self, name: str) -> NlbStatus:
        resource, instance = self.nlb_cluster(name)
        return self._status(resource, instance)

    @answers(api.nlb.health)
    def health(self, name: str | None = None) -> list[FarmRow]:
        names = [name] if name else [resource.name for resource, _ in self.all_nlb_clusters()]
        farms = [self._farm(farm_name) for farm_name in names]
        return [{**self._health_of(farm), "controls": self._controllable(farm)} for farm in farms]

    def _controllable(self, farm: Farm) -> list[str]:
        """Return the hosts that this node can send control commands to."""
        if accepts_changes(self.access.view()):
            return [host.node for host in farm.hosts]
        alone = self._host_on_its_own(farm.properties, farm.properties.hosts)
        return [] if alone is None else [alone.node]

    def _health_of(self, farm: Farm) -> FarmRow:
        config = self.config
        view = self.access.view()
        if not is_current(view) and not config.groups[farm.resource.group].autonomous:
            return unknown_farm_row(config, farm, self.node(None).name)
        statuses = host_statuses(self.access, farm.resource, farm.properties)
        if not is_current(view):
            return farm_row_without_quorum(config, view, farm.resource, statuses)
        return farm_row(config, farm, {node.casefold(): status for node, status in statuses.items()})

    @answers(api.nlb.port_status)
    def port_status(self, name: str, ports: str) -> NlbPortStatus:
        resource, instance = self.nlb_cluster(name)
        scope = _scope(ports)
        live, _ = self._query_host(resource, {"ask": "status"})
        status = self._status(resource, instance)
        rules: list[NlbRuleStatus] = [
            {"title": rule.title, "hosts": [self._rule_on(instance, rule, host, live) for host in status["hosts"]]}
            for rule in instance.cluster.rules
            if scope.matches(rule)
        ]
        return {**status, "rules": rules, "packets": live.get("packets")}

    def _rule_on(self, instance: NlbProperties, rule: PortRule, host: NlbHostStatus, live: Plain) -> NlbRuleOnHost:
        known = next((one for one in live.get("rules", ()) if one["title"] == rule.title), None)
        adjectives = {"enable": "enabled", "disable": "disabled", "drain": "draining"}
        state = adjectives[instance.desired_state_of(host["node"]).of(rule).value]
        because = ""
        weight = share = None
        if rule.mode is FilteringMode.DISABLED:
            state, because = "disabled", "The rule is disabled on all hosts."
        if known is not None:
            share = known["buckets"].get(str(host["id"]), 0)
            if host["here"]:
                state, because, weight = known["state"], known["because"], known["weight"]
        return {
            "id": host["id"],
            "node": host["node"],
            "dip": host["dip"],
            "state": state,
            "because": because,
            "weight": weight,
            "buckets": share,
            "packets": live.get("packets", {}).get("by_rule", {}).get(rule.title) if host["here"] else None,
        }

    @answers(api.nlb.params)
    def params(self, name: str) -> NlbParameters:
        resource, instance = self.nlb_cluster(name)
        here = self.node(None).name
        live, _ = self._query_host(resource, {"ask": "status"})
        return {
            "parameters": parameter_rows(instance, here, live=bool(live)),
            "rules": [rule_row(instance, rule, here) for rule in instance.cluster.rules],
            "statistics": dict(live.get("statistics", {})),
        }

    @answers(api.nlb.display)
    def display(self, name: str) -> NlbDisplay:
        resource, instance = self.nlb_cluster(name)
        here = self.node(None).name
        live, _ = self._query_host(resource, {"ask": "status"})
        return {
            "parameters": parameter_rows(instance, here, live=bool(live)),
            "rules": [rule_row(instance, rule, here) for rule in instance.cluster.rules],
            "events": list(live.get("events", ())),
            "addresses": [str(vip) for vip in instance.cluster.all_vips],
            "packets": live.get("packets"),
            **self._status(resource, instance),
        }

    @answers(api.nlb.reload)
    def reload(self, name: str) -> NlbReload:
        resource, _ = self.nlb_cluster(name)
        live, detail = self._query_host(resource, {"ask": "status"})
        wanted = properties_digest(self._private(resource))
        in_use = live.get("parameters_digest") == wanted
        because = detail or live.get("parameters_trouble") or "The new parameters are being applied."
        return {"in_use": in_use, "because": "" if in_use else because}

    @answers(api.nlb.connections)
    def connections(self, name: str) -> NlbConnections:
        resource, _ = self.nlb_cluster(name)
        return cast("NlbConnections", self._require_answer(resource, {"ask": "connections"}))

    @answers(api.nlb.history)
    def history(self, name: str) -> NlbHistory:
        resource, _ = self.nlb_cluster(name)
        return {"steps": list(self._require_answer(resource, {"ask": "status"}).get("history", ()))}

    @answers(api.nlb.explain)
    def explain(self, name: str, protocol: str, client: str, server: str, flags: str = "") -> NlbDecision:
        resource, instance = self.nlb_cluster(name)
        request = {"ask": "explain", "protocol": protocol, "client": client, "server": server, "flags": flags}
        return cast("NlbDecision", {"cluster_ip": str(instance.address), **self._require_answer(resource, request)})

    @answers(api.nlb.diagnose)
    def diagnose(self, name: str) -> NlbDiagnosis:
        resource = self.resource(name) if self.config.resource_named(name) else self.nlb_cluster(name)[0]
        instance, invalid = self._read(resource)
        config, statuses = self.config, host_statuses(self.access, resource, instance)
        assessment = assess(self.access, config, self.access.view())
        is_autonomous = config.groups[resource.group].autonomous
        if is_autonomous and not assessment.is_current:
            config = config_without_quorum(config, assessment.view, resource, statuses)
        problems = diagnose_farm(assessment, config, resource, invalid, statuses)
        farm = farm_of(config, resource) if is_autonomous or assessment.is_current else None
        tolerance = farm_tolerance(config, farm).text if farm is not None else ""
        findings = [problem.with_next_step for problem in problems]
        return {
            "cluster": resource.name,
            "findings": findings,
            "tolerance": tolerance,
            "problems": problem_rows(problems),
        }

    @answers(api.nlb.host_list)
    def host_list(self) -> list[str]:
        return admin_addresses(self.config)

    # --- helpers ----------------------------------------------------------------------------------------------------

    def all_nlb_clusters(self) -> list[tuple[Resource, NlbProperties]]:
        """Return all NLB clusters whose properties can be parsed, in order of creation."""
        found = []
        for resource in self.config.resources.values():
            if resource.type == TYPE_NAME and resource.instance_of is None:
                instance, _ = self._read(resource)
                if instance is not None:
                    found.append((resource, instance))
        return found

    def nlb_cluster(self, name: str) -> tuple[Resource, NlbProperties]:
        """Return the NLB cluster with that address, full name or resource name. Raises Refused."""
        wanted = name.strip().casefold()
        address = parse_address(wanted)
        everything = self.all_nlb_clusters()
        for resource, instance in everything:
            names = {resource.name.casefold(), instance.cluster.name.casefold()}
            if wanted in names or (address is not None and address in instance.cluster.all_vips):
                return resource, instance
        named = self.config.resource_named(name)
        if named is not None and named.type == TYPE_NAME:
            raise Refused(reports.not_configured(named.name, "; ".join(self._read(named)[1])))
        listed = ", ".join(f"{instance.address} ({resource.name})" for resource, instance in everything) or "none"
        raise Refused(_not_found(f"There is no load-balanced cluster {name!r}; the clusters are: {listed}."))

    def _farm(self, name: str) -> Farm:
        resource, _ = self.nlb_cluster(name)
        farm = farm_of(self.config, self._as_commanded(resource))
        assert farm is not None, "nlb_cluster has parsed the same properties"
        return farm

    def _as_commanded(self, resource: Resource) -> Resource:
        """Return the farm with the commands that this node's host has taken without quorum."""
        return with_host_lines(resource, self.access.view().host_states.get(resource.id, ()))

    def _read(self, resource: Resource) -> tuple[NlbProperties | None, tuple[str, ...]]:
        return read_properties(self._private(resource))

    def _private(self, resource: Resource) -> Mapping[str, PropertyValue]:
        private = with_profile(self._as_commanded(resource).private, self.config.timing.profile)
        return complete_private(self.type_info(TYPE_NAME), private)

    def _cluster(self, resource: Resource, instance: NlbProperties) -> NlbCluster:
        _, problems = self._read(resource)
        here = self.node(None).name
        return {
            "name": resource.name,
            "group": self.config.groups[resource.group].name,
            "here": here,
            "cluster_ip": str(instance.address),
            "prefix": instance.cluster.address.prefix,
            "vips": [str(vip) for vip in instance.cluster.all_vips],
            "full_name": instance.cluster.name,
            "mode": instance.cluster.mode.value,
            "mac": mac_text(instance.cluster.link_address()),
            "buckets": instance.cluster.bucket_count,
            "rules": [rule_row(instance, rule, here) for rule in instance.cluster.rules],
            "hosts": [host_row(self.config, instance, one) for one in instance.hosts],
            "problems": list(problems),
        }

    def _command_results(
        self, name: str, instance: NlbProperties, command: str, host: str, ports: str
    ) -> list[tuple[HostParameters, AdminState, ControlStatus]]:
        if command not in (*HOST_COMMANDS, *RULE_COMMANDS):
            raise BadArgument("{command!r} is not a control command.", command=command)
        hosts = [self._find_host(instance, host, name)] if host else instance.hosts
        if not hosts:
            raise Refused(_not_found(f"{instance.address} has no hosts; 'cluster nlb add-host' adds one."))
        scope = _scope_of(command, ports)
        result = []
        for one in hosts:
            after, status = run_command(instance.desired_state_of(one.node), command, instance.cluster.rules, scope)
            result.append((one, after, status))
        return result

    def _find_host(self, instance: NlbProperties, wanted: str, name: str = "") -> HostParameters:
        """Return the host with that number, node name, dedicated address or node address; ``0`` is the default host."""
        if wanted == "0" and name:
            resource, _ = self.nlb_cluster(name)
            wanted = str(self._require_answer(resource, {"ask": "status"})["default_host"])
        for one in instance.hosts:
            if wanted.casefold() in (str(one.host), one.node.casefold(), dip_text(one).split("/")[0] or None):
                return one
        address = parse_address(wanted)
        for one in instance.hosts:
            if address is not None and address in map(parse_address, node_addresses(self.config, one)):
                return one
        listed = ", ".join(f"{one.host} ({one.node})" for one in instance.hosts) or "none"
        raise Refused(_not_found(f"{instance.address} has no host {wanted!r}; its hosts are: {listed}."))

    def _status(self, resource: Resource, instance: NlbProperties) -> NlbStatus:
        live, detail = self._query_host(resource, {"ask": "status"})
        live_hosts = {one["id"]: one for one in live.get("hosts", ())}
        here = self.node(None).name
        # A converged host receives heartbeats from every other active host, including those that are draining.
        participates = any(one["state"] in ("default", "converged") for one in live_hosts.values())
        hosts = []
        for one in instance.hosts:
            desired = instance.desired_state_of(one.node).host
            state = {"state": "unknown", "members": [], "entered": 0, "because": ""} | live_hosts.get(int(one.host), {})
            if state["state"] == "unknown":
                state |= self._inferred_state(resource, one, desired, silent=participates)
            elif one.node == here and live.get("command", desired.value) != desired.value:
                state |= _state_before_command(state["state"], desired)
            state |= {"id": int(one.host), "node": one.node, "dip": dip_text(one), "here": one.node == here}
            state["status"] = status_of_host(state["state"]).value
            hosts.append(cast("NlbHostStatus", state))
        return {
            "cluster_ip": str(instance.address),
            "name": resource.name,
            "from": here,
            "default_host": live.get("default_host", 0),
            "hosts": hosts,
            "detail": detail,
        }

    def _inferred_state(
        self, resource: Resource, one: HostParameters, desired: HostAdminState, *, silent: bool
    ) -> Plain:
        """Infer the state of a host from which the local host receives no heartbeats.

        ``silent`` is true if the local host would receive them if they were sent.
        """
        if desired is HostAdminState.SUSPENDED:
            return {"state": "suspended"}
        if desired is HostAdminState.STOPPED or (silent and desired is HostAdminState.DRAINING):
            return {"state": "stopped"}
        node, view = self.config.node_named(one.node), self.access.view()
        member = None if node is None else self._member_on(resource, node.id)
        if node is None or member is None:
            return {"state": "stopped"}
        is_running = node.up and self.config.groups[member.group].owned == node.id and member.state not in _NOT_RUNNING
        state = member.state if is_running else None
        if not is_current(view) and desired is HostAdminState.STARTED:
            # The states in the log may be older than the last boot.
            held = view.held.get(member.id)
            state = None if held is None else held.state
            is_running = member.persistent_state and state is not ResourceState.FAILED
        if not is_running:
            return {"state": "stopped"}
        if node.id == view.node and state is ResourceState.ONLINE_PENDING and desired is HostAdminState.STARTED:
            return {"state": "converging", "because": "The host is starting."}
        return {"because": "the local host is not active, or receives no heartbeats from that host"}

    def _member_on(self, resource: Resource, node: int) -> Resource | None:
        """Return the resource, or its instance, that a node owns or has owned last."""
        for member in resource_instances(self.config, resource) or [resource]:
            if self.config.groups[member.group].owner == node:
                return member
        return None

    def _query_host(self, resource: Resource, question: Plain) -> tuple[Plain, str]:
        """Return the local host's reply and an empty string, or an empty reply and the error."""
        try:
            return dict(self.access.ask_balancer(resource.id, question)), ""
        except ClusterError as error:
            return {}, f"{error.message}."

    def _require_answer(self, resource: Resource, request: Plain) -> Plain:
        answer, reason = self._query_host(resource, request)
        if reason:
            raise Refused(Report(code="host-not-running", status=ControlStatus.STOPPED.value, message=reason))
        if "refused" in answer:
            raise BadArgument(str(answer["refused"]))
        return answer


def _state_before_command(state: str, desired: HostAdminState) -> Plain:
    """Return the changes to the row of the local host while it has not applied its last command."""
    if state in _STATES_AFTER[desired]:
        return {}
    if desired is HostAdminState.STARTED:
        return {"state": "converging", "because": "The host is starting."}
    # It may still take traffic, so it must not be reported as stopped.
    return {"state": "unknown", "because": f"it has not applied the command '{desired.value}' yet"}


def _is_draining(instance: NlbProperties, host: HostParameters) -> bool:
    return instance.desired_state_of(host.node).host is HostAdminState.DRAINING


def _scope(ports: str) -> RuleScope:
    scope = parse_scope(ports)
    if scope is None:
        raise BadArgument("{ports!r} is not a port rule selector; use PORT, VIP:PORT, all:PORT or all.", ports=ports)
    return scope


def _scope_of(command: str, ports: str) -> RuleScope:
    """Return the rules that a control command selects. The commands for a whole host ignore ``ports``."""
    return _scope(ports if command in RULE_COMMANDS else "all")


def _not_found(message: str) -> Report:
    return Report(code="nlb-not-found", status=ControlStatus.NOT_FOUND.value, message=message)
