"""The lab's command line, with cluster services forked by :mod:`tests.preloaded` instead of started from scratch."""

import sys

from cluster_cli.lab.lab import Node
from cluster_cli.lab.main import main
from tests import preloaded

if __name__ == "__main__":
    Node.starter = preloaded.Started
    sys.exit(main())
