"""The state that a host reports of itself."""

from types import SimpleNamespace

import pytest

from clussvc.nlb.protocol.messages import HostStatus
from clussvc.resources.types.nlb.host.queries import own_row


@pytest.mark.parametrize(("is_started", "state"), [(True, "converging"), (False, "stopped")])
def test_a_started_host_that_cannot_take_part_yet_is_converging(is_started, state):
    view = SimpleNamespace(host=1, status=HostStatus.STOPPED, members=(), convergences=0, because="it waits")

    row = own_row(view, is_started=is_started)

    assert (row["state"], row["because"]) == (state, "it waits")
