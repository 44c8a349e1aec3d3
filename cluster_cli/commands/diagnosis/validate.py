"""``cluster validate`` and ``cluster diagnose``: findings as text, as data, or as a self-contained HTML report."""

from __future__ import annotations

import itertools
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from clussvc import api
from clussvc.model.service_log.lines import format_time
from clussvc.plugin.commands.declaration import argument, option, query
from clussvc.plugin.commands.kinds import FILE, GROUP, TIME, Word
from clussvc.plugin.commands.lists import split_list
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session, UsageError
from cluster_cli.output import drawings
from cluster_cli.output.drawings import Rows, text

STYLE: Final = Path(__file__).parents[2] / "console" / "pages" / "style.css"
NOT_VALID: Final = 13
"""ERROR_INVALID_DATA."""


_REPORT: Final = option(
    "--report", FILE, "Also write an HTML report with diagrams of dependencies, networks and disks."
)


@query("validate")
@argument("group", GROUP, required=False, many=True)
@option("--hosts", Word("host,..."), "Validate these machines, which are not nodes yet, as root over ssh.")
@option("--port", Word("port"), "With --hosts: the port that the nodes will use.")
@_REPORT
def validate(session: Session, group: Sequence[str], hosts: str | None, port: str | None, report: str | None) -> Screen:
    """Check for faults and weaknesses, without disruption.

    For a GROUP, every possible owner is checked.
    """
    if hosts is None:
        return _screen(session, "Validation", session.call(api.insight.validate([*group])), report, group)
    if group:
        raise UsageError("--hosts validates machines that are not nodes yet, and takes no names of groups.")
    from cluster_cli.remote.survey import survey

    findings = survey(split_list(hosts), port, None, session.target or "").findings
    return _screen(session, "Validation", findings, report, of_cluster=False)


@query("diagnose")
@option("--since", TIME, "Search from this time on; the last week by default.", "since_ms")
@_REPORT
def diagnose(session: Session, since_ms: int | None, report: str | None) -> Screen:
    """Search the event history and all service logs for known failure patterns."""
    return _screen(session, "Diagnosis", session.call(api.insight.diagnose(since_ms or 0)), report)


def _screen(
    session: Session,
    title: str,
    found: Rows,
    report: str | None,
    groups: Sequence[str] = (),
    *,
    of_cluster: bool = True,
) -> Screen:
    if report:
        from cluster_cli.inputs import documents

        if of_cluster:
            page = report_page(session, title, found, groups)
        else:
            page = _render_page(title, "this machine", found, {})
        documents.write(report, page)
        session.note(f"The report was written to {report}.")
    status = NOT_VALID if any(each["level"] == "fail" for each in found) else 0
    return Screen(text="\n".join([*lines(found), "", summary(found)]).lstrip(), data=found, status=status)


def lines(found: Rows) -> Iterator[str]:
    """Yield each finding, followed by its remedy."""
    for each in found:
        yield f"{each['level'].upper():<8}{each['area']:<15}{each['text']}"
        if each["remedy"]:
            yield f"{'':<23}{each['remedy']}"


def summary(found: Rows) -> str:
    """Return the number of findings of each level, as one line."""
    count = Counter(each["level"] for each in found)
    return (
        f"Failed: {count['fail']}. Warnings: {count['warning']}. Passed: {count['pass']}."
        if found
        else "Nothing found."
    )


def report_page(session: Session, title: str, found: Rows, groups: Sequence[str] = ()) -> str:
    """Return an HTML report with the findings, and with the diagrams of these groups or of the whole cluster."""
    status = session.call(api.cluster.status())
    resources = [row for group in groups or (None,) for row in session.call(api.insight.dependencies(group))]
    scope = f"{', '.join(groups)} in {status['name']}" if groups else status["name"]
    pictures = {
        "Networks": drawings.networks(session.call(api.net_interface.status())),
        "Disks": drawings.disks(resources),
    }
    for group, own in itertools.groupby(sorted(resources, key=lambda one: one["group"]), lambda one: one["group"]):
        pictures[f"Group {group}"] = drawings.dependencies(list(own))
    return _render_page(f"{title} of {scope}", status["node"], found, pictures)


def _render_page(title: str, seen_by: str, found: Rows, pictures: dict[str, str]) -> str:
    rows = "".join(
        f'<tr><td><span class="pill {text(each["level"])}">{text(each["level"])}</span><td>{text(each["area"])}'
        f'<td>{text(each["text"])}<div class="quiet">{text(each["remedy"])}</div>'
        for each in found
    )
    head = text(title)
    return (
        '<!doctype html><html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width">'
        "<meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; style-src 'unsafe-inline'\">"
        f"<title>{head}</title><style>{STYLE.read_text()}</style><main><h1>{head}</h1>"
        f"<p>{summary(found)} Seen by {text(seen_by)} at {format_time(time.time_ns() // 1_000_000)}.</p>"
        + (f"<section><table><tr><th>Level<th>Area<th>Finding{rows}</table></section>" if rows else "")
        + "".join(f"<section><h2>{text(name)}</h2>{picture}</section>" for name, picture in pictures.items() if picture)
        + "</main></html>\n"
    )
