"""The monitor's audit hook must not let threads switch while a trace function changes."""

import sys

from clussvc.monitor.process.audit_hooks import hook_for


def test_only_the_selected_events_run_python_code():
    forks = []
    hook = hook_for({"os.fork"}, lambda: forks.append("fork"))
    profiled = []

    sys.setprofile(lambda frame, event, argument: profiled.append(event))
    hook("sys.settrace", ())
    sys.setprofile(None)
    hook("os.fork", ())

    assert profiled and "call" not in profiled
    assert forks == ["fork"]
