"""Assignment of counters to rules: no counts are mixed up or lost in any sequence of tables."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from clussvc.nlb.packets.rule_counters import COUNTERS, Packets, RuleCounters

NOTHING = (Packets(),) * COUNTERS


class Filter:
    """A fake filter that counts by the counter numbers in its table, as the kernel does."""

    def __init__(self) -> None:
        self.counters = RuleCounters()
        self.counted = list(NOTHING)

    def load(self, titles: list[str]) -> None:
        """Load a table with these rules."""
        self.counters = self.counters.with_rules(titles, self.counted)

    def decide(self, title: str, accepted: int, dropped: int) -> None:
        """Count packets for a rule of the table."""
        number = self.counters.counter_of(title)
        had = self.counted[number]
        self.counted[number] = Packets(accepted=had.accepted + accepted, dropped=had.dropped + dropped)

    def packets(self) -> dict[str, Packets]:
        """Return the counts by rule."""
        return dict(self.counters.packets(self.counted))


def test_rule_keeps_its_counts_when_the_table_changes() -> None:
    """This includes a period in which the rule is unloaded, as when the host is stopped."""
    subject = Filter()
    subject.load(["80", "443", "Default"])
    subject.decide("443", 3, 2)
    for titles in (["25", "80", "443", "Default"], ["443", "25", "Default"], ["Default"], ["Default", "443"]):
        subject.load(titles)
    subject.decide("443", 1, 1)

    assert subject.packets() == {"443": Packets(accepted=4, dropped=3), "Default": Packets()}


def test_longest_unloaded_rule_gives_up_its_counter() -> None:
    """The rule that receives the counter starts at zero."""
    subject = Filter()
    for number in range(COUNTERS):
        subject.load([f"{number}", "Default"])
        subject.decide(f"{number}", number + 1, 7)
    subject.load(["1", "Default"])
    assert subject.packets()["1"] == Packets(accepted=2, dropped=7)
    subject.load(["new", "Default"])
    assert subject.packets()["new"] == Packets()
    for number in (0, 2):
        subject.load([f"{number}", "Default"])
        assert subject.packets()[f"{number}"] == Packets()
    subject.load(["100", "Default"])
    assert subject.packets()["100"] == Packets(accepted=101, dropped=7)


titles = st.lists(st.sampled_from([f"{number}" for number in range(200)]), unique=True, max_size=64)


@given(st.lists(titles, max_size=12), st.data())
def test_rules_never_share_counts(tables: list[list[str]], data: st.DataObject) -> None:
    """A new rule never gets the counter of a rule in the previous table, which may still be counting."""
    subject = Filter()
    expected: dict[str, Packets] = {}
    for rules in tables:
        before = {title: subject.counters.counter_of(title) for title in subject.counters.loaded}
        remembered = {title for title, _ in subject.counters.assignments}
        subject.load(rules)
        numbers = {title: subject.counters.counter_of(title) for title in rules}
        assert len(set(numbers.values())) == len(rules)
        for title, number in numbers.items():
            assert number not in before.values() or before.get(title) == number
            if title not in remembered:
                expected[title] = Packets()
        for title in rules:
            accepted, dropped = data.draw(st.integers(0, 9)), data.draw(st.integers(0, 9))
            subject.decide(title, accepted, dropped)
            had = expected[title]
            expected[title] = Packets(accepted=had.accepted + accepted, dropped=had.dropped + dropped)
        assert subject.packets() == {title: expected[title] for title in rules}
