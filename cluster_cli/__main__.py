"""Entry point of the ``cluster`` command. Imports take most of a command's run time, so it imports little."""

import gc
import sys

LOADING_OBJECTS = 50_000
"""Garbage collection threshold. It exceeds the number of objects that the imports create, none of which is garbage."""


def start() -> None:
    """Run the command line. The cluster.exe syntax needs click only if an argument starts with a dash."""
    gc.set_threshold(LOADING_OBJECTS)
    args = tuple(sys.argv[1:])
    from clussvc.model.errors import ClusterError
    from cluster_cli import routing, streams

    try:
        streams.prepare()
        with streams.full_disk_reported():
            if routing.is_linux_style(args):
                sys.exit(routing.run_linux_style(args))
            if not any(arg.startswith("-") for arg in args):
                sys.exit(routing.run_cluster_exe(args))
            from cluster_cli.main import main

            main()
    except ClusterError as error:  # The commands of a plug-in are loaded while a line is being parsed.
        streams.print_error(f"Error: {error.message}")
        sys.exit(1)
    finally:
        gc.freeze()  # The final garbage collection would take a tenth of a short command's run time.


if __name__ == "__main__":
    start()
