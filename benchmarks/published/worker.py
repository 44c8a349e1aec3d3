"""The process of one part: ``worker MODULE FUNCTION ARGUMENTS FILE`` writes the function's rows as lines of JSON."""

from __future__ import annotations

import contextlib
import importlib
import json
import signal
import sys


def main() -> None:
    """Run the function. SIGTERM unwinds it, so that it shuts its lab down."""
    module, function, arguments, path = sys.argv[1:]
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    measure = getattr(importlib.import_module(module), function)
    with open(path, "w", buffering=1) as output, contextlib.closing(measure(**json.loads(arguments))) as rows:
        for row in rows:
            output.write(json.dumps(row) + "\n")


if __name__ == "__main__":
    main()
