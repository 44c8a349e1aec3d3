"""The interface for scripts and plug-ins.

A documented name must keep working in later releases. Classes that also have internal members are therefore listed with
the names of their public ones, and removing one of those fails the generator.
"""

from __future__ import annotations

import ast
import functools
import importlib
import inspect
from types import ModuleType

from clussvc.model.resources import traits
from clussvc.model.resources.resource_type import TypeDeclaration
from clussvc.plugin import PUBLIC_MODULES
from clussvc.plugin.replication import RebuildableType, ReplicaType, RestoreTestable
from clussvc.plugin.types import Capability, PropertyInfo, Resource, ResourceType
from clussvc.resources.types.script.generic_script import ScriptResource
from tests.docs.generate.markdown import code, section
from tests.docs.generate.members import described, members, signature, statements

_ON_OTHER_PAGES = {
    "api": "../reference/api.md",
    "Resource": "writing-resources.md#the-resource-object",
    "ResourceType": "writing-resources.md#resource-types",
    **dict.fromkeys(("Capability", "PropertyInfo", "ResourceTypeInfo"), "declarations.md"),
    **dict.fromkeys(("RebuildableType", "ReplicaType", "RestoreTestable"), "replication.md"),
    **dict.fromkeys(("DeclarationContract", "ResourceContract"), "testing.md"),
}

_PUBLIC_MEMBERS = {
    "CommitRule": "replicas count",
    "Copies": "nodes term down",
    "Durability": "count strict asynchronous lag_bytes_max of",
    "Failed": "",
    "GuardedPath": """give_to remove_tree descendants free_bytes statvfs open_descriptor read_bytes touch
        symlink_to pinned read_for require_controlled_by exposure""",
    "Job": "values progress node resource mount_point run",
    "Leadership": "prepare_promotion",
    "OperationRow": "number kind description status ended result error",
    "PackageHandler": "cluster",
    "Query": "",
    "QuorumType": "arbitrate release",
    "Remark": "WARNING UNSAFE RELOADS CANNOT_RELOAD",
    "ReplicaConnection": "name confirmed replayed acknowledges",
    "ReplicationTls": "VERIFIED UNVERIFIED OPTIONAL OFF UNKNOWN",
    "ResourceProblem": "code summary cause remedy failed resource whole_group stops_replication",
    "Role": "READ_ONLY OPERATOR ADMINISTRATOR",
    "Run": "state call sleep save change change_many progress skip set_result",
    "ServerCertificate": "chain key authorities install server_context client_context is_valid_for",
    "Session": "call change whatif cluster paint",
    "Start": "",
    "StateChangeReason": "is_planned",
    "SyncSet": "nodes read_quorum",
    "SyncSetKeeper": """compares_replicas observe_replicas set_commit_rule primary_remarks apply_recorded_rule start
        stop""",
    "UnsafePathError": "",
    "Verdict": "refusal doubt warning note effect needs_level",
    "Violation": "code keys summary remedy",
    "kinds": "GROUP RESOURCE NODE TEXT PORT SECONDS TIME Number Choice NodePath",
    "units": "",
    "waits": "wait_for require",
}

_SHOWN_CONSTRUCTORS = ("ApiObject", "ClusterError", "Failed", "Kind")
"""The classes that plug-ins create with arguments that are not fields."""

_RESOURCE_MEMBERS = {
    "Identity and state": """name id group_name node_name level instance base_name reason may_serve suspended
        suspend_left_ms common_time_ms lease_overdue_ms peer_addresses primary_address""",
    "Properties and dependencies": "properties provider providers",
    "Reporting": """log_information log_warning log_error log_output raise_warning clear_warning report_health
        report_event
        report_serving report_progress failed""",
    "Processes and waiting": """start_process run last_output stop_processes stop_left_ms report_kill wait_until
        watch_fd unwatch_fd""",
    "For types only": "remember forget report_waiting report_drained preparations limit_processes "
    "mount_points other_group_of report_memory_kills tell_copies server_certificate",
}

_SCRIPT_MEMBERS = """add_property remove_property property_exists address_of_group path_on_disk folder_on_disk
    runtime_folder"""

