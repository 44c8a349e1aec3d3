"""The process that imports a module of an installed package before the service does. It prints the name on success."""

import importlib
import os
import sys

from clussvc.system.process.priority import reset_priority

if __name__ == "__main__":
    reset_priority()
    importlib.import_module(sys.argv[1])
    print(sys.argv[1], end="", flush=True)
    os._exit(0)  # The module may have started threads.
