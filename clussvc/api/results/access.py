"""Results of the objects HttpApi and Token."""

from typing import NotRequired, TypedDict


class Identity(TypedDict):
    """A caller. ``expires_ms`` is 0 for a local account."""

    who: str
    role: str
    expires_ms: int


class HttpEndpoint(TypedDict):
    """The HTTP API on one node. ``url`` is empty unless the node serves it."""

    node: str
    url: str
    problem: str


class HttpApiStatus(TypedDict):
    """The state of the HTTP API. ``nodes`` is empty while it is disabled."""

    enabled: bool
    nodes: list[HttpEndpoint]


class TokenStatus(TypedDict):
    """An API token. ``expired`` goes by the clock of the node that answers. A deploy token has ``groups``."""

    name: str
    role: str
    expires_ms: int
    expired: bool
    created_by: str
    groups: NotRequired[list[str]]


class NewToken(TypedDict):
    """An API token with its secret."""

    name: str
    role: str
    expires_ms: int
    token: str
