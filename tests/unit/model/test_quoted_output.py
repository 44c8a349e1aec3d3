"""Which part of a text a caller without the right to read logs gets."""

import pytest

from clussvc.model.resources.failures import CRASH_LOOP, FAILS_ALONE, RESTART_DUE, failed_operation
from clussvc.model.security.quoted_output import WITHHELD, without_output
from clussvc.model.sentences.details import fails_alone, is_crash_loop, is_restart_due
from clussvc.plugin.sdk.output_tail import with_output


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        (
            with_output("process 7 (/app) ended with exit status 3", "a record\nof: a customer"),
            f"process 7 (/app) ended with exit status 3 {WITHHELD}",
        ),
        (
            "its ReadinessCheck failed (/check exited with status 2: a record)",
            f"its ReadinessCheck failed {WITHHELD}; exited with status 2",
        ),
        (
            "online failed: online of the script failed: a record",
            f"online failed: online of the script failed {WITHHELD}",
        ),
        ("online of the script returned 'a record'; success is True", f"online of the script returned {WITHHELD}"),
        ("the agent returned 1 (generic error): a record", f"the agent returned 1 (generic error) {WITHHELD}"),
        ("Resource 'App' on NODE1 has failed (a record).", f"Resource 'App' on NODE1 has failed {WITHHELD}."),
        ("It failed. Its last output was 'a record'.", f"It failed. Its last output was {WITHHELD}."),
        ("it said: online failed: a record", f"it said {WITHHELD}"),
    ],
)
def test_output_is_withheld(text, shown):
    assert without_output(text) == shown
    assert without_output(shown) == shown


@pytest.mark.parametrize(
    "text",
    ["", "online failed: 10.0.0.5 is in use", "is_alive of the script returned False (3 of 3 restarts used)"],
)
def test_a_text_without_output_is_unchanged(text):
    assert without_output(text) == text


def test_diagnostics_still_recognise_the_state():
    assert is_crash_loop(without_output(f"{CRASH_LOOP}it ended: a record"))
    assert is_restart_due(without_output(f"{RESTART_DUE}it ended: a record"))
    assert fails_alone(without_output(f"it ended: a record ({FAILS_ALONE})"))
    assert failed_operation(without_output("online failed: it ended: a record")) == "start"
