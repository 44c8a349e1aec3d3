"""Which form of the log brought which words, so that a proposal is written in the oldest form that can say it.

The form is raised by *every* change of a field's meaning and by every new field or class, because a node that skipped a
precondition that it does not know would apply an entry differently from the others. A level of the cluster allows forms
up to one (:mod:`clussvc.model.levels`).

What the configuration itself has gained later is left out of its bytes and digests while it says nothing new. So nodes
of releases that do not know it come to the same digest, and open what was stored.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import MISSING, Field, fields
from functools import cache
from typing import Any, Final

from clussvc.global_update.update import Batch, Proposal, SetLevel, Update
from clussvc.model.config import Config
from clussvc.model.levels import FORM_OF_LEVEL
from clussvc.model.records import NOBODY, Author
from clussvc.model.states import MoveCause
from clussvc.model.tags import find_tag, is_tag, tag_of

FIRST_FORM: Final = 1
AUTHOR_FORM: Final = 13
"""The form that brought the author of a proposal."""
WHOLE_FORM: Final = 13
"""The form that brought batches which are made as a whole."""

NEW_FIELDS: Final[Mapping[tuple[str, str], int]] = {
    ("SetGroupProperties", "expected_common"): 2,
    ("SetGroupProperties", "expected_private"): 2,
    ("SetResourceProperties", "because"): 2,
    ("ReportStates", "failures"): 2,
    ("SetClusterProperties", "quicker"): 4,
    ("FoundCluster", "quorum"): 5,
    ("SetQuorum", "hold_ms"): 7,
    ("SetResourceProperties", "expected_private"): 8,
    ("SetGroupProperties", "instances"): 9,
    ("SetQuorum", "quorum"): 10,
    ("SetQuorum", "voters_version"): 10,
    ("SetQuorum", "anew"): 12,
    ("FoundCluster", "level"): 13,
    ("FoundCluster", "types"): 13,
    ("PauseNode", "drained"): 13,
    ("SetCopies", "timeline"): 14,
    ("ReportStandings", "position"): 14,
    ("ReportStandings", "term"): 14,
    ("SetHold", "left_ms"): 14,
}
"""The form that brought each later field of an update, which is left out while it is empty."""

_NEW_UPDATES: Final[Mapping[str, int]] = {
    "CreateFenceDevice": 3,
    "DeleteFenceDevice": 3,
    "SetFenceDeviceProperties": 3,
    "NodeFenced": 3,
    "FencingFailed": 3,
    "ClearQuarantine": 3,
    "SetQuorum": 5,
    "SetNetworkProperties": 6,
    "SetNetworkPriorities": 6,
    "ReportInterfaces": 6,
    "NodeSettled": 10,
    "SetWitness": 11,
    "OpenWitness": 11,
    "CloseWitness": 11,
    "DropVote": 11,
    "SetLevel": 13,
    "ClearFailures": 13,
    "SetHold": 13,
    "SetAlternatives": 13,
    "NoteCertificate": 13,
    "ExchangeKeys": 13,
    "RevokeCertificate": 13,
    "TellTrouble": 13,
    "SetNodeAddresses": 13,
    "RegisterType": 13,
    "DeleteType": 13,
    "SetTypeProperties": 13,
    "ReportLacking": 13,
    "ReportUnready": 13,
    "SetCopies": 13,
    "ReportStandings": 13,
    "ForceLeader": 13,
    "SetCheckpoints": 13,
    "SaveCheckpoint": 13,
    "NoteFencing": 14,
    "ReportQuorumAccess": 14,
    "RecordAudit": 14,
    "SetResourceWarning": 14,
    "ReportResourceEvent": 14,
    "ReportReloadFailure": 14,
    "ResourcesProven": 14,
}
"""The form that brought each later update."""

_NEW_WORDS: Final[Mapping[tuple[str, str, object], int]] = {
    ("Rename", "kind", "network"): 6,
    ("MoveGroup", "cause", MoveCause.NETWORK_FAILURE): 6,
}
"""The form that brought each later word of a field that is older."""

LATER_FIELDS: Final[Mapping[str, tuple[str, ...]]] = {
    "Config": (
        "level",
        "types",
        "checkpoints",
        "holds",
        "holds_left",
        "certificates",
        "key_exchanges",
        "changes",
        "secret_properties",
    ),
    "Node": ("lacking", "unready", "drained", "quorum_trouble", "secret_properties"),
    "Group": ("failback_delay_s", "network_failovers", "secret_properties"),
    "Resource": (
        "maintenance",
        "in_step",
        "term",
        "standings",
        "history",
        "alternatives",
        "reload_failure",
        "unproven",
        "warnings",
        "secret_properties",
    ),
    "FenceDevice": ("secret_properties",),
}
"""What each class of the configuration has gained since fab5760, by the tag of the class. Such a field has a default
that means "as before", and keeps it below the level that brought it."""
assert all(map(is_tag, LATER_FIELDS)), "each class in LATER_FIELDS needs @tagged (clussvc.model.tags)"


def form_of(update: Update) -> int:
    """The oldest form that can say everything of an update."""
    if isinstance(update, Batch):
        return max([WHOLE_FORM if update.whole else FIRST_FORM, *map(form_of, update.updates)])
    if isinstance(update, SetLevel):
        # Only who knows the new level may go on.
        return FORM_OF_LEVEL[update.level] if 0 <= update.level < len(FORM_OF_LEVEL) else FORM_OF_LEVEL[-1]
    tag = tag_of(type(update))
    used = [form for (of, name), form in NEW_FIELDS.items() if of == tag and getattr(update, name)]
    used += [form for (of, name, word), form in _NEW_WORDS.items() if of == tag and getattr(update, name) == word]
    return max(used, default=_NEW_UPDATES.get(tag, FIRST_FORM))


def form_of_proposal(proposal: Proposal) -> int:
    """The oldest form that can say everything of a proposal."""
    form = form_of(proposal.update)
    return form if proposal.author == NOBODY else max(form, AUTHOR_FORM)


def sayable(config: Config | None, author: Author) -> Author:
    """The author as far as every node of the cluster can read of one."""
    level = 0 if config is None else config.level
    return author if FORM_OF_LEVEL[min(level, len(FORM_OF_LEVEL) - 1)] >= AUTHOR_FORM else NOBODY


def allowed(config: Config | None, update: Update) -> bool:
    """Whether every node of the cluster can read this update. Founding and raising the level bring their own level."""
    if config is None or isinstance(update, SetLevel):
        return True
    return form_of(update) <= FORM_OF_LEVEL[min(config.level, len(FORM_OF_LEVEL) - 1)]


def later_values(thing: object) -> dict[str, Any]:
    """What an object of the configuration says in fields that fab5760 did not have."""
    return {
        field.name: getattr(thing, field.name)
        for field in _later_fields(type(thing))  # type: ignore[arg-type]  # classes can be hashed
        if getattr(thing, field.name) != _default(field)
    }


@cache
def _later_fields(cls: type[Any]) -> tuple[Field[Any], ...]:
    names = LATER_FIELDS.get(find_tag(cls), ())
    return tuple(field for field in fields(cls) if field.name in names) if names else ()


def _default(field: Field[Any]) -> Any:
    return field.default_factory() if field.default_factory is not MISSING else field.default
