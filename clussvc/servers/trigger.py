"""Former path of :mod:`clussvc.resources.types.messaging.trigger_main`."""

import runpy

if __name__ == "__main__":
    runpy.run_module("clussvc.resources.types.messaging.trigger_main", run_name="__main__")
