"""Problem codes, events, metrics and alert rules."""

from __future__ import annotations

import importlib
import re
from collections.abc import Iterator, Mapping

import yaml
from prometheus_client.core import Metric

from clussvc.admin.metrics.event_counts import EventCounts
from clussvc.admin.metrics.families import MetricsInput, families
from clussvc.admin.packages.discovery import has_part
from clussvc.diagnostics import problem_codes
from clussvc.diagnostics.assessment import Assessment
from clussvc.diagnostics.codes import errors, log_events, risks, warnings
from clussvc.model.service_log import event_names
from clussvc.resources.manifests import BUILT_IN, PACKAGES
from cluster_cli.commands.diagnosis.meanings import fact_entries
from tests.cli.fake_access import FakeAccess
from tests.docs.generate.markdown import code, from_help, section, table
from tests.docs.pages import ROOT


def _problems(meanings: Mapping[str, str]) -> str:
    return table(("Code", "Meaning"), ((code(*codes.split()), from_help(text)) for codes, text in meanings.items()))


def _sections(tables: Mapping[str, Mapping[str, str]], depth: int) -> str:
    return "".join(section(title, _problems(meanings), depth=depth) for title, meanings in tables.items())


def _facts() -> str:
    rows = ((code(entry.name), code(*entry.fields), from_help(entry.meaning)) for entry in fact_entries())
    return table(("Code", "Fields", "Meaning"), rows)


def _events(meanings: Mapping[str, str]) -> str:
    rows = []
    for names, meaning in meanings.items():
        numbers = [str(event_names.NUMBERS[name]) for name in names.split() if name in event_names.NUMBERS]
        rows.append((code(*names.split()), ", ".join(numbers), from_help(meaning)))
    return table(("Event", "Number", "Meaning"), rows)


def _all_families() -> Iterator[Metric]:
    """Scrape an empty cluster. A family is declared even if it has no series."""
    access = FakeAccess("DOCS")
    config, view = access.config(), access.view()
    assessment = Assessment(config, view, 0)
    yield from families(
        MetricsInput(
            packages=PACKAGES,
            config=config,
            view=view,
            assessment=assessment,
            certificates={},
            losses={},
            tally=EventCounts(access),
        )
    )
    for manifest in BUILT_IN:
        if has_part(manifest, "exporter"):
            yield from importlib.import_module(f"{manifest.package}.exporter").metrics(assessment)


def _metrics() -> str:
    rows = [
        (code(family.name + "_total" * (family.type == "counter")), code(*family._labelnames[1:]), family.documentation)
        for family in _all_families()
    ]
    return table(("Metric", "Labels", "Meaning"), sorted(rows))


def _alerts() -> str:
    groups = yaml.safe_load((ROOT / "packaging/monitoring/alerts.yml").read_text())["groups"]
    rows = []
    for rule in (rule for group in groups for rule in group["rules"] if "alert" in rule):
        summary = re.sub(
            r"\{\{ \$(?:labels\.)?(\w+).*?\}\}", lambda name: name[1].upper(), rule["annotations"]["summary"]
        )
        rows.append((code(rule["alert"]), rule["labels"]["severity"], rule.get("for", ""), summary))
    return table(("Alert", "Severity", "After", "Summary"), rows)


_ERRORS = {
    "Requests": errors.REQUESTS,
    "Configuration": errors.CONFIGURATION,
    "Files and backups": errors.FILES,
    "Nodes, quorum and fencing": errors.NODES,
    "A node's data and connections": errors.STORAGE,
    "Operations": errors.OPERATIONS,
    "Resources": errors.RESOURCES,
    "Databases and mirrored disks": errors.DATA,
    "File servers": errors.SHARES,
    "Load balancing": errors.LOAD_BALANCING,
}
_RISKS = {"Kinds": risks.KINDS, "Causes": risks.CAUSES, "Operations": risks.OPERATIONS}
_WARNINGS = {
    "Any resource": warnings.GENERAL,
    "Services, addresses and disks": warnings.SERVICES,
    "Replicated data": warnings.DATA,
    "File servers": warnings.SHARES,
}

PARTS = {
    "error codes": lambda: _sections(_ERRORS, depth=2),
    "risk codes": lambda: _sections(_RISKS, depth=3),
    "warning keys": lambda: _sections(_WARNINGS, depth=3),
    "fact codes": _facts,
    "problems of nodes": lambda: _problems(problem_codes.NODES),
    "problems of groups": lambda: _problems(problem_codes.GROUPS),
    "problems of load balancing": lambda: _problems(problem_codes.LOAD_BALANCING),
    "problems of validation": lambda: _problems(problem_codes.VALIDATION),
    "problems of hosts": lambda: _problems(problem_codes.HOST),
    "problems of the past": lambda: _problems(problem_codes.HISTORY),
    "events of the history": lambda: _events(event_names.HISTORY),
    "events of a node": lambda: _events(event_names.LOCAL),
    "events of the log": lambda: _events(dict(sorted((event_names.LOG_ONLY | log_events.ALL).items()))),
    "metrics": _metrics,
    "alerts": _alerts,
}
