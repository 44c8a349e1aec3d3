"""Every table of the product, with its bound and how it shrinks. A new table fails these tests until it is listed.

Names in capitals are constants of the source. The data of resources are not listed: they belong to the user, and so do
kept copies of databases and displaced files, which are never deleted automatically.
"""

import ast
import dataclasses
import re
import typing
from collections.abc import Collection
from pathlib import Path

import clussvc
from clussvc.consensus.database import tables
from clussvc.model.config import Config
from tests.syntax_trees import nodes_of, parse, shares_trees

pytestmark = shares_trees
SOURCES = sorted(Path(clussvc.__file__).parent.rglob("*.py"))

REPLICATED = (
    ("Config.nodes", "NODES_MAX", "eviction"),
    ("Config.groups", "GROUPS_MAX", "deletion"),
    ("Config.resources", "RESOURCES_MAX", "deletion"),
    ("Config.fence_devices", "FENCE_DEVICES_MAX", "deletion, or eviction of the node"),
    ("Config.types", "RESOURCE_TYPES_MAX", "deletion"),
    ("Config.checkpoints", "CHECKPOINTS_MAX", "removal, or deletion of the resource"),
    ("Config.networks Node.addresses Node.interfaces", "ADDRESSES_MAX", "each position is overwritten"),
    ("Config.tokens", "JOIN_TOKENS_MAX", "use; a new one drops the expired ones"),
    ("Config.api_tokens Config.token_groups", "API_TOKENS_MAX", "revocation; when full, an expired one goes"),
    (
        "Config.certificates Config.certificate_expiry_ms",
        "CERTIFICATES_MAX, and one revoked name",
        "when full, a revoked or else an expired one goes",
    ),
    ("Config.evicted", "EVICTED_MAX", "the oldest goes"),
    (
        "AlertState.incidents OpenIncident.nodes OpenIncident.keys",
        "ALERT_STATE_BYTES_MAX",
        "the problems end",
    ),
    ("Ledger.groups Ledger.nodes", "one for each group and node, and DELETIONS_MAX", "deletion or eviction"),
    ("Ledger.deleted", "DELETIONS_MAX", "the oldest goes"),
    ("Ledger.retired", "RETIREMENTS_MAX", "the oldest goes"),
    ("Track.periods Track.abandoned Track.outages", "RECENT_MAX", "the oldest goes"),
    ("Track.impairments Track.reported Track.restored_ms", "IMPAIRMENTS_MAX", "they end with their causes"),
    ("Outage.doubts", "DOUBTS_MAX", "the closest two are merged"),
    ("Config.kills", "KILLS_MAX", "the oldest goes"),
    ("Config.recent", "RECENT_REQUESTS_MAX", "the oldest goes"),
    ("Config.holds Config.holds_left", "one for each object", "expiry within MAINTENANCE_S_MAX"),
    (
        "Config.deleted DeletedResource.depends_on DeletedResource.provider_groups",
        "the deleted resources that are still stopping",
        "the end of the stop",
    ),
    ("Config.operations", "RUNNING_MAX, FINISHED_KEPT, and one of each kind", "the oldest finished one goes"),
    (
        "Operation.locks Operation.steps Operation.given_up Progress.lines Progress.awaited",
        "the plan, and one log entry",
        "with the operation",
    ),
    ("Kill.objects", "one log entry", "with the kill"),
    (
        "Config.private Node.private Group.private Resource.private FenceDevice.private Network.private"
        " RegisteredType.private",
        "PRIVATE_PROPERTIES_MAX",
        "the user removes them",
    ),
    (
        "Resource.pinned Resource.replaced ReloadFailure.last_good",
        "the changed properties",
        "the next restart or change",
    ),
    (
        "Config.secret_properties Node.secret_properties Group.secret_properties Resource.secret_properties"
        " FenceDevice.secret_properties Node.limits Group.uses Group.anti_affinity Group.strict_anti_affinity"
        " Group.firm_dependencies Group.firm_local_dependencies Group.soft_dependencies"
        " Group.soft_local_dependencies Group.node_conditions Resource.required_mounts Resource.local_directories",
        "one log entry",
        "the user replaces the whole value",
    ),
    ("Group.preferred_owners Resource.possible_owners", "NODES_MAX", "a new list, or eviction"),
    ("Resource.depends_on Resource.alternatives", "the group's resources, SETS_MAX", "the user removes them"),
    ("Node.attributes Node.transient_attributes", "ATTRIBUTES_MAX", "users and agents remove them"),
    ("Node.losses", "QUARANTINE_THRESHOLD_MAX", "they leave the quarantine period"),
    ("Node.interruptions", "INTERRUPTIONS_MAX", "the oldest goes"),
    ("Node.lacking Node.type_faults", "RESOURCE_TYPES_MAX", "each report replaces them"),
    ("Node.unready Node.second_copies", "RESOURCES_MAX", "later reports"),
    ("Node.listener_faults", "LISTENERS_MAX", "each report replaces them"),
    ("Node.unmet_duties", "UNMET_MAX", "each report replaces them"),
    ("UnmetDuty.programs", "the programs of a duty", "each report replaces them"),
    ("Node.drained Node.withheld", "GROUPS_MAX for each drain", "the node resumes and the groups return"),
    ("Node.self_fence_methods Node.self_fence_lost", "the known methods", "later reports"),
    ("Interface.silent Resource.in_step Resource.standings WalHistory.awaited", "NODES_MAX", "later reports"),
    ("Group.revisions Group.revision_files Revision.files", "REVISIONS_KEPT", "the oldest goes with its files"),
    ("RolloutMark.hosts DrainedHost.rules", "the hosts and port rules of a farm", "each mark replaces them"),
    ("Group.failovers Group.network_failovers", "FAILOVER_HISTORY_MAX", "the oldest goes"),
    ("Group.dependency_moves", "DEPENDENCY_MOVES_MAX", "the oldest goes"),
    ("Resource.warnings", "WARNINGS_MAX", "the resource clears them, or starts again"),
    ("Resource.failures", "one for each node", "a start by hand, or the restart period after a recovery"),
    (
        "TypeDeclaration.private TypeDeclaration.required_dependencies TypeDeclaration.claims"
        " TypeDeclaration.capabilities PropertyInfo.default PropertyInfo.words ExclusiveClaim.properties",
        "TYPE_PROPERTIES_MAX, and one log entry",
        "each version replaces them",
    ),
)
"""Rows of names, their bound, and how they shrink."""

