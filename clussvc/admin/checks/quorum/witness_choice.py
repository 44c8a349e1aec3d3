"""Checks of a new witness, or of a new credential for it, before the change is proposed."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from clussvc.admin.access import ClusterAccess
from clussvc.admin.checks.quorum.quorum_checks import refusal_without_quorum, witness_problems
from clussvc.model import reports
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.messages import Flag, Suggestion
from clussvc.model.reports import Report
from clussvc.model.security.risks import Risk, RiskKind
from clussvc.model.voting.witness import WITNESS_DOUBTFUL, WITNESS_PATH_LENGTH_MAX, Witness
from clussvc.model.voting.witness_url import daemon_client_name, is_store_url, parse_store_url
from clussvc.state.updates import SetWitness, SetWitnessCredential

Consent = Callable[[Risk], None]
"""Raises unless the caller accepts the risk."""


def removal_risks(config: Config) -> list[Risk]:
    """Return the risk of removing the witness, if nothing else would break a tie."""
    voters = sum(node.voter for node in config.nodes.values())
    if not config.witness.path or voters % 2 or (config.fencing_tie_breaker and len(config.nodes) == 2):
        return []
    text = f"Without the witness, the loss of {voters // 2} of the {voters} voters can stop all groups."
    return [Risk.of(RiskKind.WEAKENS_PROTECTION, "no-tie-breaker", text)]


def _doubt(text: str) -> Risk:
    return Risk.of(RiskKind.LOSES_QUORUM, WITNESS_DOUBTFUL, text)


def _prepare(access: ClusterAccess, witness: Witness, credential: str, consent: Consent) -> None:
    try:
        access.prepare_witness(witness.path, witness.token, force=False, credential=credential)
    except ClusterError as error:
        if error.code != WITNESS_DOUBTFUL:
            raise
        consent(_doubt(f"This is a doubtful witness: {error.message}."))
        access.prepare_witness(witness.path, witness.token, force=True, credential=credential)


def choose_witness(
    access: ClusterAccess, witness: Witness, credential: str, notes: list[str], consent: Consent
) -> SetWitness | Report:
    """Prepare a witness from this node, and test it from every node. Warnings are added to ``notes``."""
    config, is_store = access.config(), is_store_url(witness.path)
    if not credential and witness.path == config.witness.path:
        credential = config.witness_credential
    if refusal := _argument_refusal(witness.path, credential) or refusal_without_quorum(access):
        return refusal
    try:
        _prepare(access, witness, credential, consent)
    except ClusterError as error:
        return reports.witness_refused(error.message)
    for node, problem in witness_problems(access, witness, credential).items():
        if problem and is_store:
            consent(_doubt(f"{node} cannot use this witness: {problem}."))
        if problem:
            notes.append(f"{node} cannot use the new witness, so it cannot break a tie: {problem}.")
        elif problem is None and is_store:
            notes.append(f"The witness was not tested from {node}; run 'cluster validate' when that node is up.")
    return SetWitness(path=witness.path, token=witness.token, credential=credential)


def choose_credential(access: ClusterAccess, credential: str, consent: Consent) -> SetWitnessCredential | Report:
    """Test a new credential for the present witness from every node."""
    config = access.config()
    witness = config.witness
    if not is_store_url(witness.path):
        return reports.bad_argument(
            "The cluster has no witness that takes a credential. Set one with: {command} {option}",
            command=Suggestion("quorum set-witness", "URL"),
            option=Flag("credential-file"),
        )
    own, given = daemon_client_name(config.witness_credential), daemon_client_name(credential)
    if own and given and own != given:
        return _not_replaced(
            f"it is for the cluster {given!r}, and the witness daemon knows this one as {own!r}. Use the one that "
            f"'clussvc witness renew {own}' prints"
        )
    for node, problem in witness_problems(access, witness, credential).items():
        if problem:
            consent(_doubt(f"{node} cannot use the witness with the new credential: {problem}."))
    return SetWitnessCredential(token=witness.token, credential=credential)


def _not_replaced(reason: str) -> Report:
    return replace(reports.witness_refused(""), message=f"The credential was not replaced, because {reason}.")


def _argument_refusal(path: str, credential: str) -> Report | None:
    if not is_store_url(path):
        if credential and not path.startswith("/"):
            return reports.witness_refused("it is not a URL; for a witness daemon, write witness://HOST")
        return reports.witness_refused("a directory takes no credential") if credential else None
    if len(path) > WITNESS_PATH_LENGTH_MAX:
        return reports.witness_refused(f"its URL is longer than {WITNESS_PATH_LENGTH_MAX} characters")
    try:
        parse_store_url(path)
    except ClusterError as error:
        return reports.witness_refused(error.message)
    # The client adds the remedy, because the name of its option would be masked here like a secret.
    return None if credential else replace(reports.witness_refused("it needs a credential"), code="no-credential")
