"""The help of ``script/test``. It needs only the standard library, so that nothing is installed to print it."""

from __future__ import annotations

from tests.tiers.suites import SUITES

USAGE = """\
Usage: script/test [TIER or SUITE ...]   the tier "default" if none is named; "all" runs every suite
       script/test oldest --minutes N    the suites that have waited longest for a pass and fit into N minutes
       script/test SWEEP --minutes N     fuzz, soak, torture or mirror-soak with another time budget
       script/test SUITE ARGUMENTS       the arguments go to pytest, or to the suite's script
       script/test PYTEST-ARGUMENTS      any tests, such as tests/unit/system/test_codec.py

An interrupted run continues when you repeat the command, unless the source has changed or you add --restart.
A whole pass of a committed source is recorded in tests/passes.jsonl, unless you name nothing or add --no-record.
"""

if __name__ == "__main__":
    print(USAGE, *(f"{suite.tier:<9}{suite.name:<21}{suite.contents}" for suite in SUITES), sep="\n")
