"""The properties of PgBouncer Control. tests/postgresql runs the type with a real pooler."""

import pytest

from clussvc.resources.types.postgresql.pgbouncer.control import PgBouncerControl

VALID = {"Poolers": ("app-1.example", "192.0.2.1:6433", "[2001:db8::1]:1"), "Databases": ('my "shop"',)}


@pytest.mark.parametrize("wrong", ["Poolers=a:0", "Poolers=a:70000", "Poolers=::1", "Poolers=a b", "Databases=*"])
def test_invalid_items_are_refused(wrong):
    name, _, item = wrong.partition("=")
    (problem,) = PgBouncerControl.check({**VALID, name: (*VALID[name], item)})
    assert problem.startswith(name) and repr(item) in problem
