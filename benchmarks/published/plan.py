"""The parts of a run, in two series that can be published separately. In each, the most important come first.

A stage with several parts has only outages that consist of timeouts, or costs that are measured in processor time.
"""

from __future__ import annotations

from typing import Final

from benchmarks.faults.catalogue import PARTIAL
from benchmarks.pauses.trials import SLOW_START_S
from benchmarks.published import measurements
from benchmarks.published.runner import Part, Stage
from tests.releases.released import RELEASES

ROUNDS: Final = 5
PAUSE_PREFIX: Final = "pauses-"
PREVIOUS: Final = RELEASES[-1]
WEB_FAULTS: Final = tuple(PARTIAL)
DATABASE_FAULTS: Final = ("isolated", "pair-cut", "no-tcp", "loss")
"""A trial of Patroni takes a minute, so the databases get the faults that are hardest for either product."""

PACEMAKER: Final = ("pacemakerd", "corosync")
QDEVICE: Final = (*PACEMAKER, "corosync-qdevice", "corosync-qnetd")
KEEPALIVED: Final = ("keepalived",)
POSTGRESQL: Final = ("psql",)
PATRONI: Final = ("patroni", "etcd", "psql")
MARIADB: Final = ("mariadbd", "mariadb-backup")
MACHINES: Final = ("systemd-nspawn", "dpkg-scanpackages", "psql", "gunicorn")


def _web(name: str, expected_s: int, contender: str, faults: str, programs=(), rounds: int = ROUNDS) -> Part:
    arguments = {"contender": contender, "faults": faults.split()}
    return Part(name, expected_s, measurements.web, rounds, arguments, programs)


def _postgresql(name: str, expected_s: int, contender: str, faults: str, programs: tuple[str, ...]) -> Part:
    arguments = {"contender": contender, "faults": faults.split()}
    return Part(name, expected_s, measurements.postgresql, ROUNDS, arguments, programs)


def _mariadb(name: str, expected_s: int, contender: str, faults: str, programs=(), rounds: int = ROUNDS) -> Part:
    arguments = {"contender": contender, "faults": faults.split()}
    return Part(name, expected_s, measurements.mariadb, rounds, arguments, (*MARIADB, *programs))


def _pauses(name: str, expected_s: int, sequence: str, rounds: int = 1, *, slow: bool = False) -> Part:
    """The last word of the name is the product."""
    product = name.rpartition("-")[2]
    contender = f"clussvc@{PREVIOUS.commit}" if product == "previous" else product
    arguments = {"contender": contender, "sequence": sequence, "start_s": SLOW_START_S if slow else 0}
    programs = {"pacemaker": PACEMAKER, "keepalived": KEEPALIVED}.get(product, ())
    return Part(name, expected_s, measurements.pauses, rounds, arguments, programs)


def _partial(name: str, expected_s: int, contender: str, faults, programs=(), *, coordinates: bool = False) -> Part:
    arguments = {"contender": contender, "faults": faults, "coordinates": coordinates}
    return Part(name, expected_s, measurements.partial_faults, len(faults), arguments, ("nft", "cc", *programs))


