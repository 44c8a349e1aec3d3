"""A resource monitor whose server types start a stand-in program. The code that stops it is their own."""

import os
import sys
from pathlib import Path

from clussvc.plugin.sdk.server import ServerType
from clussvc.resources.catalogue import BUILT_IN, built_in_type
from clussvc.resources.types.postgresql import shared_disk
from clussvc.service.monitor_main import main
from clussvc.system.process import load

SERVER_TYPES = {name for name in BUILT_IN if issubclass(built_in_type(name), ServerType)} - {"Container"}
TYPES = sorted({*SERVER_TYPES, "Generic Application", "NFS Share", "PostgreSQL"})


def start(self):
    self._server = self._broker = self.resource.start_process(self.resource.properties["CommandLine"].split())


def is_loaded(self):
    return os.path.exists(self.resource.properties["Loaded"])


def online(self):
    start(self)
    self.resource.wait_until(lambda: is_loaded(self))


if __name__ == "__main__":
    for name in TYPES:
        kind = built_in_type(name)
        kind.open = kind.check_again = kind.prepare_offline = kind._missing_prerequisites = lambda *_: None
        kind.is_alive = kind.looks_alive = kind.health_check = is_loaded
        kind._data_directory = lambda self: Path(self.resource.properties["Loaded"]).parent
        kind.start, kind.online = start, ServerType.online if name in SERVER_TYPES else online
        kind.address = "127.0.0.1"
    shared_disk.only_archiver_remains = lambda _: False
    # The stand-in servers sleep, so the machine's load would lengthen their timeouts, but not their stops.
    load._starvation = load.Starvation(runnable=lambda: 0, quota_slowdown=lambda _: 1)
    sys.exit(main())
