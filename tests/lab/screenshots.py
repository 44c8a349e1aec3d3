"""Screenshots of every page of the web console: healthy and in an incident, on a desktop and on a phone.

``script/screenshots`` runs this. It finds the pages by following the console's own links, so new ones are included. It
also prints accessibility violations and pages that are wider than the window, and then exits with 1.

``script/screenshots --manual docs/images`` takes only the pictures of the manual and the README.
"""

from __future__ import annotations

import argparse
import re
import sys
import tempfile
from pathlib import Path
from typing import Any, Final

from cluster_cli.lab.lab import NETWORK, PREFIX, Lab, eventually
from tests.lab import browser
from tests.lab.cluster import Cluster
from tests.lab.replicated_database import Database

SCREENS: Final = {
    "desktop": (browser.DESKTOP, "light"),
    "phone": (browser.PHONE, "light"),
    "dark": (browser.DESKTOP, "dark"),
}
SCENES: Final = ("healthy", "incident", "no-quorum")
MANUAL_SCREEN: Final = {"width": 1160, "height": 800}
"""Narrow enough that the text is legible in a column of 900 px."""
MARGIN_PX: Final = 12
BEHIND_BUTTONS: Final = {"new": "#new"}
"""Pages to which no link leads."""
LINKS: Final = "() => [...document.querySelectorAll('a[href^=\"#\"]')].map((each) => each.getAttribute('href'))"


def create_application(cluster: Cluster) -> None:
    """Start the group APP on NODE2."""
    values = "program=sleep infinity", f"address={NETWORK}.208/{PREFIX}"
    cluster.command("group", "APP", "/create", "/template:application", "user=root", *values)
    cluster.command("group", "APP", "/online:NODE2", "/wait:60")


def furnish(cluster: Cluster, *, database: bool, farm: bool) -> None:
    """Form the cluster, and give every page something to show."""
    cluster.form("loopback")
    cluster.create_web_group(failback=False)
    create_application(cluster)
    cluster.command("group", "APP", "/prop", "Description=Order processing", "/reason:CHG-17")
    status_file = f"status_file={cluster.lab.directory}/power"
    cluster.command("fence", "IPMI2", "/create", "/node:NODE2", "/agent:fence_dummy", "/priv", status_file)
    cluster.command("admincert", "alice", "/role:operator", "/folder:-")
    if database:
        Database(cluster.lab).create()
    if farm:
        from tests.lab.nlb_farm import Farm

        hosts = ",".join(each.name for each in cluster.lab.nodes)
        Farm(cluster).nlb("create", "SHOP", f"/ip:{NETWORK}.210", "/mask:255.255.255.0", f"/hosts:{hosts}")
        cluster.command("group", "SHOP", "/online", "/wait:60")


def stage(cluster: Cluster, scene: str) -> None:
    """Cause the scene's faults. NODE3 serves the console and keeps running."""
    first, second, third = cluster.lab.nodes
    if scene == "incident":
        cluster.command("res", "APP Program", "/priv", "CommandLine=sh -c 'echo no licence file >&2; exit 3'")
        cluster.command("res", "APP Program", "/fail")
    if scene != "healthy" and first.up:
        first.crash()
        eventually(lambda: cluster.node_states(third).get(first.name) == "Down", "NODE1 is down")
        cluster.owner(on=third)
    if scene == "no-quorum":
        second.crash()
        eventually(lambda: not cluster.is_active_member(third), "NODE3 has lost quorum")


def tour(page: Any, scene: str, options: argparse.Namespace) -> list[str]:
    """Photograph one page of each kind, and return the faults that were found."""
    browser.wait_until_loaded(page)
    targets, done, faults = dict(BEHIND_BUTTONS), set[str](), list[str]()
    while True:
        for link in page.evaluate(LINKS):
            targets.setdefault(link[1:].partition("=")[0], link)
        kind = next((each for each in targets if each not in done and each not in ("", "main")), None)
        if kind is None:
            return faults
        done.add(kind)
        if not re.fullmatch(options.pages, kind):
            continue
        page.evaluate("(link) => { location.hash = link; return new Promise(requestAnimationFrame); }", targets[kind])
        for screen in options.screens.split(","):
            faults += photograph(page, screen, options.directory / f"{scene}-{screen}-{kind}.png")
        for tab in page.get_by_role("tab").all()[1:]:
            tab.click()
            for screen in options.screens.split(","):
                name = f"{scene}-{screen}-{kind}-{tab.inner_text().lower()}.png"
                faults += photograph(page, screen, options.directory / name)


