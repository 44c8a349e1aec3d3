"""The API object FileServer. File Servers in Active Directory, for the ``cluster file-server`` commands."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, TypedDict

from clussvc.api.requests import ApiObject, Plain
from clussvc.api.support.risks import HARMLESS
from clussvc.api.support.roles import Role

if TYPE_CHECKING:
    from clussvc.api.results.operations import OperationRow

OBJECT: Final = ApiObject("FileServer")


class FileServerRow(TypedDict):
    name: str
    group: str
    state: str
    owner: str
    nodes: dict[str, bool]
    disk: str
    disk_online: bool
    mount_point: str
    keytab: str
    alternatives: str
    addresses: list[str]
    ip_addresses: list[str]
    network_names: list[Plain]
    shares_with_domain_accounts: list[str]
    values: Plain


@OBJECT.query()
def describe(name: str | None = None) -> list[FileServerRow]:
    """Return all File Servers, or the one with this name or in this group, with their disks and names."""


@OBJECT.query(Role.ADMINISTRATOR, nature="action", risks=HARMLESS)
def start_job(server: str, node: str, job_id: str, name: str, arguments: str, values: str = "{}") -> Plain:
    """Start a job on a node, once for each ``job_id``. ``values`` are properties that are not stored yet.

    ``arguments`` and ``values`` are JSON objects, and are not recorded. The jobs are internal to the commands.
    """


@OBJECT.query(Role.ADMINISTRATOR, nature="action", risks=HARMLESS)
def job(node: str, job_id: str) -> Plain:
    """Return the ``progress`` of a running job, its ``result``, or its ``error`` and ``code``."""


@OBJECT.query(Role.ADMINISTRATOR, nature="action", risks=HARMLESS)
def hold_password(node: str, key: str, password: str) -> None:
    """Keep a password in a node's memory for 15 minutes, for jobs with the argument ``password_key``. An empty one
    erases it. This is internal to :meth:`join` and :meth:`leave`.
    """


@OBJECT.operation(Role.ADMINISTRATOR, ".operations.membership", transient=("password",), risks=HARMLESS)
def join(
    server: str,
    user: str,
    password: str,
    domain: str = "",
    name: str = "",
    unit: str = "",
    controllers: list[str] | None = None,
    id_mapping: str = "",
    id_range: str = "",
    other_id_range: str = "",
    reuse_account: bool = False,
    remap_ids: bool = False,
    no_dns: bool = False,
) -> OperationRow:
    """Join a domain, with the options of ``cluster file-server join``. The password is never stored."""


@OBJECT.operation(Role.ADMINISTRATOR, ".operations.membership", transient=("password",), risks=HARMLESS)
def leave(server: str, user: str = "", password: str = "", keep_account: bool = False) -> OperationRow:
    """Leave the domain, and delete the computer account unless it is to be kept. The password is never stored."""
