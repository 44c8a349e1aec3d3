"""Entry point of ``clussvc demo``: checks the arguments, then runs the demo in its own namespaces."""

import sys

from cluster_cli.lab.demo import parse
from cluster_cli.lab.sandbox import run_sandboxed

if __name__ == "__main__":
    parse(sys.argv[1:])
    sys.exit(run_sandboxed("cluster_cli.lab.demo", sys.argv[1:]))
