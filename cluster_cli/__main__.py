"""The start of the program ``cluster``. Loading is nearly all the time of a command, so it loads little."""

import gc
import sys

LOADING_OBJECTS = 50_000
"""More than loading makes, of which nothing is garbage."""


def start() -> None:
    """Run the command line. click has nothing to do with one in which no word begins with a dash."""
    gc.set_threshold(LOADING_OBJECTS)
    words = tuple(sys.argv[1:])
    try:
        if any(word.startswith("-") for word in words):
            from cluster_cli.main import main

            main()
        else:
            from cluster_cli import execution, streams

            streams.prepare()
            sys.exit(execution.execute(words, json=False))
    finally:
        gc.freeze()  # Searching everything for garbage at the end takes a tenth of a short command.


if __name__ == "__main__":
    start()
