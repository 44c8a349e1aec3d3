"""No behaviour depends on the wording of a fact or a message."""

from __future__ import annotations

import functools
import json
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.suite("exhaustive")


@functools.cache
def observe(wording, subject):
    command = [sys.executable, "-m", "tests.other_wording", wording, subject]
    result = subprocess.run(command, cwd=Path(__file__).parent.parent, stdout=subprocess.PIPE, check=True)
    return json.loads(result.stdout)


@pytest.mark.parametrize("subject", ["seeds", "screens"])
def test_another_wording_changes_no_behaviour(subject):
    own, other = observe("own", subject), observe("other", subject)

    assert own["behaviour"] == other["behaviour"]
    assert len(set(own["texts"]) - set(other["texts"])) >= 100


def test_every_event_of_a_simulated_cluster_is_a_fact_and_so_is_the_reason_of_a_suspension():
    events = [json.loads(line) for line in observe("own", "seeds")["behaviour"] if isinstance(line, str)]

    assert sorted({name for name, _, _, message, _ in events if not message}) == []
    reasons = [
        because for name, *_, because in events if name in ("group.resumed", "group.terminated", "group.overlap")
    ]
    assert reasons
    assert all(reasons)