GENERAL_PLAN: Final[tuple[Stage, ...]] = (
    [_web("web", 85, "clussvc-auto", "crash move")],
    [_web("web-new", 35, "clussvc-new", "crash")],
    [_web("witness", 50, "clussvc-witness", "crash")],
    [_postgresql("postgresql", 110, "auto", "crash move", POSTGRESQL)],
    [Part("updates", 35, measurements.updates, ROUNDS)],
    [  # In this order, few of the web clients, which need the most processor time, run at once.
        _partial("partial-pacemaker", 330, "pacemaker", WEB_FAULTS, PACEMAKER),
        _postgresql("patroni-crash", 260, "patroni", "crash", PATRONI),
        _partial("partial-patroni", 240, "patroni", DATABASE_FAULTS, PATRONI),
        _web("pacemaker-crash", 140, "pacemaker-default", "crash", PACEMAKER),
        _mariadb("mariadb-pacemaker", 240, "pacemaker", "crash", PACEMAKER, rounds=3),
        _partial("partial-keepalived", 190, "keepalived", WEB_FAULTS, KEEPALIVED),
        _web("pacemaker-qdevice", 160, "pacemaker-qdevice", "crash", QDEVICE),
        _web("keepalived-crash", 45, "keepalived-1", "crash", KEEPALIVED),
    ],
    [
        _partial("partial", 200, "clussvc", WEB_FAULTS),
        _partial("partial-coordinator", 200, "clussvc", WEB_FAULTS, coordinates=True),
    ],
    [_web("pacemaker-move", 60, "pacemaker-default", "move", PACEMAKER)],
    [_web("keepalived-move", 30, "keepalived-1", "move", KEEPALIVED)],
    [_postgresql("patroni-move", 115, "patroni", "move", PATRONI)],
    [Part("deployment", 190, measurements.deployments, 3, {"scenarios": ["good"]}, MACHINES)],
    [_mariadb("mariadb", 120, "clussvc", "crash move")],
    [_partial("partial-postgresql", 110, "clussvc-postgresql", DATABASE_FAULTS, POSTGRESQL)],
    [_web("web-fast", 30, "clussvc-fast", "crash")],
    [_web("address-fast", 30, "clussvc-fast-address", "crash")],
    [_web("keepalived-tuned", 25, "keepalived-0.1", "crash", KEEPALIVED)],
    [
        _postgresql("patroni-tuned", 110, "patroni-tuned", "crash", PATRONI),
        Part("stalls-pacemaker", 110, measurements.stalls, 4, {"subject": "pacemaker"}, PACEMAKER),
        Part("idle", 65, measurements.idle_node, ROUNDS),
    ],
    [_web("pacemaker-tuned", 70, "pacemaker-tuned", "crash", PACEMAKER)],
    [Part("stalls", 70, measurements.stalls, 4, {"subject": "clussvc"})],
    [Part("lost-host", 40, measurements.lost_host, 3)],
    [Part("planner", 20, measurements.planner, 3)],
    [Part("many-resources", 25, measurements.many_resources, 1)],
    [_web("quorum-disk", 35, "clussvc-disk", "crash", ("tgtd",), rounds=3)],
    [Part("patching", 180, measurements.deployments, 1, {"scenarios": ["exits", "patch"]}, MACHINES)],
)
PAUSE_PLAN: Final[tuple[Stage, ...]] = (
    [_pauses("pauses-silence-clussvc", 90, "silences", slow=True)],
    [_pauses("pauses-silence-pacemaker", 110, "silences", slow=True)],
    [_pauses("pauses-silence-keepalived", 60, "silences")],
    [_pauses("pauses-slow-crash-clussvc", 140, "crash", 3, slow=True)],
    [_pauses("pauses-slow-crash-pacemaker", 160, "crash", 3, slow=True)],
    [_pauses("pauses-slow-trace-clussvc", 170, "trace", slow=True)],
    [_pauses("pauses-slow-trace-pacemaker", 210, "trace", slow=True)],
    [_pauses("pauses-light-trace-pacemaker", 125, "trace")],
    [_pauses("pauses-light-trace-keepalived", 80, "trace")],
    [_pauses("pauses-light-trace-clussvc", 80, "trace")],
    [_pauses("pauses-light-crash-pacemaker", 135, "crashes", 3)],
    [_pauses("pauses-light-crash-keepalived", 65, "crashes", 3)],
    [_pauses("pauses-light-crash-clussvc", 100, "crashes", ROUNDS)],
    [_pauses("pauses-light-crash-previous", 55, "crash", ROUNDS)],
    [_postgresql("pauses-postgresql-clussvc", 60, "auto", "crash", POSTGRESQL)],
    [_postgresql("pauses-postgresql-previous", 60, f"auto@{PREVIOUS.commit}", "crash", POSTGRESQL)],
    [_mariadb("pauses-mariadb-clussvc", 70, "clussvc", "crash")],
    [_mariadb("pauses-mariadb-previous", 70, f"clussvc@{PREVIOUS.commit}", "crash")],
)
PLAN: Final = (*GENERAL_PLAN, *PAUSE_PLAN)
