"""Construction of Prometheus metric families from rows of labels and values."""

from __future__ import annotations

from collections.abc import Iterable

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric

Row = tuple[str | float, ...]
"""The label values, followed by the sample value."""


class FamilyBuilder:
    """Builds metric families that all have the label ``cluster``."""

    def __init__(self, cluster: str) -> None:
        self._cluster = cluster

    def gauge(self, name: str, text: str, labels: str, rows: Iterable[Row]) -> Metric:
        """Build a gauge. ``labels`` has the label names, separated by spaces."""
        return self._filled(GaugeMetricFamily(f"clussvc_{name}", text, labels=["cluster", *labels.split()]), rows)

    def counter(self, name: str, text: str, labels: str, rows: Iterable[Row]) -> Metric:
        """Build a counter, which increases for as long as the service runs."""
        return self._filled(CounterMetricFamily(f"clussvc_{name}", text, labels=["cluster", *labels.split()]), rows)

    def _filled(self, family: GaugeMetricFamily | CounterMetricFamily, rows: Iterable[Row]) -> Metric:
        for *labels, value in rows:
            family.add_metric([self._cluster, *map(str, labels)], float(value))
        return family
