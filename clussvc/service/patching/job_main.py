"""Former path of :mod:`clussvc.patching.node.job_main`. Every release starts this name, which survives a downgrade."""

import runpy

if __name__ == "__main__":
    runpy.run_module("clussvc.patching.node.job_main", run_name="__main__")
