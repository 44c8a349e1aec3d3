"""The cluster service daemon: wiring, main loop, and the entry points of its processes."""

import sys

# This file must stay readable by old interpreters, which would fail with a syntax error in any other module.
if sys.version_info < (3, 15):
    raise ImportError(
        f"clussvc needs Python 3.15 or newer, but {sys.executable} is Python {sys.version_info[0]}."
        f"{sys.version_info[1]}. Install the clussvc package, which has its own Python, or use a newer one"
    )
