"""The port through which the administration API reaches the service."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Protocol

from clussvc.model.objects.nodes import Node
from clussvc.model.records import EVERYTHING, NOBODY, Author, HistoryEntry, Selection
from clussvc.model.resources.config_check import ConfigCheck
from clussvc.model.resources.figures import ClusterFigures, Sample
from clussvc.model.resources.resource_type import TypeFault
from clussvc.state.hooks.calls import Answer, HookCall

if TYPE_CHECKING:  # Small helper processes import ports too, and should not have to load the core.
    from clussvc.admin.console_sessions import ConsoleSessions
    from clussvc.admin.packages.discovery import Packages
    from clussvc.model.config import Config
    from clussvc.model.ids import NodeId, RequestId, ResourceId
    from clussvc.model.monitor_messages import PropertyValue
    from clussvc.model.objects.fence_devices import FenceDevice
    from clussvc.model.outages.table import OutageQuery, OutageTable
    from clussvc.model.ports.fence_agents import AgentMetadata
    from clussvc.model.quorum import Quorum
    from clussvc.model.reports import Report
    from clussvc.model.resources.connection_counts import ConnectionCounts
    from clussvc.model.resources.resource_type import TypeDeclaration
    from clussvc.model.security.redaction import Redactor
    from clussvc.model.view import LiveView
    from clussvc.nlb.control import AdminState
    from clussvc.quorum.membership.timing_advice import TimingMeasured
    from clussvc.state.updates import Update


class ClusterAccess(Protocol):
    """The only interface between the admin API and the service. Every method may be called from any thread."""

    def config(self) -> Config:
        """Return the configuration at the newest index that this node has applied."""

    def view(self) -> LiveView:
        """Return this node's live state, which is not part of the configuration."""

    def execute(
        self,
        update: Update,
        *,
        request: RequestId | None = None,
        author: Author = NOBODY,
        timeout_ms: int | None = None,
    ) -> Report | None:
        """Propose a change and wait for the outcome. Return None if it was applied, otherwise the refusal.

        If the outcome stays unknown, the report is ``outcome-unknown``, and it is safe to repeat the call with the same
        ``request``. Without quorum the report is ``no-quorum`` and nothing is proposed. The default timeout
        follows the timing profile.
        """

    def history(self, *, after: int, limit: int, wait_ms: int = 0, only: Selection = EVERYTHING) -> list[HistoryEntry]:
        """Return the events after a cursor. If there are none yet, wait up to ``wait_ms`` for the first."""

    def outages(self, query: OutageQuery) -> OutageTable:
        """Return a part of this node's outage table."""

    def redactor(self) -> Redactor:
        """Return the redactor that removes the cluster's current and former secrets from text."""

    def wait_for_index(self, index: int, timeout_ms: int) -> bool:
        """Wait until this node has applied ``index``. Return False on timeout or if the service is stopping."""

    def make_join_token(self, *, node_name: str, valid_s: int) -> str | Report:
        """Create a one-time join token, commit its hash and return its text."""

    def make_admin_certificate(self, *, name: str, role: str) -> Mapping[str, str]:
        """Issue an administrator certificate for a role. Return ``certificate``, ``key`` and ``ca`` as PEM."""

    def renew_admin_certificate(self, certificate: str) -> Mapping[str, str]:
        """Reissue a certificate with a later expiry date. Return ``certificate`` and ``ca`` as PEM.

        Raises ClusterError if the cluster's certificate authority did not issue it.
        """

    def server_authority(self, service: str) -> str:
        """Return the certificate authority (PEM) of the servers that are the instances of this resource."""

    def keyed_digest(self, text: str) -> str:
        """Return a digest that is the same on all nodes, and that cannot be computed without the cluster's keys."""

    def certificate_ends(self) -> Mapping[str, str]:
        """Return certificate expiry dates: of the ``authority``, and by name of this node and the nodes it
        has reached.
        """

    def statistics(self) -> Mapping[str, int | str]:
        """Return the adapters' diagnostic counters."""

    def round_trips_ms(self) -> Mapping[str, int]:
        """Return the typical round-trip time of each pair of connected nodes, keyed by a text that names both."""

    def measure_timing(self) -> TimingMeasured:
        """Return the worst delays of heartbeats and of the core since the last call."""

    def force_quorum(self) -> None:
        """Restart a service that runs with fixquorum, with quorum forced on this node alone. Raises ClusterError."""

    def check_quorum_disk(self, *, place: str, erase: bool, claimed: Mapping[str, str]) -> None:
        """Raise the errors of ``choose_quorum`` for a disk, without writing to it. This needs no quorum."""

    def choose_quorum(
        self, *, place: str, max_log_kb: int, hold_ms: int, erase: bool, claimed: Mapping[str, str]
    ) -> Quorum:
        """Prepare a quorum change in a running cluster, and return the new quorum.

        ``place`` is ``majority``, ``local``, ``auto`` or the path or URL of a disk, which this node then initializes.
        The result has the next generation, or is the current quorum if that already matches. Raises ClusterError if the
        disk is unusable. A change that would be refused for another reason raises ``quorum-change-refused`` before
        anything is written. ``claimed`` has the resource for each disk that must not be chosen.
        """

    def shortcomings(self) -> tuple[str, ...]:
        """Return sentences that describe the privileges which the service lacks on this machine, and the
        consequences.
        """

    def packages(self) -> Packages:
        """Return the packages of this node's release and the installed ones."""

    def handlers(self) -> Mapping[str, type[Any]]:
        """Return the handler class of each API object. Raises as ``HandlerClasses`` does."""

    def installed_types(self) -> Sequence[TypeDeclaration]:
        """Return the resource types of this node's release and installed packages."""

    def type_faults(self) -> Mapping[str, TypeFault]:
        """Return the installed types that ``installed_types`` has last left out, by case-folded name."""

    def call_hook(self, config: Config, call: HookCall) -> Sequence[Answer]:
        """Call a hook of a type on this node, and return an answer for each resource. A failure is in the answers."""

    def claims(self, questions: Sequence[tuple[str, Mapping[str, PropertyValue]]]) -> Sequence[Sequence[str]]:
        """Return the claims for each type and its complete private properties. Raises ClusterError(``type-stuck``)."""

    def value_problems(self, type_name: str, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Return the resource type's own objections to a complete set of private properties, as sentences.

        Raises ClusterError if the type cannot be queried on this node (``type-not-installed``, ``type-broken``,
        ``type-stuck``).
        """

    def check_config(self, check: ConfigCheck, node: str) -> Sequence[str]:
        """Run the server's own configuration checker on a node and return its objections.

        Raises ClusterError if the check cannot be run.
        """

    def inquire(self, question: Mapping[str, Any], nodes: Collection[str] = ()) -> Mapping[str, Mapping[str, Any]]:
        """Query the given nodes (default: all) and return their replies by name.

        See :mod:`clussvc.service.queries.node_query`.
        """

    def backup(self, passphrase: str) -> bytes:
        """Return a backup file, encrypted unless the passphrase is empty; see :mod:`clussvc.service.backups.backup`."""

    def send_test_notification(self, author: Author) -> Mapping[str, str]:
        """Send a test event from this node to every configured hook, and return each one's error or an empty string."""

    def audit(self, action: str, message: str, author: Author, *, warning: bool = False) -> None:
        """Record the event ``audit.ACTION``; see :mod:`clussvc.service.workers.audit`."""

    def figures(self, nodes: Sequence[Node]) -> ClusterFigures:
        """Return the current figures of the replicas on these nodes. It waits at most a second for other nodes."""

    def published_metrics(self) -> Mapping[ResourceId, Sequence[Sample]]:
        """Return the valid metrics that resources have published on this node."""

    def connection_counts(self) -> Sequence[ConnectionCounts]:
        """Return this node's counters for each address with ResetConnections."""

    def clocks_ms(self, max_age_ms: int) -> Sequence[int]:
        """Return the wall-clock time of each node whose clock is known, from readings at most about
        ``max_age_ms`` old.
        """

    def console_sessions(self) -> ConsoleSessions:
        """Return this node's console sessions and login links."""

    def console_link(self, link_id: str, who: str) -> Mapping[str, str]:
        """Return a single-use login ``link`` to this node's console and its certificate's ``fingerprint``.

        Raises ClusterError.
        """

    def fence_agents(self) -> Sequence[str]:
        """Return the names of the fence agents that are installed on this node."""

    def fence_agent(self, agent: str) -> AgentMetadata:
        """Return the metadata of a fence agent on this node. Raises ClusterError."""

    def use_fence_device(self, device: FenceDevice, action: str, timeout_ms: int) -> None:
        """Run a fence device action from this node and wait for it. Raises ClusterError on failure.

        ``monitor`` checks that the device responds and knows the machine (``fence-says-off`` if it reports the machine
        as off). ``validate-all`` has the agent check the parameters (``fence-parameters`` if they are invalid).
        """

    def fence_level(self, devices: Sequence[FenceDevice], reason: str) -> None:
        """Power off a node with all devices of one fencing level, and record it. Rebooting devices power it on later.

        Raises ClusterError if any device fails or this node has no quorum.
        """

    def ask_balancer(self, resource: ResourceId, question: Mapping[str, object]) -> Mapping[str, Any]:
        """Send a request to this node's NLB host process; :mod:`clussvc.resources.types.nlb.host.main` lists the
        requests.

        Raises ClusterError, with the code ``balancer-not-here`` if the resource is not online on this node.
        """

    def keep_host_command(self, farm: ResourceId, command: Callable[[AdminState], AdminState], author: Author) -> None:
        """Apply a control command to this node's host of a farm, and store it until the log accepts changes.

        Raises ClusterError if it cannot be stored, or if it starts a host that a later change keeps out.
        """

    def settle_host_commands(self) -> None:
        """Commit the stored host commands if that is possible. Just after a boot, wait for the node's admission."""

    def prepare_witness(self, path: str, token: str, *, force: bool, credential: str = "") -> None:
        """Create and test a witness from this node. Raises ClusterError if it is unsuitable.

        With ``force``, accept it even if a cluster node might be serving it, or if it lacks TLS.
        """

    def node_id(self) -> NodeId:
        """Return this node's id."""