DATABASE = (
    ("applied cluster outages_recorded", "one row", "it is overwritten"),
    (
        "nodes groups preferred_owners resources dependencies possible_owners tokens fence_devices networks"
        " requests checkpoints later_fields",
        "that of the replicated state",
        "with the replicated state",
    ),
    ("events event_details event_facts", "EVENTS_MAX", "the oldest go"),
    ("outages service_changes", "SUBJECT_ROWS_MAX for each group and node, and for all deleted ones", "the oldest go"),
    ("outage_gaps", "GAPS_MAX, and one for each group and node", "they are filled, or the oldest are merged"),
)

PATHS = (
    (
        "birth.json boot calls clone clussvc.reserve groups krb5.conf lock lock-identity outdated permit.json"
        " host-commands.json alerts.json self-fencing.json strays will.json *.new console-link"
        " CLONE_NAME OVERRULED_NAME SOCKET_NAME V1_PREFIX_FILE",
        "one file",
        "it is overwritten",
    ),
    ("cluster.db-copy conversion", "one directory", "the conversion of stored data ends"),
    ("forced.json", "one file", "the forced quorum is recorded"),
    ("LOST_NAME", "one discarded log", "the next one replaces it"),
    ("service.log monitor.log monitor.log.1", "FILE_BYTES_MAX, BYTES_MAX", "rotation"),
    ("resource-logs", "NODE_BYTES_MAX; DELETED_KEPT of deleted resources", "rotation, RETENTION_S, the sweeper"),
    ("state started <check_socket> smb-*", "one for each running resource", "the resource stops"),
    ("<dirty_marker>", "one directory for each monitor", "the sweeper, for separate monitors"),
    ("hook-locks own ocf-* *.metrics *.figures *-backups.figures", "one for each resource", "the sweeper"),
    ("*.volume", "one for each data directory of a resource", "the sweeper"),
    ("postgresql-*.figures", "one for each port", "it is overwritten"),
    ("preparations", "RELEASES_KEPT for each resource", "the oldest goes; the sweeper"),
    ("config-files", "one for each name of a resource; DELETED_KEPT of deleted ones", "the sweeper"),
    ("config-paths", "one for each configuration file", "the sweeper"),
    ("released-disks", "one for each former quorum disk", "it is erased, or after ATTEMPTS_MAX"),
    ("secret-files", "one for each secret file of a resource", "the sweeper"),
    ("commands", "RECORDS_KEPT, and those younger than OUTPUT_KEPT_S", "the next command drops the oldest"),
    ("database-jobs", "those younger than KEPT_S", "the next job drops the others"),
    ("patch *.json", "RUNS_KEPT and the present one, LOG_BYTES_MAX for each job", "the oldest run goes"),
    ("replaceable.json", "ENTRIES_MAX", "the oldest entry goes"),
    ("DEFERRED_DIRECTORY", "the attribute changes that await the service", "the service takes them"),
)
"""In the data directory, its ``run``, or that of a monitor. ``<module>`` is a name that the module computes."""

