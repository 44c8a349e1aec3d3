"""What a package's module ``handler`` needs to answer its queries and changes in the service."""

from clussvc import api
from clussvc.admin.handlers.base import DeferredUpdate, answers, makes
from clussvc.admin.handlers.package import PackageHandler
from clussvc.api.engine.cluster import Failed
from clussvc.api.engine.jobs import run_job

__all__ = ["DeferredUpdate", "Failed", "PackageHandler", "answers", "api", "makes", "run_job"]
