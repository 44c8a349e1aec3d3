"""The start flags of ``clussvc run``."""

from __future__ import annotations

import pytest

from clussvc.model.errors import ClusterError
from clussvc.service.main import main
from clussvc.service.start_flags import StartFlags, expand_flags


@pytest.mark.parametrize(
    ("words", "meant"),
    [
        ("run /fixquorum", "run --fixquorum"),
        ("run -FQ", "run --fixquorum"),
        ("run /rq --config /etc/x.toml", "run --resetquorumlog --config /etc/x.toml"),
        ("run --config /fq.toml", "run --config /fq.toml"),
        ("run /debug /loglevel:2", "run --debug --loglevel 2"),
        ("run /nq", "run --noquorumlogging"),
        ("run /NoQuorumLogging --config x", "run --noquorumlogging --config x"),
        ("run /forcequorum:NODE1,NODE2", "run --forcequorum NODE1,NODE2"),
        ("run -fo:node1", "run --forcequorum node1"),
        ("run -NoRepEvtLogging", "run --norepevtlogging"),
        ("run --loglevel 3 /ng", "run --loglevel 3 --nogroupinfoevtlogging"),
    ],
)
def test_mscs_style_flags_are_accepted(words: str, meant: str) -> None:
    assert expand_flags(words.split()) == meant.split()


def test_a_flag_without_effect_is_accepted_and_explained() -> None:
    assert StartFlags(nogroupinfoevtlogging=True).without_effect == ()
    [why] = StartFlags(norepevtlogging=True).without_effect
    assert why.startswith("--norepevtlogging has no effect: ")


@pytest.mark.parametrize("quiet", [{"fixquorum": True}, {"noquorumlogging": True}])
@pytest.mark.parametrize("loud", [{"resetquorumlog": True}, {"forcequorum": ("NODE1",)}])
def test_observer_flags_exclude_flags_that_change_the_log(quiet: dict[str, bool], loud: dict[str, object]) -> None:
    with pytest.raises(ClusterError, match=r"is read-only, but --\w+ changes the log; give only one"):
        StartFlags(**quiet, **loud).validate()  # type: ignore[arg-type]
    StartFlags(**quiet).validate()  # type: ignore[arg-type]
    StartFlags(**loud).validate()  # type: ignore[arg-type]


def test_an_empty_list_of_forced_nodes_is_refused(capsys):
    with pytest.raises(SystemExit) as ended:
        main(["run", "/forcequorum:"])

    assert ended.value.code == 2
    assert "the list of nodes is empty" in capsys.readouterr().err
