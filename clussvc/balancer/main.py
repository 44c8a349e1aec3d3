"""Entry point of the NLB host process, ``python -m clussvc.balancer.main``.

Resource monitors start the process by this name, including those of an earlier release that is still running while
this one is installed over it. The implementation is in :mod:`clussvc.nlb.host.main`.
"""

from __future__ import annotations

import gc
import sys

if __name__ == "__main__":
    # Imports create almost no garbage, and searching for it would take a tenth of the start-up time.
    gc.disable()

from clussvc.nlb.host.main import main

__all__ = ["main"]

if __name__ == "__main__":
    gc.freeze()
    gc.enable()
    sys.exit(main())
