"""Prints where the built-in types are, as JSON. The test harness for plug-ins creates its catalogue from that."""

from __future__ import annotations

import json

from clussvc.resources.catalogue import TARGETS

if __name__ == "__main__":
    print(json.dumps(TARGETS))
