"""Health probes: parsing, validation, and when a rule counts as served."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from clussvc.nlb.config.port_rule import PortRule, parse_rule, validate_rules
from clussvc.nlb.config.probe import HealthProbe, ProbeKind
from clussvc.nlb.probe_health import HealthChange, ProbeHealth

WEB = "All 80-80 TCP"


def rule(options: str = "probe=tcp", columns: str = "All 80 TCP Multiple") -> PortRule:
    """Parse a rule with these options."""
    made = parse_rule(f"{columns} {options}")
    assert isinstance(made, PortRule), made
    return made


# --- text -----------------------------------------------------------------------------------------------------------


@st.composite
def probes(draw: st.DrawFn) -> HealthProbe:
    """Draw a valid probe."""
    interval_ms = draw(st.integers(100, 60_000))
    kind = draw(st.sampled_from(ProbeKind))
    path = draw(st.text(st.characters(min_codepoint=33, max_codepoint=126), max_size=20))
    return HealthProbe(
        kind=kind,
        port=draw(st.just(0) | st.integers(1, 65_535)),
        path=f"/{path}" if kind is ProbeKind.HTTP else "",
        interval_ms=interval_ms,
        limit_ms=draw(st.just(interval_ms) | st.integers(10, interval_ms)),
        fall=draw(st.integers(1, 10)),
        rise=draw(st.integers(1, 10)),
    )


@given(probe=probes())
def test_probe_round_trips(probe: HealthProbe) -> None:
    """The path may contain quotation marks and equal signs."""
    made = PortRule(start_port=80, end_port=80, probe=probe)

    assert made == parse_rule(made.text())
    assert made.validate() == ()


@pytest.mark.parametrize(
    ("options", "canonical"),
    [
        ("probe=tcp", "probe=tcp"),
        ("PROBE=TCP:8080 rise=2 fall=3 limit=1000 interval=1000", "probe=tcp:8080"),
        ("probe=http:/", "probe=http:/"),
        ("probe=http:81/a?b=c interval=500", "probe='http:81/a?b=c' interval=500"),
        ("probe=http:/x interval=500 limit=200 fall=1 rise=4", "probe=http:/x interval=500 limit=200 fall=1 rise=4"),
    ],
)
def test_defaults_are_left_out_of_the_canonical_text(options: str, canonical: str) -> None:
    """Without a limit, a probe may take its whole interval."""
    assert f"All 80-80 TCP Multiple Single Equal {canonical}" == rule(options).text()


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ("probe=udp", "'udp' is not a probe; give tcp, tcp:PORT, http:/PATH or http:PORT/PATH"),
        ("probe=http", "is not a probe"),
        ("probe=http:80", "is not a probe"),
        ("probe=tcp:0", "is not a probe"),
        ("probe=tcp:65536", "is not a probe"),
        ("probe=tcp:", "is not a probe"),
        ("probe=", "is not a probe"),
        ("probe='http:/a b'", "is not a probe"),
        ("probe=http:/ä", "ASCII characters"),
        (f"probe=http:/{'x' * 255}", "at most 255 ASCII"),
        ("probe=tcp interval=soon", "interval= is 'soon', which is not a number"),
        ("probe=tcp probe=tcp", "may each be given once"),
        ("interval=100", "interval= needs probe="),
    ],
)
def test_probe_syntax_error_gives_a_remedy(options: str, words: str) -> None:
    problem = parse_rule(f"All 80 TCP Multiple {options}")

    assert isinstance(problem, str)
    assert words in problem


@pytest.mark.parametrize(
    ("options", "columns", "words"),
    [
        ("probe=tcp interval=99", "All 80 TCP Multiple", "the interval of the probe is 99"),
        ("probe=tcp interval=60001", "All 80 TCP Multiple", "give milliseconds in 100..60000"),
        ("probe=tcp limit=1001", "All 80 TCP Multiple", "give milliseconds in 10..1000, which is its interval"),
        ("probe=tcp limit=9", "All 80 TCP Multiple", "the limit of the probe is 9"),
        ("probe=tcp fall=0", "All 80 TCP Multiple", "fall is 0"),
        ("probe=tcp rise=11", "All 80 TCP Multiple", "rise is 11"),
        ("probe=tcp resource=Web", "All 80 TCP Multiple", "a rule can use only one of them"),
        ("probe=tcp", "All 80 TCP Disabled", "a Disabled rule cannot have a probe"),
        ("probe=tcp", "All 0-65535 Both Multiple", "name it, as in probe=tcp:80"),
        ("probe=tcp", "All 53 UDP Multiple", "name a TCP port of the server"),
    ],
)
def test_invalid_probe_is_reported_with_rule_and_remedy(options: str, columns: str, words: str) -> None:
    made = rule(options, columns)
    (problem,) = validate_rules([made])

    assert words in problem
    assert made.title in problem


def test_probe_uses_its_own_port_or_the_rules_first() -> None:
    """UDP rules and rules for all ports need an explicit port."""
    assert 80 == rule("probe=tcp", "All 80-90 TCP Multiple").probed_port
    assert 8080 == rule("probe=http:8080/", "All 80-90 TCP Multiple").probed_port
    assert () == validate_rules([rule("probe=tcp:53", "All 53 UDP Multiple")])
    assert () == validate_rules([rule("probe=tcp:80", "All 0-65535 Both Multiple")])


def test_probe_is_not_part_of_the_rule_code() -> None:
    """Hosts must not report each other as misconfigured while a change to a probe propagates."""
    assert rule("probe=tcp").code() == rule("probe=http:/ fall=1").code() == rule("").code()


# --- state machine ----------------------------------------------------------------------------------------------------


def judged(*answers: bool, options: str = "probe=tcp", served: bool = False) -> str:
    """Return ``+`` or ``-`` for whether the rule is served after each of these probe results."""
    health = ProbeHealth()
    if served:
        health.watch([rule("")], 0)
    health.watch([rule(options)], 0)
    seen = ""
    for at, answer in enumerate(answers):
        now_ms = at * 1_000
        assert [WEB] == [each.title for each in health.begin(now_ms)]
        change = health.finish(WEB, "" if answer else "refused")
        before, after = seen[-1:] or ("+" if served else "-"), "+" if health.answering else "-"
        assert (change is not None) == (before != after)
        seen += after
    return seen


@pytest.mark.parametrize(
    ("answers", "options", "served", "seen"),
    [
        # The rule is not served before the first success, and one success is enough.
        ("+++", "probe=tcp", False, "+++"),
        ("--+-+---+", "probe=tcp", False, "--+++++--"),
        # It takes three consecutive failures, and then two consecutive successes.
        ("+--+---+-++", "probe=tcp", False, "++++++----+"),
        ("+-+-", "probe=tcp fall=1 rise=1", False, "+-+-"),
        # A rule that was served without a probe stays served until the probe fails.
        ("--+---", "probe=tcp", True, "+++++-"),
    ],
)
def test_fall_and_rise_count_consecutive_results(answers: str, options: str, served: bool, seen: str) -> None:
    assert seen == judged(*(answer == "+" for answer in answers), options=options, served=served)


def test_one_probe_runs_at_a_time_and_times_out() -> None:
    """The next probe starts one interval after the previous one started, even if that one timed out."""
    health = ProbeHealth()
    health.watch([rule("probe=tcp interval=500 limit=200 fall=1")], 1_000)
    assert 1_000 == health.deadline_ms
    assert 1 == len(health.begin(1_000))
    assert () == health.begin(1_100)
    assert 1_200 == health.deadline_ms
    assert ((), ()) == health.expire(1_199)
    # This failure changes nothing, because the rule was not served.
    assert ((WEB,), ()) == health.expire(1_200)
    assert "no answer within 200 ms" == health.failure(WEB)
    assert health.finish(WEB, "") is None, "an answer that comes too late counts"
    assert 1_500 == health.deadline_ms
    assert 1 == len(health.begin(1_500))
    assert HealthChange(title=WEB, answering=True, reason="") == health.finish(WEB, "")
    assert "" == health.failure(WEB)
    # After a stall, one probe starts, not all that were missed.
    assert 1 == len(health.begin(9_000))
    assert ((WEB,), (HealthChange(title=WEB, answering=False, reason="no answer within 200 ms"),)) == health.expire(
        9_200
    )
    assert 9_500 == health.deadline_ms


def test_state_is_kept_when_rules_change() -> None:
    """An unchanged probe keeps its state. A changed probe restarts from the rule's current state."""
    health = ProbeHealth()
    health.watch([rule("probe=tcp")], 0)
    assert "no probe has finished yet" == health.failure(WEB)
    health.begin(0)
    health.finish(WEB, "")

    # Changing the weight does not change the probe.
    assert () == health.watch([rule("probe=tcp", "All 80 TCP Multiple Single 30")], 10)
    assert {WEB} == health.answering
    # A probe in flight is cancelled when the probe changes. The rule stays served.
    health.begin(1_000)
    assert (WEB,) == health.watch([rule("probe=http:/")], 1_100)
    assert {WEB} == health.answering
    assert 1_100 == health.deadline_ms
    # A new rule needs a successful probe first. A rule without a probe is not tracked.
    health.watch([rule("probe=http:/"), rule("probe=tcp", "All 81 TCP Single"), rule("", "All 82 TCP Single")], 1_200)
    assert {WEB} == health.answering
    health.watch([], 1_300)
    assert frozenset() == health.answering
    assert health.deadline_ms is None
