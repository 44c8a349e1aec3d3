"""``nlb health``: every host of a farm, with its share, connections, packets and probes, and the farm's problems."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

from clussvc import api
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session

STATUS_BY_HEALTH: Final = {"ok": 0, "offline": 0, "degraded": 1, "failed": 2, "unknown": 3}
"""The exit codes, which are those of a monitoring plugin."""


def show_health(session: Session, name: str | None) -> Screen:
    """Show the named farm, or all farms."""
    farms = session.call(api.nlb.health(name))
    text = "\n\n".join("\n".join(_farm_lines(farm)) for farm in farms) or "There is no load-balanced cluster."
    return Screen(text=text, data=farms, status=max((STATUS_BY_HEALTH[each["health"]] for each in farms), default=0))


def _farm_lines(farm: Mapping[str, Any]) -> list[str]:
    heading = f"Cluster {farm['cluster_ip']}: {farm['health'].capitalize().replace('Ok', 'OK')}. {farm['headline']}"
    knows_hosts = farm["health"] != "unknown" or any(host["state"] != "unknown" for host in farm["hosts"])
    lines = [heading, *(_host_lines(farm) if knows_hosts else ())]
    if farm.get("tolerance"):
        lines += ["", farm["tolerance"]]
    if farm["problems"]:
        lines += ["", "Problems:"]
    for problem in farm["problems"]:
        lines += [f"- {problem['cause']}", f"  {problem['next_step']}"]
    return lines


def _host_lines(farm: Mapping[str, Any]) -> list[str]:
    known = [host for host in farm["hosts"] if farm["health"] != "unknown" or host["state"] != "unknown"]
    hosts = [
        (host["id"], host["node"], host["state"], "yes" if host["serving"] else "no", host["connections"])
        for host in known
    ]
    lines = ["", *_table(("Host", "Node", "State", "Serving", "Connections"), hosts)]
    for index, rule in enumerate(farm["rules"]):
        follows = f", follows {rule['resource']}" if rule["resource"] else ""
        probed = f", {rule['probe']}" if rule["probe"] else ""
        heads = ("Node", "Serving", f"Buckets of {farm['buckets']}", "Accepted", "Dropped", "Probe")
        rows = [_rule_cells(host["node"], host["rules"][index]) for host in known]
        lines += ["", f"Port rule {rule['title']}{follows}{probed}", *_table(heads, rows)]
    return lines


def _rule_cells(node: str, rule: Mapping[str, Any]) -> tuple[object, ...]:
    return node, "yes" if rule["serving"] else "no", rule["buckets"], rule["accepted"], rule["dropped"], rule["probe"]


def _table(heads: Sequence[str], rows: Sequence[Sequence[object]]) -> list[str]:
    cells = [["-" if cell is None else str(cell) for cell in row] for row in rows]
    widths = [max(map(len, column)) for column in zip(heads, *cells, strict=True)]
    return [
        "  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip()
        for row in (heads, ["-" * width for width in widths], *cells)
    ]
