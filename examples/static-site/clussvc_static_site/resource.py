"""The resource type Static Site."""

from __future__ import annotations

import contextlib
import http.client
import sys
import time
from collections.abc import Iterator, Mapping, Sequence

from clussvc.plugin.metrics import gauge, publish_metrics
from clussvc.plugin.types import (
    ADDRESS_KIND,
    Capability,
    Change,
    ExclusiveClaim,
    HostNeeds,
    NodeView,
    OpenPort,
    PropertyInfo,
    PropertyValue,
    ResourceType,
    ResourceTypeInfo,
    ResourceView,
    Verdict,
    missing,
)

Values = Mapping[str, PropertyValue]


class StaticSite(ResourceType):
    """Runs Python's own web server at the address on which the resource depends."""

    info = ResourceTypeInfo(
        name="Static Site",
        description="A web server for the files of a directory.",
        api_version=2,
        version=2,
        private=(
            PropertyInfo(name="Directory", kind="S", required=True, doc="The directory with the files."),
            PropertyInfo(name="Port", kind="D", default=8080, minimum=1, maximum=65535, doc="The TCP port."),
            PropertyInfo(name="User", kind="S", default="nobody", doc="The user that runs the server."),
            PropertyInfo(
                name="CheckTimeout",
                kind="D",
                default=5000,
                minimum=1,
                unit="ms",
                reloadable=True,
                doc="How long a health check waits for the server.",
            ),
        ),
        required_dependencies=(ADDRESS_KIND,),
        claims=(ExclusiveClaim(kind="port", properties=("Port",)),),
        capabilities=(Capability.QUICK_RELEASE,),
    )
    processes_only = True  # The cluster may freeze it during a short fault, instead of killing it.

    @classmethod
    def check(cls, values: Values) -> Sequence[str]:
        """Refuse values that are wrong on every node."""
        if not str(values["Directory"]).startswith("/"):
            return ["Directory must be an absolute path, such as /srv/www"]
        return []

    @classmethod
    def check_change(cls, change: Change) -> Iterator[Verdict]:
        """Warn of a change that is valid, but that clients will notice."""
        if change.old is not None and "Port" in change.changed:
            yield Verdict.warning(f"Links to port {change.old.number('Port')} will stop working.", "Update them.")

    @classmethod
    def ready(cls, values: Values) -> Sequence[str]:
        """Report what this node lacks, so that the group does not fail over to it."""
        return missing(directories=[str(values["Directory"])], users=[str(values["User"])])

    @classmethod
    def host_needs(cls, resource: ResourceView, node: NodeView) -> HostNeeds:
        """Have ``cluster validate`` look at the firewall."""
        return HostNeeds(ports=(OpenPort(resource.number("Port")),))

    def online(self) -> None:
        """Start the server. Its exit fails the resource at once, and the cluster kills it when the resource stops."""
        directory, port = str(self.resource.properties["Directory"]), str(self.resource.properties["Port"])
        server = [sys.executable, "-m", "http.server", "--bind", self._address(), "--directory", directory, port]
        # As root, the server would follow a link in the directory to any file of the node.
        self.resource.start_process(server, user=str(self.resource.properties["User"]), privileged_ports=True)
        self.resource.wait_until(self.is_alive, every_ms=20)

    def offline(self) -> None:
        """Send SIGTERM, and give the server the time that the administrator allows."""
        self.resource.stop_processes(self.resource.stop_left_ms())

    def reload(self, changed: Sequence[str]) -> bool:
        """Accept a new CheckTimeout, which the next check reads. Other properties need a restart."""
        return not self.info.needing_restart(changed)

    def is_alive(self) -> bool:
        """Send a request, as a client would. An exception fails the check, and its text appears in status."""
        port, timeout_ms = int(str(self.resource.properties["Port"])), self.resource.properties["CheckTimeout"]
        began_s = time.monotonic()
        connection = http.client.HTTPConnection(self._address(), port, timeout=int(str(timeout_ms)) / 1000)
        with contextlib.closing(connection):
            connection.request("HEAD", "/")
            status = connection.getresponse().status
        took = gauge("static_site_check_seconds", "The duration of the last check.", time.monotonic() - began_s)
        publish_metrics(self.resource, [took])
        return status == http.HTTPStatus.OK

    looks_alive = is_alive

    def _address(self) -> str:
        return str(self.resource.provider(ADDRESS_KIND).Address)