def photograph(page: Any, screen: str, path: Path) -> list[str]:
    """Save a screenshot of the whole page, and return its faults."""
    size, colours = SCREENS[screen]
    page.set_viewport_size(size)
    page.emulate_media(color_scheme=colours, reduced_motion="reduce")
    browser.wait_until_loaded(page)
    page.screenshot(path=path, full_page=True)
    faults = browser.accessibility_violations(page) + browser.script_artefacts(page)
    if too_wide_px := browser.overflow_px(page):
        faults.append(f"the page is {too_wide_px} px too wide")
    for each in faults:
        print(f"{path.stem}: {each}", flush=True)
    return faults


def furnish_for_manual(cluster: Cluster) -> None:
    """Form a cluster with a web server and a replicated database on NODE1, and an application on NODE2."""
    cluster.form("lan")  # The times that a cluster with a database has by default.
    cluster.create_web_group(failback=False)
    create_application(cluster)
    cluster.command("group", "SQL", "/create", "/template:postgresql-ha", f"address={NETWORK}.201/{PREFIX}")
    cluster.command("group", "SQL", "/online:NODE1", "/wait:180")


def photograph_down_to(page: Any, last: Any, path: Path) -> None:
    """Save a screenshot that ends below the element ``last``."""
    page.set_viewport_size(MANUAL_SCREEN)
    browser.wait_until_loaded(page)
    box = last.bounding_box()
    height_px = round(box["y"] + box["height"]) + MARGIN_PX
    page.screenshot(path=path, clip={"x": 0, "y": 0, "width": MANUAL_SCREEN["width"], "height": height_px})


def illustrate_manual(cluster: Cluster, directory: Path) -> None:
    """Photograph a healthy cluster, and the same cluster after NODE1 has lost power."""
    furnish_for_manual(cluster)
    link = cluster.command("/console", on=cluster.lab[3])
    with browser.browser_of(cluster.lab) as context, browser.console_page(context, link) as page:
        browser.expect_text(page, re.compile("Replica, in sync.*Replica, in sync"))
        browser.expect_text(page, "N+1 redundancy")
        photograph_down_to(page, page.locator(".card", has_text="Placement"), directory / "console.png")
        cluster.lab[1].crash()
        browser.expect_text(page, "2 of 3 up")
        browser.expect_text(page, re.compile("Primary.*Replica, in sync|Replica, in sync.*Primary"))
        browser.expect_text(page, "groups are online, but NODE1 is down")
        photograph_down_to(page, page.get_by_text("Explain NODE1").first, directory / "console-failure.png")


def main() -> int:
    parser = argparse.ArgumentParser(prog="script/screenshots", description=__doc__.partition("\n")[0])
    parser.add_argument("directory", type=Path, help="where the pictures are written")
    parser.add_argument("--pages", default=".*", help="a regular expression for the pages, such as 'nodes?|logs'")
    parser.add_argument("--screens", default=",".join(SCREENS), help="default: %(default)s")
    parser.add_argument("--scenes", default=",".join(SCENES), help="default: %(default)s")
    parser.add_argument("--database", action="store_true", help="add a replicated PostgreSQL database")
    parser.add_argument("--farm", action="store_true", help="add an NLB cluster")
    parser.add_argument("--manual", action="store_true", help="take only the pictures for docs/images")
    options = parser.parse_args()
    if {*options.screens.split(",")} - {*SCREENS} or {*options.scenes.split(",")} - {*SCENES}:
        parser.error("unknown screen or scene; --help lists them")
    options.directory.mkdir(parents=True, exist_ok=True)
    faults = []
    with tempfile.TemporaryDirectory(prefix="lab-") as name, Lab(directory=Path(name), own_files=options.manual) as lab:
        if options.manual:
            illustrate_manual(Cluster(lab), options.directory)
            return 0
        furnish(cluster := Cluster(lab), database=options.database, farm=options.farm)
        link = cluster.command("/console", on=lab[3])
        with browser.browser_of(lab) as context, browser.console_page(context, link) as page:
            browser.wait_until_loaded(page)
            for scene in (each for each in SCENES if each in options.scenes.split(",")):
                stage(cluster, scene)
                page.reload()
                faults += tour(page, scene, options)
    print(f"The pictures are in {options.directory}. Faults: {len(faults)}.")
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())
