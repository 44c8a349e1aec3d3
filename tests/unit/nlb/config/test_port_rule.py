"""Port rules: parsing, canonical order, and validation messages with their remedies."""

from __future__ import annotations

from dataclasses import replace
from ipaddress import IPv4Address, ip_address

import pytest
from hypothesis import given
from hypothesis import strategies as st

from clussvc.nlb.config.port_rule import (
    DEFAULT_RULES,
    Affinity,
    FilteringMode,
    PortRule,
    Protocol,
    RuleScope,
    parse_rule,
    parse_rules,
    parse_scope,
    sort_rules,
    validate_rules,
)
from clussvc.nlb.mac import Address
from tests.packets.reference_filter import find_rule

VIP = IPv4Address("192.0.2.10")
PORTS = st.integers(0, 65_535)


@st.composite
def rules(draw: st.DrawFn) -> PortRule:
    """Draw a valid rule."""
    start, end = sorted((draw(PORTS), draw(PORTS)))
    mode = draw(st.sampled_from(FilteringMode))
    multiple = mode is FilteringMode.MULTIPLE
    affinity = draw(st.sampled_from(Affinity)) if multiple else Affinity.SINGLE
    return PortRule(
        vip=draw(st.none() | st.sampled_from([VIP, ip_address("2001:db8::10")])),
        start_port=start,
        end_port=end,
        protocol=draw(st.sampled_from(Protocol)),
        mode=mode,
        affinity=affinity,
        load=draw(st.none() | st.integers(0, 100)) if multiple else None,
        timeout_min=draw(st.integers(0, 240)) if multiple and affinity is not Affinity.NONE else 0,
        resource=draw(st.sampled_from(["", "Web server", 'it\'s "one"'])),
    )


@given(rule=rules())
def test_rule_round_trips(rule: PortRule) -> None:
    assert rule == parse_rule(rule.text())
    assert rule.validate() == ()


@given(some=st.lists(rules(), max_size=6), seed=st.randoms(use_true_random=False))
def test_sort_order_does_not_depend_on_input_order(some: list[PortRule], seed: object) -> None:
    if validate_rules(some):
        return
    shuffled = list(some)
    seed.shuffle(shuffled)  # type: ignore[attr-defined]

    assert sort_rules(some) == sort_rules(shuffled)


@given(some=st.lists(rules(), max_size=5), port=PORTS, tcp=st.booleans())
def test_valid_rules_match_a_packet_unambiguously(some: list[PortRule], port: int, tcp: bool) -> None:
    """At most one rule for the address, and at most one for all addresses, covers any packet."""
    if validate_rules(some):
        return
    protocol = Protocol.TCP if tcp else Protocol.UDP
    covering = [rule for rule in some if rule.covers_port(port) and rule.protocol.intersects(protocol)]
    own = [rule for rule in covering if rule.vip == VIP]
    everyones = [rule for rule in covering if rule.vip is None]

    assert len(own) <= 1 and len(everyones) <= 1
    found = find_rule(some, VIP, port, protocol)
    assert ([*own, *everyones, None])[0] == (None if found is None else some[found])


@pytest.mark.parametrize(
    ("text", "canonical"),
    [
        ("all 80 tcp multiple", "All 80-80 TCP Multiple Single Equal"),
        ("255.255.255.255 0-65535 both Multiple none eql", "All 0-65535 Both Multiple None Equal"),
        ("192.0.2.10 443 TCP MULTIPLE Network 30", "192.0.2.10 443-443 TCP Multiple Network 30"),
        ("All 25 TCP Single", "All 25-25 TCP Single"),
        ("2001:DB8::10 1-9 UDP disabled", "2001:db8::10 1-9 UDP Disabled"),
        (
            "resource='Web server' All 80 TCP Multiple Single 0 TIMEOUT=20",
            "All 80-80 TCP Multiple Single 0 timeout=20 resource='Web server'",
        ),
    ],
)
def test_short_forms_are_canonicalised(text: str, canonical: str) -> None:
    rule = parse_rule(text)

    assert isinstance(rule, PortRule)
    assert canonical == rule.text()


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("All 80 TCP", "has 3 columns; write VIP PORTS"),
        ("All 80 TCP Multiple Single Equal 7", "has 7 columns"),
        ("web 80 TCP Multiple", "'web' is not an address"),
        ("fe80::1%eth0 80 TCP Multiple", "is not an address"),
        ("All http TCP Multiple", "'http' is not a range of ports"),
        ("All 80 SCTP Multiple", "give TCP, UDP or Both"),
        ("All 80 TCP Many", "give Multiple, Single or Disabled"),
        ("All 80 TCP Single 3", "leave '3' out"),
        ("All 80 TCP Multiple C", "give None, Single or Network"),
        ("All 80 TCP Multiple Single heavy", "give Equal or a number in 0..100"),
        ("All 80 TCP Multiple timeout=long", "the timeout is not a number"),
        ("All 80 TCP Multiple colour=red", "'colour' is not understood"),
        ("All 80 TCP Multiple timeout=1 timeout=2", "may each be given once"),
        ("All 80 TCP Multiple resource='a", "a quotation mark is not closed"),
    ],
)
def test_syntax_error_quotes_the_rule_and_gives_a_remedy(text: str, words: str) -> None:
    problem = parse_rule(text)

    assert isinstance(problem, str)
    assert words in problem
    assert text.split()[1] in problem


