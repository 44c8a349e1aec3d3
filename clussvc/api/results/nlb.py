"""Network load balancing. Counters and the lists of a host process are passed on as that process gives them."""

from typing import NotRequired, TypedDict

from clussvc.api.requests import Plain
from clussvc.api.results.history import DeclaredSteps
from clussvc.api.results.objects import FromNode, ProblemRow


class _Host(TypedDict):
    id: int
    node: str


class _Named(TypedDict):
    name: str
    cluster_ip: str


class NlbHost(_Host):
    dip: str
    node_addresses: NotRequired[list[str]]
    interface: str
    wish: str
    shares: list[tuple[str, int]]


class NlbRule(TypedDict):
    text: str
    title: str
    vip: str
    start: int
    end: int
    protocol: str
    mode: str
    affinity: str
    load: int | None
    priority: int | None
    timeout_min: int
    resource: str
    probe: str


class NlbCluster(_Named):
    group: str
    here: str
    prefix: int
    vips: list[str]
    full_name: str
    mode: str
    mac: str
    buckets: int
    rules: list[NlbRule]
    hosts: list[NlbHost]
    problems: list[str]


class NlbVerdict(_Host):
    status: int
    stopped: NotRequired[bool]


class NlbDeletion(_Named):
    group: str
    deletes_group: bool
    resources: list[str]
    kept: list[str]
    serving: list[str]


class _HostState(_Host):
    state: str
    because: str


class NlbHostStatus(_HostState):
    dip: str
    here: bool
    status: NotRequired[int]
    members: list[int]
    entered: int
    source: NotRequired[str]
    silent_ms: NotRequired[int]


class NlbStatus(_Named, FromNode):
    default_host: int
    hosts: list[NlbHostStatus]
    detail: str


class NlbRuleOnHost(_HostState):
    dip: str
    weight: int | None
    buckets: int | None
    packets: dict[str, int] | None


class NlbRuleStatus(TypedDict):
    title: str
    hosts: list[NlbRuleOnHost]


class NlbPortStatus(NlbStatus):
    rules: list[NlbRuleStatus]
    packets: Plain | None


class _Parameters(TypedDict):
    parameters: list[tuple[str, str]]
    rules: list[NlbRule]


class NlbParameters(_Parameters):
    statistics: dict[str, int]


class NlbDisplay(_Parameters, NlbStatus):
    events: list[Plain]
    addresses: list[str]
    packets: Plain | None


class NlbReload(TypedDict):
    in_use: bool
    because: str


class NlbConnections(TypedDict):
    count: int
    connections: list[Plain]


class NlbHistory(TypedDict):
    steps: list[Plain]


class NlbDecision(TypedDict):
    cluster_ip: str
    sentences: list[str]
    verdict: str
    reason: str
    host: int | None
    bucket: int | None


class NlbDiagnosis(TypedDict):
    cluster: str
    findings: list[str]
    tolerance: NotRequired[str]
    problems: NotRequired[list[ProblemRow]]


class FarmHostRule(TypedDict):
    title: str
    state: str
    serving: bool
    buckets: int | None
    accepted: int | None
    dropped: int | None
    probe: str | None
    because: str


class FarmHostRow(_HostState):
    desired: str
    serving: bool
    connections: int | None
    closing: NotRequired[int]
    """The connections that a client has closed, but whose last packets the host still accepts."""
    rules: list[FarmHostRule]


class FarmRule(TypedDict):
    title: str
    probe: str
    resource: str
    serving: list[str]


class FarmProblemRow(DeclaredSteps):
    code: str
    health: str
    node: str
    cause: str
    next_step: str


class FarmRow(_Named):
    group: str
    health: str
    headline: str
    serving: int
    controls: NotRequired[list[str]]
    survives: NotRequired[int]
    tolerance: NotRequired[str]
    buckets: int
    hosts: list[FarmHostRow]
    rules: list[FarmRule]
    problems: list[FarmProblemRow]
