"""What a package's module ``handler`` needs to answer its queries and changes in the service."""

from collections.abc import Callable

from clussvc import api
from clussvc.admin.handlers.base import DeferredUpdate, Handler, Refused
from clussvc.admin.handlers.dispatch import answers, makes
from clussvc.api.engine.cluster import Cluster, Failed
from clussvc.api.engine.jobs import run_job

__all__ = ["DeferredUpdate", "Failed", "PackageHandler", "answers", "api", "makes", "run_job"]


class PackageHandler(Handler):
    """Answers the requests that a package declares."""

    @property
    def cluster(self) -> Cluster:
        """Sends queries with the caller's role, and runs jobs. A ``Failed`` that is not caught becomes the refusal."""
        from clussvc.admin.operations.in_service import HandlerConnection

        return Cluster(HandlerConnection(self.access, self.caller, self.kinds, runs_jobs=True))

    def invoke[T](self, method: Callable[[], T]) -> T:
        """Run a method of the package under its guard."""
        from clussvc.admin.packages import guard

        try:
            return guard.call(self.manifest, method)
        except Failed as failed:
            raise Refused(failed.report) from None
