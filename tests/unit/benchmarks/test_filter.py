"""The tables of the filter's benchmarks."""

from benchmarks.filter import tables
from benchmarks.filter.frames import NFTABLES, NO_FILTER, OURS, XT_CLUSTER
from benchmarks.published.results import Result


def frames(*more, **drop_ns):
    names = {"none": NO_FILTER, "ours": OURS, "nftables": NFTABLES, "xt_cluster": XT_CLUSTER}
    rows = [{"link": "veth", "round": 1, "contender": names[name], "drop_ns": ns} for name, ns in drop_ns.items()]
    return {tables.FRAMES: Result(rows=[*rows, *more])}


def test_a_drop_is_compared_with_the_faster_peer():
    table = tables.drop_ratios(frames(none=100, ours=120, nftables=400, xt_cluster=150))

    assert "| veth: whole path | 120 | 150 | 0.80 " in table
    assert "| veth: more than without a filter | 20 | 50 | 0.40 " in table
    assert "| TAP: whole path | not measured | not measured | not measured |" in table


def test_a_refused_peer_is_named_and_the_other_one_is_compared():
    results = frames({"link": "veth", "contender": XT_CLUSTER, "refusal": "not permitted"}, ours=100, nftables=400)

    assert "| 100 | 400 | 0.25 " in tables.drop_ratios(results)
    assert "Not measured: `xt_cluster` on veth (not permitted)." == tables.refusals(results)


def test_rates_are_compared_within_each_round():
    rates = {"farm": (10, 40, 90), "haproxy": (5, 80, 30)}
    rows = [
        {"workload": "keep-alive", "round": number, "route": route, "per_second": rate, "failed": int(route == "farm")}
        for route, per_round in rates.items()
        for number, rate in enumerate(per_round)
    ]

    table = tables.request_rates({tables.PROXY: Result(rows=rows)})

    assert "| 40 | 30 | 2.00 (0.50 to 3.00, n = 3) |" in table
    assert "3 through the farms, and 0 on" in table
