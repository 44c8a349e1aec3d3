"""Former path of :mod:`clussvc.patching.node.job_main`."""

import runpy

if __name__ == "__main__":
    runpy.run_module("clussvc.patching.node.job_main", run_name="__main__")
