"""The host process of load balancing under its former name, ``python -m clussvc.service.balancer``.

A node keeps running the release that it was started with while the next one is installed over it, and its resource
monitors go on starting hosts by this name.
"""

from __future__ import annotations

import sys

from clussvc.balancer.main import main

if __name__ == "__main__":
    sys.exit(main())
