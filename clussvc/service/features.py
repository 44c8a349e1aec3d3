"""The handlers of this installation, which the service passes down to the administration API."""

from __future__ import annotations

from typing import Final

from clussvc.admin.handlers.registry import HandlerClasses
from clussvc.plugin.handler import PackageHandler
from clussvc.resources.manifests import PACKAGES
from clussvc.rollouts.deployment.handler.api_object import DeploymentHandler
from clussvc.rollouts.patching.handler import PatchHandler

HANDLERS: Final = HandlerClasses(PACKAGES, PackageHandler, {"Deployment": DeploymentHandler, "Patch": PatchHandler})
