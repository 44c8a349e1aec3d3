"""Dispatch table from each update type to its handler. :mod:`clussvc.state.apply.entry` has the
common rules.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Final

from clussvc.model.config import Config
from clussvc.state import defaults, rollouts, updates
from clussvc.state.apply import (
    checkpoints,
    cluster,
    constraints,
    fencing,
    groups,
    maintenance_mode,
    members,
    nodes,
    notices,
    operations,
    ownership,
    relations,
    resource_types,
    resources,
    restart,
    states,
    suspension,
)
from clussvc.state.apply.credentials import api_tokens, certificates
from clussvc.state.apply.network import networks
from clussvc.state.apply.outages import interruptions
from clussvc.state.apply.outages.node import report_node_outage
from clussvc.state.apply.quorum import access, change, timing, witness
from clussvc.state.apply.replicas import sync_set
from clussvc.state.expectations import expect_value
from clussvc.state.result import Result
from clussvc.state.stops import report_stops

HANDLERS: Final[Mapping[type[Any], Callable[[Config, Any], Result]]] = {
    updates.CreateGroup: groups.create_group,
    updates.DeleteGroup: groups.delete_group,
    updates.SetGroupProperties: groups.set_group_properties,
    updates.SetPreferredOwners: groups.set_preferred_owners,
    updates.OnlineGroup: groups.online_group,
    updates.ReportLeaseNeed: timing.report_lease_need,
    updates.ReportStall: timing.report_stall,
    updates.ReportQuorumAccess: access.report_quorum_access,
    updates.SetMaintenanceMode: maintenance_mode.set_maintenance_mode,
    updates.RotateKeys: certificates.rotate_keys,
    updates.RecordAudit: certificates.record_audit,
    updates.RevokeCertificate: certificates.revoke_certificate,
    updates.RevokeApiToken: api_tokens.revoke_api_token,
    updates.ClearFailures: groups.clear_failures,
    updates.OfflineGroup: groups.offline_group,
    updates.AllowStart: constraints.allow_start,
    updates.CancelMove: ownership.cancel_move,
    updates.GroupReleased: ownership.group_released,
    updates.CreateResource: resources.create_resource,
    updates.DeleteResource: resources.delete_resource,
    updates.SetResourceProperties: resources.set_resource_properties,
    updates.OnlineResource: resources.online_resource,
    updates.OfflineResource: resources.offline_resource,
    updates.FailResource: resources.fail_resource,
    updates.RestartResources: restart.restart_resources,
    updates.AddDependency: relations.add_dependency,
    updates.SetAlternatives: relations.set_alternatives,
    updates.RemoveDependency: relations.remove_dependency,
    updates.AddPossibleOwner: relations.add_possible_owner,
    updates.RemovePossibleOwner: relations.remove_possible_owner,
    updates.SetAllOwners: relations.set_all_owners,
    updates.MoveResource: relations.move_resource,
    updates.ReportOverlaps: suspension.report_overlaps,
    updates.ReportSuspensions: suspension.report_suspensions,
    updates.ReportServing: states.report_serving,
    updates.ReportStartTime: suspension.report_start_time,
    updates.ResourcesStable: notices.resources_stable,
    updates.SetResourceWarning: notices.set_resource_warning,
    updates.ReportStops: report_stops,
    updates.ReportAutonomousRun: notices.report_autonomous_run,
    updates.ReportResourceEvent: notices.report_resource_event,
    updates.ReportReloadFailure: notices.report_reload_failure,
    updates.NodeSettled: nodes.node_settled,
    updates.FencingFailed: nodes.fencing_failed,
    updates.CancelFencing: fencing.cancel_fencing,
    updates.ReportUnfencing: fencing.report_unfencing,
    updates.SetSelfFencing: fencing.set_self_fencing,
    updates.ReportSelfFencing: fencing.report_self_fencing,
    updates.ReportNodeFault: nodes.report_node_fault,
    updates.ClearQuarantine: nodes.clear_quarantine,
    updates.ReportInterruption: interruptions.report_interruption,
    updates.ClearInterruptions: interruptions.clear_interruptions,
    updates.CreateFenceDevice: fencing.create_fence_device,
    updates.RecordFencing: fencing.record_fencing,
    updates.DeleteFenceDevice: fencing.delete_fence_device,
    updates.SetFenceDeviceProperties: fencing.set_fence_device_properties,
    updates.EndWaits: suspension.end_waits,
    updates.AdoptDefaults: defaults.adopt_defaults,
    updates.StopNode: nodes.stop_node,
    updates.PauseNode: nodes.pause_node,
    updates.WithholdGroups: nodes.withhold_groups,
    updates.ResumeNode: nodes.resume_node,
    updates.SetNodeAttributes: nodes.set_node_attributes,
    updates.SetNodeProperties: nodes.set_node_properties,
    updates.AdmitNode: members.admit_node,
    updates.SetNodeAddresses: members.set_node_addresses,
    updates.SetVoter: members.set_voter,
    updates.EvictNode: members.evict_node,
    updates.RemoveNode: members.remove_node,
    updates.SetNetworkProperties: networks.set_network_properties,
    updates.SetNetworkPriorities: networks.set_network_priorities,
    updates.ReportInterfaces: networks.report_interfaces,
    updates.Rename: cluster.rename,
    updates.RecordUndo: cluster.record_undo,
    updates.ExpectValue: expect_value,
    updates.SetAlertState: cluster.set_alert_state,
    updates.SetLevel: cluster.set_level,
    updates.SetQuorum: change.set_quorum,
    updates.SetWitness: witness.set_witness,
    updates.SetWitnessCredential: witness.set_witness_credential,
    updates.OpenWitness: witness.open_witness,
    updates.CloseWitness: witness.close_witness,
    updates.DropVote: witness.drop_vote,
    updates.RegisterType: resource_types.register_type,
    updates.DeleteType: resource_types.delete_type,
    updates.SetTypeProperties: resource_types.set_type_properties,
    updates.ReportMissingTypes: resource_types.report_missing_types,
    updates.SetSyncSet: sync_set.set_sync_set,
    updates.ReportReplicaStatus: sync_set.report_replica_status,
    updates.ForcePrimary: sync_set.force_primary,
    updates.ReportListenerFaults: resource_types.report_listener_faults,
    updates.ReportUnmetDuties: resource_types.report_unmet_duties,
    updates.ReportSecondCopies: resource_types.report_second_copies,
    updates.ReportUnready: resource_types.report_unready,
    updates.SetCheckpoints: checkpoints.set_checkpoints,
    updates.SaveCheckpoint: checkpoints.save_checkpoint,
    updates.CancelOperation: operations.cancel_operation,
    updates.PinValues: rollouts.pin_values,
    updates.MarkRollout: rollouts.mark_rollout,
}

TIMED_HANDLERS: Final[Mapping[type[Any], Callable[[Config, Any, int], Result]]] = {
    updates.ReportStates: states.report_states,
    updates.ReportNodeOutage: report_node_outage,
    updates.MoveGroup: ownership.move_group,
    updates.AssignGroup: ownership.assign_group,
    updates.RequestFailover: ownership.request_failover,
    updates.DenyFailover: ownership.deny_failover,
    updates.NodeUp: nodes.node_up,
    updates.NodeDown: nodes.node_down,
    updates.NodeFenced: nodes.node_fenced,
    updates.ConfirmNodeDown: nodes.confirm_node_down,
    updates.SetClusterProperties: cluster.set_cluster_properties,
    updates.RecordCertificate: certificates.record_certificate,
    updates.CreateApiToken: api_tokens.create_api_token,
    updates.AddJoinToken: cluster.add_join_token,
    updates.StartOperation: operations.start_operation,
    updates.SaveOperation: operations.save_operation,
    updates.RecordRevision: rollouts.record_revision,
}
"""Handlers that also receive the proposer's wall-clock time of the proposal."""


def handle(config: Config, update: updates.Update, at_ms: int) -> Result:
    """Apply one update other than Batch and CreateCluster."""
    timed = TIMED_HANDLERS.get(type(update))
    return timed(config, update, at_ms) if timed is not None else HANDLERS[type(update)](config, update)
