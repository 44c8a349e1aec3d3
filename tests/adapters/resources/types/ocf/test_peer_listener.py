"""The notifications that an instance derives from the published states of its clone."""

from dataclasses import MISSING, fields, replace
from types import SimpleNamespace

from clussvc.model.resources.clone_state import CloneState, Member, Notification, Role
from clussvc.resources.types.ocf.peers import Peers


def state(**members):
    required = {each.name: {} for each in fields(CloneState) if each.default is MISSING}
    return CloneState(**required | {"node": 1, "members": dict(enumerate(members.values(), 2))})


def test_stopped_run_that_reappears_is_not_announced_again():
    stop = Notification(id="a", when="pre", operation="stop", active=(2,), promoted=(), demoted=())
    old = Member(run="old", number=1, role=Role.UNPROMOTED, sent=stop)
    new = Member(run="new", number=1, sent=replace(stop, id="b", operation="start"))
    states, seen = [state(peer=old), state(), state(peer=old), state(peer=new)], []
    link = SimpleNamespace(request=lambda *_: None, delete_later=lambda _: None)
    peers = Peers(SimpleNamespace(id="clone#1", instance=1), link)
    peers.state = lambda *_: states.pop(0) if states else peers.leave() or state()

    peers._listen(state(), lambda _state, _node, sent: seen.append(f"{sent.when}-{sent.operation}"))

    assert seen == ["pre-stop", "post-stop", "pre-start"]
