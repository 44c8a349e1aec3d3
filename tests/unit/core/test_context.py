"""The service's own proposals, as the parts of the core make them."""

from __future__ import annotations

from clussvc.core.context import NodeContext
from clussvc.model.ids import NodeId
from clussvc.model.settings import LAN
from clussvc.state.proposals import RETRY_PAUSE_MS
from clussvc.state.updates import Batch


def test_a_proposal_keeps_its_request_id_through_the_pause_after_a_failure() -> None:
    """The first attempt may have been committed. Under another id, its events would be recorded twice."""
    context = NodeContext(node=NodeId(1), boot=1, timing=LAN, index=0, config=None, leftovers=False, now_ms=0)
    update = Batch(updates=())
    first = context.propose("notice", update)
    context.proposals.failed(first, "the leader changed", certain=False, node="NODE1", now_ms=0)

    request = context.propose("notice", update, request=first)
    context.proposals.overdue(RETRY_PAUSE_MS)
    context.propose("notice", update, request=request)

    assert [first, first] == [action.proposal.request for action in context.actions]
