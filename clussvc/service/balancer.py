"""Former entry point of the NLB host process, ``python -m clussvc.service.balancer``.

A node keeps running its old release while the next one is installed over it, and its resource monitors still start NLB
hosts by this name.
"""

from __future__ import annotations

import sys

from clussvc.balancer.main import main

if __name__ == "__main__":
    sys.exit(main())
