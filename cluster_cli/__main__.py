"""Entry point of the ``cluster`` command. Imports take most of a command's run time, so it imports little."""

import gc
import sys

LOADING_OBJECTS = 50_000
"""Garbage collection threshold. It exceeds the number of objects that the imports create, none of which is garbage."""


def start() -> None:
    """Run the command line. click is loaded only if an argument starts with a dash."""
    gc.set_threshold(LOADING_OBJECTS)
    args = tuple(sys.argv[1:])
    try:
        if any(arg.startswith("-") for arg in args):
            from cluster_cli.main import main

            main()
        else:
            from cluster_cli import execution, streams

            streams.prepare()
            sys.exit(execution.execute(args, json=False))
    finally:
        gc.freeze()  # The final garbage collection would take a tenth of a short command's run time.


if __name__ == "__main__":
    start()
