"""The refusal of a join does not mention the internal steps of the command."""

from types import SimpleNamespace

import pytest

from clussvc.admin.client import CommandRefused
from clussvc.admin.many import _batch_refusal
from cluster_cli.commands.domain_membership import _check_changes


def test_a_refused_name_is_reported_without_the_number_of_the_change():
    def call(*_):
        raise CommandRefused(
            _batch_refusal({"code": "x", "status": 1, "message": "N is taken."}, "create", ["N"], 1, 3)
        )

    with pytest.raises(CommandRefused) as refused:
        _check_changes(SimpleNamespace(call=call), [])

    assert "N is taken. Nothing was changed." == refused.value.report.message
