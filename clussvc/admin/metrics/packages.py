"""What packages add to the metrics server: the samples that their resources publish, and their ``exporter`` modules."""

from __future__ import annotations

import contextlib
import logging
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from types import ModuleType
from typing import Final

from prometheus_client.core import Metric

from clussvc.admin.packages import discovery, guard
from clussvc.admin.packages.discovery import Packages
from clussvc.admin.packages.manifest import Manifest
from clussvc.diagnostics.assessment import Assessment
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.resources.figures import Sample, running_on

EXPORTER_LIMIT_S: Final = 1.0

log = logging.getLogger(__name__)


def exporters(packages: Packages, config: Config) -> list[Manifest]:
    """Return the packages that have an exporter, and whose types the cluster uses."""
    used = {resource.type for resource in config.resources.values()}
    has_installed = any(registered.declaration.package for registered in config.types.values())
    known = packages.manifests(fresh=True) if has_installed else packages.built_in
    in_use = (manifest for manifest in known if any(map(manifest.has_type, used)))
    return [manifest for manifest in in_use if discovery.has_part(manifest, "exporter")]


def ask_exporter[T](manifest: Manifest, question: Callable[[ModuleType], T]) -> T:
    """Call a package's exporter. Raises what it raises, or ClusterError."""
    exporter = guard.load(manifest, f"{manifest.package}.exporter", wait_s=EXPORTER_LIMIT_S)
    return guard.call(manifest, lambda: question(exporter), limit_s=EXPORTER_LIMIT_S)


def health_paths(packages: Packages, config: Config) -> Iterator[str]:
    """Yield the description of the health checks of each exporter that has some, and works."""
    for manifest in exporters(packages, config):
        with contextlib.suppress(ClusterError, AttributeError):
            yield ask_exporter(manifest, lambda exporter: str(exporter.PATHS))


def exporter_families(packages: Packages, assessment: Assessment) -> Iterator[Metric]:
    """Yield the families of all exporters that work."""
    for manifest in exporters(packages, assessment.config):
        try:
            families = ask_exporter(manifest, lambda exporter: list(exporter.metrics(assessment)))
            yield from (family for family in families if isinstance(family, Metric))
        except ClusterError as error:
            log.warning("metrics.plugin-failed: %s", error.message)
        except Exception:
            log.exception("metrics.defect in %s", manifest.package)


def published_families(
    config: Config, node: NodeId, published: Mapping[ResourceId, Sequence[Sample]], taken: Collection[str]
) -> Iterable[Metric]:
    """Return the families of the resources that run on this node. A name that is ``taken`` would spoil the scrape."""
    families: dict[str, Metric] = {}
    for resource_id, samples in published.items():
        resource = config.resources.get(resource_id)
        if resource is None or running_on(config, resource) != node:
            continue
        base = config.resources[resource.instance_of or resource.id]
        names = {"group": config.groups[base.group].name, "resource": base.name, "node": config.node_name(node)}
        for sample in samples:
            series = f"clussvc_{sample.name}"
            name = series.removesuffix("_total")
            if name in taken:
                continue
            family = families.setdefault(name, Metric(name, sample.help, sample.kind))
            if family.type == sample.kind:
                family.add_sample(series, {**sample.labels, "cluster": config.name, **names}, sample.value)
    return families.values()