_TYPE_MEMBERS = {
    "entry points": "open online looks_alive is_alive reload prepare_offline offline terminate close client_endpoint",
    "validation entry points": "check ready check_config",
    "further members of a type": """clean service_runs find_running stop_during_start expect processes_only
        suspension_obstacle suspension_limits suspends_first suspend suspend_storage resume_storage resume discard
        remove_addresses cgroups_to_kill""",
    "hooks of a type": """check_change initial_values find_problems find_violations host_needs node_warnings
        external_log guard_starts ready_calls_api reports_reload checker_ignores must_notice_kill fatal_warnings""",
    "promotion methods": """promote demote follow promotion_obstacle fitness replication_position has_position
        replication_problem connection_problem replay_backlog hasten_replay stop_following""",
}

_TYPE_FIELDS = """name description private api_version version looks_alive_interval_ms is_alive_interval_ms
    required_dependencies stands_for capabilities claims fixed_port reloadable extensible resource_class leads travels
    quorum_capable"""

_REPLICA_MEMBERS = """observe_replicas set_commit_rule primary_remarks keeps_acknowledged acknowledgers_max
    set_acknowledging"""


def _resource_object() -> str:
    sections = [section(title, members(Resource, names)) for title, names in _RESOURCE_MEMBERS.items()]
    return "".join([*sections, section("For scripts only", members(ScriptResource, _SCRIPT_MEMBERS))])


def _declaration_fields() -> str:
    return "".join(
        [
            section("ResourceTypeInfo", members(TypeDeclaration, _TYPE_FIELDS)),
            section("PropertyInfo", members(PropertyInfo), members(traits, "State Syntax ObjectKind")),
            section("Capability", members(Capability)),
            section("Provider kinds", members(traits, "ADDRESS_KIND DISK_KIND")),
        ]
    )


def _defining_module(package: ModuleType, name: str) -> ModuleType:
    """Return the module from which a constant is imported, or else the one that exports it."""
    imports = (node for node in statements(package) if isinstance(node, ast.ImportFrom))
    homes = (node.module for node in imports if name in {alias.name for alias in node.names})
    return importlib.import_module(next(homes, package.__name__))


def _class_section(name: str, exported: type | ModuleType) -> str:
    summary = described(exported.__doc__.partition("\n\n")[0] if inspect.ismodule(exported) else exported.__doc__)
    constructor = code(signature(name, exported.__init__)) if name in _SHOWN_CONSTRUCTORS else ""
    return section(name, constructor, summary, members(exported, _PUBLIC_MEMBERS.get(name)))


def _module_section(package: ModuleType, earlier: dict[tuple[str, int], str]) -> str:
    """Describe the exports of a module. ``earlier`` has the link to each export of the modules before it."""
    links, items, classes = [], [], []
    for name in package.__all__:
        exported = inspect.unwrap(getattr(package, name))
        if target := _ON_OTHER_PAGES.get(name) or earlier.get((name, id(exported))):
            links.append(f"[`{name}`]({target})")
        elif inspect.isfunction(exported):
            items.append(f"- **`{signature(name, exported)}`**. {described(exported.__doc__)}\n")
        elif inspect.isclass(exported) or inspect.ismodule(exported):
            classes.append(_class_section(name, exported))
        else:
            items.append(members(_defining_module(package, name), name))
        earlier.setdefault((name, id(exported)), f"#{package.__name__.replace('.', '')}")
    see_also = f"It also exports {', '.join(links)}." if links else ""
    return section(package.__name__, "".join(items), see_also, *classes, depth=2)


def _exports() -> str:
    earlier: dict[tuple[str, int], str] = {}
    sections = []
    for name in PUBLIC_MODULES:
        sections.append(_module_section(importlib.import_module(f"clussvc.plugin.{name}"), earlier))
    return "".join(sections)


PARTS = {
    **{part: functools.partial(members, ResourceType, names) for part, names in _TYPE_MEMBERS.items()},
    "resource object": _resource_object,
    "declaration fields": _declaration_fields,
    "synchronous replication methods": functools.partial(members, ReplicaType, _REPLICA_MEMBERS),
    "restore test methods": functools.partial(members, RestoreTestable),
    "rebuilding methods": functools.partial(members, RebuildableType),
    "plug-in exports": _exports,
}
