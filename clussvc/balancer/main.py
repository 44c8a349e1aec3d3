"""Entry point of the NLB host process, ``python -m clussvc.balancer.main``.

Resource monitors start the process by this name, including those of an earlier release that is still running while
this one is installed over it. The implementation is in :mod:`clussvc.nlb.host.main`.
"""

from __future__ import annotations

import sys

from clussvc.nlb.host.main import main

__all__ = ["main"]

if __name__ == "__main__":
    sys.exit(main())
