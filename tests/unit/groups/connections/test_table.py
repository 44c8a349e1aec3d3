"""Tables of connections, compared with Python's sets."""

from hypothesis import given
from hypothesis import strategies as st

from clussvc.groups.connections.table import Table

entries = st.sets(st.integers(0, 2_000).map(lambda number: number.to_bytes(8)), max_size=60)


@given(entries, entries, st.integers(0, 70))
def test_a_table_behaves_like_a_set(one, other, most):
    left, right = Table.of(8, [*one, *one]), Table.of(8, other)

    assert (len(one), one) == (len(left), set(left))
    assert Table.of(8, one | other) == left | right
    assert Table.of(8, one - other) == left - right
    assert min(most, len(one)) == len(left.limited(most))
    assert set(left.limited(most)) <= one
