"""Table of known PySyncObj defects. Each has two tests: one shows the defect, and one shows that our wrapper avoids it.

The library is safe for us only in the exact version that these tests were written for, and only behind our guard. Rerun
and reread the tests before allowing another version.
"""

from __future__ import annotations

import importlib
from dataclasses import dataclass
from types import ModuleType

import pytest
from pysyncobj.version import VERSION

from clussvc.consensus.raft.library import LIBRARY_VERSION

MODULES = ("replication", "journal", "elections", "callbacks", "security")


@dataclass(frozen=True, slots=True, kw_only=True)
class Defect:
    """A library defect. Its tests are ``test_STEM_stock_library_fails`` and ``test_STEM_ours``."""

    number: str
    sentence: str
    module: str
    stem: str


DEFECTS = tuple(
    Defect(number=number, module=module, stem=stem, sentence=sentence)
    for number, module, stem, sentence in (
        ("S1", "replication", "s1", "acknowledges what no majority holds when a snapshot chunk arrives"),
        ("S2", "replication", "s2", "discards the whole journal after a crash between snapshot and trim"),
        ("S3", "replication", "s3", "cuts off entries that match when an append is sent again"),
        ("S4", "journal", "s4", "loses the journal when it is killed inside a trim"),
        ("S5", "journal", "s5", "syncs nothing, so acknowledged writes do not survive a loss of power"),
        ("S6", "journal", "s6", "opens a damaged journal in silence, or ends without saying which and what to do"),
        ("S7", "journal", "s7", "accepts a journal without a dump, and loses the state after a compaction"),
        ("S7", "journal", "s7_a_damaged_dump", "starts, and leads, with an empty state when its dump is damaged"),
        ("S8", "elections", "s8", "changes two members at once"),
        ("S8", "elections", "s8_own_removal", "cannot remove the leader, and does not say how it is done"),
        ("S9", "replication", "s9", "counts an answer to an earlier leadership"),
        ("S10", "callbacks", "s10", "completes a command with the answer to another process's"),
        ("S11", "elections", "s11", "counts one voter twice"),
        ("S12", "replication", "s12", "floods a lagging peer while a snapshot is written"),
        ("S13", "elections", "s13", "goes back to the members of its command line at a restart, and splits"),
        ("elections", "elections", "one_cut_link", "lets two nodes claim to lead when one link is cut"),
        ("elections", "elections", "isolated_leader", "lets an isolated leader claim to lead for half a minute"),
        ("elections", "elections", "no_pre_vote", "deposes a leader that works for a node that was cut off"),
        ("apply path", "callbacks", "callback_exception", "applies a command again when a callback raises"),
        ("apply path", "callbacks", "apply_exception", "tries a command that raises again, for ever"),
        ("apply path", "callbacks", "code_version", "applies commands twice on a node of an older version"),
        ("callbacks", "callbacks", "lost_request", "never answers a forwarded command lost with its connection"),
        ("callbacks", "callbacks", "snapshot_over_a_request", "never answers a command that a snapshot covers"),
        ("seams", "replication", "beyond_the_log", "omits the previous index after a reply beyond its log"),
        ("security", "security", "unpickles_before_authentication", "runs what an unauthenticated peer sends"),
        ("security", "security", "buffers_without_end", "keeps whatever an unauthenticated peer sends"),
        ("security", "security", "strangers_administer", "lets unauthenticated peers administer it"),
        ("security", "security", "listens_everywhere", "listens on all addresses"),
    )
)


def module_of(name: str) -> ModuleType:
    """Return the module with the tests of one subject."""
    return importlib.import_module(f"tests.adapters.consensus.raft.test_library_{name}")


@pytest.mark.parametrize("defect", DEFECTS, ids=lambda defect: defect.stem)
def test_each_defect_has_both_tests(defect: Defect) -> None:
    module = module_of(defect.module)
    for name in (f"test_{defect.stem}_stock_library_fails", f"test_{defect.stem}_ours"):
        assert callable(getattr(module, name, None)), f"{defect.number}, {defect.sentence}: {name} is missing"


def test_each_test_pair_is_in_the_table() -> None:
    """The table covers every test of these modules, and includes S1 to S13."""
    stems = {(defect.module, defect.stem) for defect in DEFECTS}
    for name in MODULES:
        for test in (word for word in vars(module_of(name)) if word.startswith("test_")):
            words = test.removeprefix("test_")
            assert any(
                module == name and words.startswith((f"{stem}_ours", f"{stem}_stock_library_fails"))
                for module, stem in stems
            ), f"{test} belongs to no defect"
    assert {f"S{number}" for number in range(1, 14)} <= {defect.number for defect in DEFECTS}


def test_installed_library_is_the_tested_version() -> None:
    """Results for one version do not apply to another."""
    assert "0.3.17" == LIBRARY_VERSION == VERSION
