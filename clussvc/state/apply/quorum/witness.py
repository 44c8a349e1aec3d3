"""Handlers for the witness (docs/decisions/tie-breakers.md).

Administrators choose the witness, and the coordinator opens and closes it. While it is *open*, it may drop one vote of
the current ``voters_version``. Every change of that version closes it, unless only the timing changes. So the voter
sets of any two acting nodes are at most one step apart, and their majorities overlap.
"""

from __future__ import annotations

import re
from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.facts.fact import Fact
from clussvc.model.facts.nodes.quorum import (
    DroppedByFencing,
    DroppedByWitness,
    TieBreakerClosed,
    TieBreakerOpened,
    VoteChanged,
    WitnessCredentialReplaced,
    WitnessRemoved,
    WitnessSet,
)
from clussvc.model.messages import Message
from clussvc.model.quorum import QuorumKind
from clussvc.model.reports import Report, Severity, bad_argument, last_node, stale, voters_changed, witness_refused
from clussvc.model.voting.witness import WITNESS_PATH_LENGTH_MAX, Witness
from clussvc.model.voting.witness_url import CREDENTIAL_LENGTH_MAX, is_store_url
from clussvc.state.apply.quorum.change import unsettled_nodes
from clussvc.state.refusals import quorum_change_unfinished
from clussvc.state.result import Accepted, Result, event_records, find_node, with_node
from clussvc.state.updates import CloseWitness, DropVote, OpenWitness, SetWitness, SetWitnessCredential

_TOKEN = re.compile(r"[0-9a-f]{16}", re.ASCII)


def set_witness(config: Config, update: SetWitness) -> Result:
    """Set or remove the witness. Decisions of the previous witness become void."""
    is_store = is_store_url(update.path)
    if update.path and config.quorum.kind is not QuorumKind.MAJORITY:
        return witness_refused(f"the quorum is a {config.quorum.kind.value}, and only a majority node set counts votes")
    if len(update.path) > WITNESS_PATH_LENGTH_MAX or (update.path and not (is_store or update.path.startswith("/"))):
        return bad_argument(
            "The path of a witness is absolute and has at most {limit} characters.", limit=WITNESS_PATH_LENGTH_MAX
        )
    if update.path and not _TOKEN.fullmatch(update.token):
        return bad_argument(
            "A witness needs the token of the directory that was prepared for it.",
        )
    if is_store != bool(update.credential) or len(update.credential) > CREDENTIAL_LENGTH_MAX:
        return bad_argument("A witness with a URL needs a credential, and a directory takes none.")
    if not update.path and not config.witness.configured:
        return Accepted(config=config)
    if unsettled := unsettled_nodes(config):
        return quorum_change_unfinished(unsettled)
    witness = Witness(path=update.path, token=update.token) if update.path else Witness()
    message: Fact = WitnessRemoved(cluster=config.name)
    if update.path:
        message = WitnessSet(cluster=config.name, path=update.path, is_share=not is_store)
    return Accepted(
        config=replace(
            config,
            witness=witness,
            witness_credential=update.credential,
            witness_timing_changes=0,
            voters_version=config.voters_version + 1,
        ),
        records=event_records("cluster.witness", message, kind="cluster", subject=config.name),
    )


def set_witness_credential(config: Config, update: SetWitnessCredential) -> Result:
    """Replace the credential. The witness stays open and keeps its decisions."""
    if not is_store_url(config.witness.path) or update.token != config.witness.token:
        return stale("the witness has been replaced")
    if not 0 < len(update.credential) <= CREDENTIAL_LENGTH_MAX:
        return bad_argument("The credential of a witness has 1 to {limit} characters.", limit=CREDENTIAL_LENGTH_MAX)
    message = WitnessCredentialReplaced(path=config.witness.path)
    return Accepted(
        config=replace(config, witness_credential=update.credential),
        records=event_records("cluster.witness", message, kind="cluster", subject=config.name),
    )


def closed_for_new_process(config: Config) -> Config:
    """Close the fencing tie-breaker, because a node is admitted with a new service process.

    Only one process on each node may decide for a version (docs/decisions/fencing.md).
    """
    if config.fencing_breaks_ties and config.witness_open:
        return replace(config, voters_version=config.voters_version + 1)
    return config


def open_witness(config: Config, update: OpenWitness) -> Result:
    """Open the witness. The coordinator has verified that every up node uses this ``voters_version``."""
    if update.voters_version != config.voters_version:
        return voters_changed()
    if not config.has_arbiter or len(config.voters) % 2:
        return stale(
            Message(
                "there is no witness, or the number of votes is odd",
            )
        )
    if config.witness_open:
        return Accepted(config=config)
    message = TieBreakerOpened(votes=len(config.voters), by_fencing=config.fencing_breaks_ties)
    return Accepted(
        config=replace(config, witness=replace(config.witness, opened=config.voters_version), witness_timing_changes=0),
        records=event_records("cluster.witness-open", message, kind="cluster", subject=config.name),
    )


def close_witness(config: Config, update: CloseWitness) -> Result:
    """Close the witness before the voters or the log change, by giving the same voters a new version."""
    if update.voters_version != config.voters_version:
        return voters_changed()
    if not config.witness_open:
        return stale("the witness is closed")
    message = TieBreakerClosed(by_fencing=config.fencing_breaks_ties)
    return Accepted(
        config=replace(config, voters_version=config.voters_version + 1),
        records=event_records("cluster.witness-closed", message, kind="cluster", subject=config.name),
    )


def drop_vote(config: Config, update: DropVote) -> Result:
    """Remove the vote that the witness has dropped. The proposer has read that decision, which is the same for all
    nodes.
    """
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    if update.voters_version != config.voters_version:
        return voters_changed()
    if not config.witness_open or not node.voter:
        return stale(f"the witness cannot have dropped the vote of {node.name}")
    if len(config.voters) == 1:
        return last_node(node.name)
    changed = replace(with_node(config, replace(node, voter=False)), voters_version=config.voters_version + 1)
    message = VoteChanged(node=node.name, has_vote=False, votes=len(changed.voters))
    because = DroppedByFencing() if config.fencing_breaks_ties else DroppedByWitness()
    return Accepted(
        config=changed,
        records=event_records(
            "node.voter",
            message,
            kind="node",
            subject=node.name,
            because=because,
            event_id=1564,
            severity=Severity.WARNING,
            node=node.name,
        ),
    )
