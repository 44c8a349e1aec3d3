"""The API object FileServer: the jobs that manage a File Server's membership in Active Directory."""

from __future__ import annotations

import posixpath
from typing import TYPE_CHECKING, Final

from clussvc.admin.handlers.base import Refused
from clussvc.admin.handlers.dispatch import answers
from clussvc.admin.handlers.support.node_questions import ask_job, json_object
from clussvc.api.requests import Plain
from clussvc.groups.providers import providers_of
from clussvc.model import reports
from clussvc.model.facts.changes.audit_entries import DomainJobStarted
from clussvc.model.messages import Message
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report
from clussvc.model.resources.dependency_expression import format_expression
from clussvc.model.resources.resource_type import complete_private
from clussvc.model.resources.traits import ADDRESS_KIND, DISK_KIND, Capability
from clussvc.model.states import ResourceState
from clussvc.model.win32 import Win32
from clussvc.plugin.handler import PackageHandler
from clussvc.resources.types.shares import requests
from clussvc.resources.types.shares.values import domains
from clussvc.state.instances import possible_owners
from clussvc.state.resources.known_types import has_capability

if TYPE_CHECKING:
    from clussvc.resources.types.shares.requests import FileServerRow

_AUDITED: Final = ("join", "leave", "password", "chown")
_QUERIES: Final = ("check", "record", "login", "status", "id")


class FileServerHandler(PackageHandler):
    """File Servers in Active Directory, for the ``cluster file-server`` commands."""

    @answers(requests.describe)
    def describe(self, name: str | None = None) -> list[FileServerRow]:
        config = self.config
        servers = [each for each in config.resources.values() if each.type == domains.FILE_SERVER]
        if name:
            own = [each for each in servers if each.name.casefold() == name.casefold()]
            servers = own or [each for each in servers if config.groups[each.group].name.casefold() == name.casefold()]
            if not servers:
                message = Message(
                    "There is no File Server {name!r}, nor such a group with one. See: cluster file-server list",
                    name=name,
                )
                raise Refused(Report(code="resource-not-found", status=Win32.RESOURCE_NOT_FOUND, message=message))
        return [self._described(each) for each in sorted(servers, key=lambda each: each.name)]

    @answers(requests.start_job)
    def start_job(self, server: str, node: str, job_id: str, name: str, arguments: str, values: str = "{}") -> Plain:
        given, changed = json_object(arguments), json_object(values)
        if name not in (*_AUDITED, *_QUERIES):
            raise Refused(reports.bad_argument("There is no such job."))
        if name in _AUDITED:
            self.catch_up()
        resource, target = self.resource(server), self.node(node).name
        if resource.type != domains.FILE_SERVER:
            raise Refused(reports.bad_argument("Resource {resource!r} is not a File Server.", resource=resource.name))
        found = self._described(resource)
        if name != "check" and (found["owner"] != target or not found["disk_online"]):
            message = Message(
                "The StateFolder of {resource!r} is not online on {target}. Start its disk, and repeat the command:"
                ' cluster resource start "{disk}"',
                resource=resource.name,
                target=target,
                disk=found["disk"] or resource.name,
            )
            raise Refused(Report(code="not-online", status=Win32.INVALID_STATE, message=message))
        complete = {**complete_private(self.type_info(resource.type), resource.private), **changed}
        start: Plain = {"job": name, "arguments": given, "values": complete, "mount_point": found["mount_point"]}
        start["access_lists"] = [*self._access_lists(resource).values()]
        start["aliases"] = [alias for each in found["network_names"] for alias in each["Aliases"] or ()]
        state = ask_job(self, target, job_id, start=start)
        if name in _AUDITED:
            self.access.audit("domain-job", DomainJobStarted(resource=resource.name, job=name), self.author)
        return state

    @answers(requests.job)
    def job(self, node: str, job_id: str) -> Plain:
        return ask_job(self, node, job_id)

    @answers(requests.hold_password)
    def hold_password(self, node: str, key: str, password: str) -> None:
        ask_job(self, node, key, password=password)

    def _access_lists(self, server: Resource) -> dict[str, tuple[str, ...]]:
        """Return the Security of the server's shares, by their names."""
        config = self.config
        return {
            each.name: listed
            for each in config.resources.values()
            if each.group == server.group and each.type == "File Share"
            if isinstance(listed := each.private.get("Security"), tuple)
            if any(one.name == server.name for one in providers_of(config, each, self.access.node_id()))
        }

    def _described(self, server: Resource) -> FileServerRow:
        config, group = self.config, self.config.groups[server.group]
        providers = providers_of(config, server, group.owned or self.access.node_id())
        disk = next((each for each in providers if DISK_KIND in (each.type, each.stands_for)), None)
        addresses = {
            each.name: str(each.private.get("Address", "")).partition("/")[0]
            for each in providers
            if ADDRESS_KIND in (each.type, each.stands_for)
        }
        names = []
        for each in config.resources.values():
            if each.group == group.id and has_capability(self.config, each, Capability.PUBLISHES_ADDRESSES):
                needs = [one.name for one in providers_of(config, each, self.access.node_id())]
                own = {
                    key: each.private.get(key) for key in ("Name", "Aliases", "DnsSuffix", "Keytab", "SecureUpdates")
                }
                if {*needs} & {*addresses}:
                    names.append({"name": each.name, "state": each.state.value, "needs": needs, **own})
        point = str(disk.private.get("MountPoint", "")) if disk else ""
        state = complete_private(self.type_info(server.type), server.private)["StateFolder"]
        sets = [[config.resources[one].name for one in each] for each in server.alternatives]
        return {
            "name": server.name,
            "group": group.name,
            "state": server.state.value,
            "owner": "" if group.owned is None else config.node_name(group.owned),
            "nodes": {config.node_name(each): config.nodes[each].up for each in possible_owners(config, server)},
            "disk": disk.name if disk else "",
            "disk_online": disk is None or self.resource(disk.name).state is ResourceState.ONLINE,
            "mount_point": point,
            "keytab": posixpath.normpath(posixpath.join(point, str(state), domains.KEYTAB)),
            "alternatives": format_expression(sets) if all({*each} <= {*addresses} for each in sets) else "",
            "addresses": [*addresses],
            "ip_addresses": [*addresses.values()],
            "network_names": names,
            "shares_with_domain_accounts": sorted(
                name for name, listed in self._access_lists(server).items() if "\\" in "".join(listed)
            ),
            "values": {
                each.name: server.private[each.name] for each in domains.PROPERTIES if each.name in server.private
            },
        }