@pytest.mark.parametrize(
    ("rule", "words"),
    [
        (PortRule(start_port=9, end_port=8), "the ports are 9-8"),
        (PortRule(end_port=65_536), "the ports are 0-65536"),
        (PortRule(load=101), "the load is 101"),
        (PortRule(load=-1), "the load is -1"),
        (PortRule(timeout_min=241), "the timeout is 241"),
        (PortRule(timeout_min=5, affinity=Affinity.NONE), "a timeout needs"),
        (PortRule(mode=FilteringMode.SINGLE, load=3), "belong to the mode Multiple"),
        (PortRule(mode=FilteringMode.DISABLED, affinity=Affinity.NONE), "belong to the mode Multiple"),
        (PortRule(vip=IPv4Address("224.0.0.1")), "cannot be the virtual address"),
        (PortRule(vip=IPv4Address("0.0.0.0")), "cannot be the virtual address"),
        (PortRule(resource="x" * 256), "at most 255 letters"),
        (PortRule(resource="a\nb"), "must be printable"),
    ],
)
def test_invalid_rule_is_reported_by_title(rule: PortRule, words: str) -> None:
    (problem,) = validate_rules([rule])

    assert words in problem
    assert rule.title in problem


def test_overlaps_too_many_rules_and_unknown_addresses_are_refused() -> None:
    web = PortRule(start_port=80, end_port=90, protocol=Protocol.TCP)
    both = PortRule(start_port=90, end_port=99)
    other = replace(web, vip=VIP)
    udp = replace(web, protocol=Protocol.UDP, end_port=89)

    (problem,) = validate_rules([web, both, other, udp])
    assert "'All 80-90 TCP' and 'All 90-99 Both' overlap" in problem

    elsewhere: list[Address] = [IPv4Address("192.0.2.99")]
    (problem,) = validate_rules([other], elsewhere)
    assert "192.0.2.10 is not a virtual address of the cluster; its addresses are: 192.0.2.99" in problem

    many = [PortRule(start_port=port, end_port=port) for port in range(33)]
    (problem,) = validate_rules(many)
    assert "There are 33 port rules; a cluster has at most 32" in problem
    assert validate_rules(many[:32]) == ()


def test_rules_are_sorted_and_all_problems_are_returned() -> None:
    read, problems = parse_rules(["All 443 TCP Multiple", "", "192.0.2.10 80 TCP Single", "All 80 TCP Single"])
    assert [rule.title for rule in read] == ["192.0.2.10 80-80 TCP", "All 80-80 TCP", "All 443-443 TCP"]
    assert problems == ()

    read, problems = parse_rules(["All 80 TCP Single", "nonsense", "All 80 Both Disabled"])
    assert len(read) == 2
    assert len(problems) == 2


def test_rule_code_covers_only_what_must_be_equal() -> None:
    """Load and resource may differ per host. The code's value must not change between releases."""
    rule = DEFAULT_RULES[0]

    assert rule.code() == replace(rule, load=3, resource="SQL").code() == 2_681_358_354
    others = [
        replace(rule, vip=VIP), replace(rule, start_port=1), replace(rule, end_port=1),
        replace(rule, protocol=Protocol.TCP), replace(rule, mode=FilteringMode.SINGLE),
        replace(rule, affinity=Affinity.NONE), replace(rule, timeout_min=1),
    ]  # fmt: skip
    assert len({rule.code(), *(other.code() for other in others)}) == 8


@pytest.mark.parametrize(
    ("text", "means"),
    [
        ("80", ["All 80-80 TCP", "192.0.2.10 80-99 TCP"]),
        ("all:80", ["All 80-80 TCP"]),
        ("192.0.2.10:85", ["192.0.2.10 80-99 TCP"]),
        ("192.0.2.10", ["192.0.2.10 80-99 TCP"]),
        ("[2001:db8::10]:53", ["2001:db8::10 53-53 UDP"]),
        ("2001:db8::10", ["2001:db8::10 53-53 UDP"]),
        ("all", ["2001:db8::10 53-53 UDP", "All 80-80 TCP", "192.0.2.10 80-99 TCP"]),
        ("All:All", ["2001:db8::10 53-53 UDP", "All 80-80 TCP", "192.0.2.10 80-99 TCP"]),
        ("all:81", []),
    ],
)
def test_scope_matches_the_rules_that_contain_its_port(text: str, means: list[str]) -> None:
    kept, problems = parse_rules(["All 80 TCP Multiple", "192.0.2.10 80-99 TCP Single", "2001:db8::10 53 UDP Disabled"])
    scope = parse_scope(text)

    assert problems == ()
    assert scope is not None
    assert means == [rule.title for rule in kept if scope.matches(rule)]
    assert scope == parse_scope(scope.text())


@pytest.mark.parametrize("text", ["", "web", "70000", "192.0.2.10:", "192.0.2.300:80", "80:80", "all:x", "[::1"])
def test_invalid_scope_is_refused(text: str) -> None:
    assert parse_scope(text) is None


def test_address_alone_means_every_port() -> None:
    assert parse_scope("192.0.2.10:all") == parse_scope("192.0.2.10") == RuleScope(vip=VIP)
