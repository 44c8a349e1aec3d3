"""Console benchmark: latency and cost of the web console and of explanations. Run ``python -m benchmarks.console``.

It first measures three real nodes. It then measures the page and the service's handlers with a synthetic configuration
of 64 nodes and 1,000 groups, and the explanation of an outage in a real database of 100,000 events. Needs root.
"""

from __future__ import annotations

import os
import statistics
import tempfile
import time
from dataclasses import replace
from pathlib import Path
from unittest.mock import patch

from benchmarks.planning import placement
from benchmarks.support.usage import usage_of
from clussvc.admin.handlers.registry import make_handlers
from clussvc.admin.roles import Caller, Role
from clussvc.consensus.database.store import SqliteConfigStore
from clussvc.model.records import HistoryEntry, Record
from cluster_cli.console.api import GROUPS_SHOWN
from cluster_cli.lab.lab import Lab, Node
from tests.cli.fake_access import FakeAccess
from tests.cli.fake_console import fake_console, local_browser
from tests.lab.browser import browser_of, console_page, wait_until_loaded
from tests.lab.cluster import Cluster

IDLE_S = 15
CHANGES = 20
NOTE_CHANGES = """() => new MutationObserver(() => {
    for (const link of document.querySelectorAll("main a")) (window.seen ??= {})[link.textContent] ??= Date.now();
}).observe(document.querySelector("main"), { childList: true, characterData: true, subtree: true })"""


def idle(node: Node) -> tuple[float, float]:
    """Return a node's idle CPU usage, in per cent of a core, and its memory in MiB."""
    time.sleep(2)
    before = usage_of(node)
    time.sleep(IDLE_S)
    after = usage_of(node)
    return 100 * (after.cpu_total_s - before.cpu_total_s) / IDLE_S, after.pss_total_mib


def on_real_nodes() -> None:
    with (
        tempfile.TemporaryDirectory(prefix="lab-") as name,
        Lab(directory=Path(name)) as lab,
        browser_of(lab) as browser,
    ):
        (cluster := Cluster(lab)).form("lan")
        off, page = idle(lab[3]), browser.new_page()
        cluster.command("/priv", "MetricsPort=9345")
        page.goto(cluster.command("/console", on=lab[3]).strip())
        page.get_by_text("There are no groups yet").wait_for()
        on = idle(lab[3])
        print(f"console with an open page, and metrics: {on[0] - off[0]:+.2f} % of a core, {on[1] - off[1]:+.1f} MiB")
        page.evaluate(NOTE_CHANGES)
        measure_delay(cluster, page, "the overview", "group")
        page.get_by_role("link", name="group 00", exact=True).click()
        page.get_by_text("This group is empty.").wait_for()
        measure_delay(cluster, page, "a group's page", "resource", "/group:group 00", "/type:Generic Application")


def on_large_cluster() -> None:
    """Measure the console in front of a service that only holds a large configuration."""
    with (
        tempfile.TemporaryDirectory() as name,
        fake_console(Path(name), large()) as console,
        local_browser() as browser,
        console_page(browser, console.link()) as page,
    ):
        wait_until_loaded(page)
        measure_large_cluster(page)


def measure_delay(cluster: Cluster, page, where: str, kind: str, *options: str) -> None:
    """Create objects on NODE1, and print the time from the start of each command until NODE3's page lists it."""
    delays_ms = []
    for name in (f"{kind} {number:02}" for number in range(CHANGES)):
        time.sleep(0.5)
        typed_ms = time.time() * 1000
        cluster.command(kind, name, "/create", *options)
        page.get_by_role("link", name=name, exact=True).wait_for()
        delays_ms.append(page.evaluate("(name) => seen[name]", name) - typed_ms)
    print(f"from a command to {where}: median {statistics.median(delays_ms):.0f} ms, at most {max(delays_ms):.0f} ms")


def measure_large_cluster(page) -> None:
    steps = {
        "the overview is loaded": (page.reload, "Group 1"),
        "a group is found": (lambda: page.get_by_label("Find a group").fill("Group 999"), "Group 999"),
    }
    for what, (act, group) in steps.items():
        start_s = time.monotonic()
        act()
        page.get_by_role("link", name=group, exact=True).wait_for()
        print(f"64 nodes, 1,000 groups: {what} after {time.monotonic() - start_s:.2f} s")
        if directory := os.environ.get("CLUSSVC_PICTURES"):
            page.screenshot(path=f"{directory}/large {group}.png")


def large() -> FakeAccess:
    access = FakeAccess()
    with patch.multiple(placement, NODES=64, GROUPS=1_000):
        config = placement.cluster(placed=True)
    at_rest = {key: replace(each, homecoming=False) for key, each in config.groups.items()}
    access._config = replace(config, groups=at_rest)
    return access


def long_history(directory: Path, access: FakeAccess) -> SqliteConfigStore:
    """Create an event history in which each resource in turn fails and recovers."""
    store, record = (
        SqliteConfigStore(directory / "db"),
        Record(name="", message="x" * 80, kind="resource", object="", node="NODE1"),
    )
    records = (
        replace(record, name=f"resource.{('failed', 'online')[n % 2]}", object=f"Resource {n // 2 % 1000}")
        for n in range(100_000)
    )
    store.save(
        100_000,
        access.config(),
        [HistoryEntry(cursor=1000 * n, at_ms=1000 * n, record=each) for n, each in enumerate(records, 1)],
    )
    access.history = store.history
    return store


def main() -> None:
    on_real_nodes()
    on_large_cluster()
    access = large()
    objects = make_handlers(access, Caller(who="ann", role=Role.OPERATOR))
    with tempfile.TemporaryDirectory() as name:
        store = long_history(Path(name), access)
        for what, call in {
            "the health for the overview": lambda: objects["Insight"].health(GROUPS_SHOWN, ""),
            "whether any node may fail": lambda: objects["Cluster"].any_node_may_fail(),
            "the last outage": lambda: objects["Insight"].explain("Group 7", "outage"),
            "one of the first outages": lambda: objects["Insight"].explain("Group 7", "", 15_000),
        }.items():
            start_s = time.monotonic()
            assert "ok" in call()
            print(f"64 nodes, 1,000 groups, 100,000 events: {what} in {time.monotonic() - start_s:.3f} s")
        store.close()


if __name__ == "__main__":
    main()
