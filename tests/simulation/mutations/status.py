"""Mutations of the status and the recorded outages; see :mod:`tests.simulation.mutations.catalog`."""

from __future__ import annotations

import itertools
from dataclasses import replace

from clussvc.core.outage import OutageTracker
from clussvc.diagnostics import assessment
from clussvc.state.apply.outages import intervals, losses, recorder
from clussvc.state.apply.outages.resources import ResourceOutages
from clussvc.state.apply.outages.tracks import TrackEditor
from tests.simulation.faults.targeted_plans import focused
from tests.simulation.mutations.base import Mutation, broken_by

_begin = OutageTracker.begin
_stop = ResourceOutages._stop
_restore = TrackEditor.restore
_loss = losses._loss
_record_groups = recorder._record_groups


def _begun_late(tracker, reason, stalled_from_ms=None, *, planned=False, lease_until_ms=None):
    _begin(tracker, reason, planned=planned)


def _begun_when_noticed(recording, editor, old, new):
    at_ms = recording.at_ms
    return replace(_loss(recording, editor, old, new), earliest_ms=at_ms, began_ms=at_ms, latest_ms=at_ms)


def _ended_late(editor, key, earliest_end_ms, ended_ms):
    _restore(editor, key, earliest_end_ms + 500, ended_ms + 500)


def _stop_with_wide_bounds(outages, *arguments):
    outage = _stop(outages, *arguments)
    return replace(outage, earliest_ms=outage.earliest_ms - 2_000)


def _every_group_lost(recording, evidence, lost):
    _record_groups(recording, evidence, lost)
    for loss, group in itertools.product(lost.values(), recording.after.groups.values()):
        editor = recording.group(group)
        outage = editor.outage(loss.cause, loss.node, (loss.earliest_ms,) * 3)
        editor.add(intervals.ended(outage, recording.at_ms, recording.at_ms))


def _mutation(name, description, change, caught_as, kinds):
    draw = focused(kinds, rate_per_s=0.3, for_ms=(4_000, 8_000))
    return Mutation(
        name=name,
        breaks="true status",
        description=description,
        caught_as=frozenset({caught_as}),
        broken=broken_by(change),
        scenario=draw,
        seeds_max=40,
    )


STATUS_MUTATIONS = (
    _mutation(
        "status from the log alone",
        "A node without quorum shows the states that it last read from the log.",
        (assessment, "observed", lambda config, view: config),
        "true status",
        {"isolation": 1.0},
    ),
    _mutation(
        "outage begins when recorded",
        "The loss of a node counts from the time at which the cluster noticed it.",
        (losses, "_loss", _begun_when_noticed),
        "true outages",
        {"crash": 1.0},
    ),
    _mutation(
        "stall is no outage",
        "A paused machine counts its outage from the moment at which it wakes up.",
        (OutageTracker, "begin", _begun_late),
        "true outages",
        {"all machines paused": 1.0},
    ),
    _mutation(
        "outage ends late",
        "Each outage, also a planned one, is half a second too long.",
        (TrackEditor, "restore", _ended_late),
        "true outages",
        {"administration": 1.0},
    ),
    _mutation(
        "vague planned outage",
        "A planned outage may have begun two seconds before its stop.",
        (ResourceOutages, "_stop", _stop_with_wide_bounds),
        "true outages",
        {"administration": 1.0},
    ),
    _mutation(
        "invented outage",
        "The loss of a node is an outage of the other nodes' groups too.",
        (recorder, "_record_groups", _every_group_lost),
        "true outages",
        {"crash": 1.0},
    ),
    _mutation(
        "missing outage",
        "A stop for a move or a restart is not recorded.",
        (ResourceOutages, "_record_stops", lambda outages: None),
        "true outages",
        {"administration": 1.0},
    ),
)