OTHER_PATHS = (
    ("log log-*", "5,000 entries, 64 MiB or REPLAY_S_MAX", "compaction; a change of quorum drops the former log"),
    ("nlb-life-*", "one for each resource", "the sweeper"),
    ("restored.json", "ENTRIES_MAX", "the oldest entry goes"),
    ("/var/log/clussvc-setup.log", "SETUP_LOG_BYTES_MAX", "rotation"),
)
"""Those that the search of the source cannot find."""


def listed(rows):
    return {name for names, _bound, _shrinks in rows for name in names.split()}


def types_in(hint):
    yield typing.get_origin(hint) or hint
    for argument in typing.get_args(hint):
        yield from types_in(argument)


def collections_in(owner):
    hints = typing.get_type_hints(owner)
    for field in dataclasses.fields(owner):
        for kind in types_in(hints[field.name]):
            if dataclasses.is_dataclass(kind):
                yield from collections_in(kind)
            elif isinstance(kind, type) and issubclass(kind, Collection) and not issubclass(kind, str | bytes):
                yield f"{owner.__name__}.{field.name}"


NODE_DIRECTORY = re.compile(
    r"(self\._|file\.|self\._node_config\.)?run(\.absolute\(\))?|(file|self\._node_config)\.data"
    r"|(self\._|node_)?run_dir(ectory)?(\(.*\))?|.*\.run_folder(\.parent)?"
)
"""The expressions by which the source refers to the data directory and the run directories."""


def joined_paths(tree):
    for node in nodes_of(tree):
        match node:
            case ast.BinOp(op=ast.Div(), left=directory, right=name):
                yield directory, name
            case ast.Call(func=ast.Name(id="Path" | "GuardedPath"), args=[directory, name, *_]):
                yield directory, name


def pattern_of(name, source):
    match name:
        case ast.Constant(value=text):
            return text
        case ast.JoinedStr(values=parts):
            return "".join(part.value if isinstance(part, ast.Constant) else "*" for part in parts)
        case ast.Name(id=constant) if constant.isupper():
            definition = re.search(rf'^{constant}\b.* = "(.+)"$', source, re.MULTILINE)
            return definition[1] if definition else constant
    return None


def node_paths():
    for path in SOURCES:
        source = path.read_text()
        if not re.search(r"run_(dir|folder)|(run|data|absolute\(\))\s+/ |Path\(\S*(run|data),", source):
            continue  # Parsing every module would take much longer.
        for directory, name in joined_paths(parse(source)):
            if NODE_DIRECTORY.fullmatch(ast.unparse(directory)):
                yield pattern_of(name, source) or f"<{path.stem}>"


def test_every_collection_in_the_replicated_state_is_listed():
    assert listed(REPLICATED) == set(collections_in(Config))


def test_every_database_table_is_listed():
    assert listed(DATABASE) == set(tables.metadata.tables)


def test_every_path_on_a_node_is_listed():
    assert listed(PATHS) == set(node_paths())


def test_the_named_bounds_exist():
    source = "\n".join(path.read_text() for path in SOURCES)
    defined = set(re.findall(r"^([A-Z_]+)\b.* = ", source, re.MULTILINE))
    for _names, bound, shrinks in (*REPLICATED, *DATABASE, *PATHS, *OTHER_PATHS):
        assert not set(re.findall(r"\b[A-Z]+_[A-Z_]+\b", f"{bound} {shrinks}")) - defined
