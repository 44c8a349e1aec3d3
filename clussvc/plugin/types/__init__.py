"""What a resource type needs: its base class, its declaration, the handle of its resource, and helpers."""

from clussvc.model.errors import ClusterError, error_text, exception_text
from clussvc.model.facts.fact import Fact, Output
from clussvc.model.facts.resources.causes import ServerExited
from clussvc.model.facts.resources.readiness import with_remedy
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.config_check import Remark
from clussvc.model.resources.probes import Activity, Evidence
from clussvc.model.resources.resource_type import ExclusiveClaim, PropertyInfo
from clussvc.model.resources.traits import ADDRESS_KIND, DISK_KIND, Capability
from clussvc.model.service_log.lines import format_duration
from clussvc.model.service_log.resource_logs import ExternalLog
from clussvc.model.states import StateChangeReason
from clussvc.model.suggestions import advice, command
from clussvc.model.waits import Waits
from clussvc.plugin.types.base import (
    CANNOT_ASK,
    STILL_RUNNING,
    Finished,
    Process,
    Provider,
    Resource,
    ResourceType,
    text_property,
    update_warning,
)
from clussvc.plugin.types.config_check import Trial
from clussvc.plugin.types.needs import missing
from clussvc.plugin.types.quorum import OwnedElsewhere, QuorumType
from clussvc.plugin.types.type_info import ResourceTypeInfo
from clussvc.state.hooks.results import (
    FilePattern,
    HostNeeds,
    HostServer,
    OpenPort,
    ResourceProblem,
    Verdict,
    Violation,
)
from clussvc.state.hooks.views import Change, ClusterView, NodeView, ResourceView
from clussvc.system.cancellation import raise_if_aborted
from clussvc.system.host.distribution import package_hint
from clussvc.system.net.patient_socket import PatientSocket

__all__ = [
    "ADDRESS_KIND",
    "CANNOT_ASK",
    "DISK_KIND",
    "STILL_RUNNING",
    "Activity",
    "Capability",
    "Change",
    "ClusterError",
    "ClusterView",
    "Evidence",
    "ExclusiveClaim",
    "ExternalLog",
    "Fact",
    "FilePattern",
    "Finished",
    "HostNeeds",
    "HostServer",
    "NodeView",
    "OpenPort",
    "Output",
    "OwnedElsewhere",
    "PatientSocket",
    "Process",
    "PropertyInfo",
    "PropertyValue",
    "Provider",
    "QuorumType",
    "Remark",
    "Resource",
    "ResourceProblem",
    "ResourceType",
    "ResourceTypeInfo",
    "ResourceView",
    "ServerExited",
    "StateChangeReason",
    "Trial",
    "Verdict",
    "Violation",
    "Waits",
    "advice",
    "command",
    "error_text",
    "exception_text",
    "format_duration",
    "missing",
    "package_hint",
    "raise_if_aborted",
    "text_property",
    "update_warning",
    "with_remedy",
]
