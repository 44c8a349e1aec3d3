"""What a running resource needs to publish metrics and figures."""

from clussvc.model.resources.figures import Sample
from clussvc.resources.sdk.figures import counter, gauge, publish_figures, publish_metrics

__all__ = [
    "Sample",
    "counter",
    "gauge",
    "publish_figures",
    "publish_metrics",
]
