"""A sweep of the hindsight check: ``python -m tests.simulation.waiting FIRST LAST``."""

import logging
import sys

from tests.simulation.waiting.hindsight import check_trace

logging.disable(logging.CRITICAL)
seeds = range(int(sys.argv[1]), int(sys.argv[2]) + 1)
failed = 0
for seed in seeds:
    try:
        check_trace(seed)
    except AssertionError as error:
        failed += 1
        print(f"seed {seed}: {error}", flush=True)
print(f"{len(seeds) - failed} of {len(seeds)} traces passed")
sys.exit(bool(failed))
