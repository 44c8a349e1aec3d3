"""Every kind of operation ends finished or rolled back, wherever it is interrupted."""

import importlib
import pkgutil

import pytest

from clussvc.api.requests import StartType, declaration_of
from clussvc.resources.manifests import PACKAGES
from tests.operations import scenarios
from tests.operations.harness import FAULTS, Scenario, cancel, run_with_fault

pytestmark = pytest.mark.suite("exhaustive")

MODULES = [
    importlib.import_module(each.name) for each in pkgutil.iter_modules(scenarios.__path__, f"{scenarios.__name__}.")
]
SCENARIOS = [
    value
    for module in MODULES
    for name, value in vars(module).items()
    if isinstance(value, type) and issubclass(value, Scenario) and value.__module__ == module.__name__
    if not name.startswith("_")
]


def test_every_kind_has_a_scenario():
    kinds = {declared.name for declared in PACKAGES.declarations() if isinstance(declared, StartType)}

    assert {declaration_of(scenario().start()).name for scenario in SCENARIOS} == kinds


@pytest.mark.parametrize(
    ("scenario", "fault"),
    [(scenario, fault) for scenario in SCENARIOS for fault in getattr(scenario, "faults", FAULTS)],
)
def test_an_operation_survives_a_fault_at_every_request(scenario, fault):
    _, points = run_with_fault(scenario)

    statuses = set()
    for point in range(points):
        row, _ = run_with_fault(scenario, fault, point)
        statuses.add(row["status"])
        if fault is cancel and not row["cancelled_by"]:
            break  # All later cancellations are refused as well.

    assert "succeeded" in statuses
    assert "cancelled" in statuses or fault is not cancel or getattr(scenario, "is_irreversible", False)
