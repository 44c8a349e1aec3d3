"""The commands ``witness``, ``survey`` and ``trial``, which need no node on this machine."""

from __future__ import annotations

import argparse


def run_witness(options: argparse.Namespace) -> int:
    """Run or manage the witness daemon."""
    from clussvc.service.witness_daemon.command import run_action

    run_action(options)
    return 0


def survey_machine(options: argparse.Namespace) -> int:
    """Report on this machine for ``cluster validate``."""
    from clussvc.setup.survey import survey

    survey()
    return 0


def try_resource(options: argparse.Namespace) -> int:
    """Test a resource without a cluster, and print the outcome as JSON."""
    import json
    from dataclasses import asdict

    from clussvc.service.resource_types.resource_tester import run_resource_test

    given = dict(arg.partition("=")[::2] for arg in options.given)
    outcome = run_resource_test(options.type, options.first, given)
    print(json.dumps({"good": outcome.good, **asdict(outcome)}))
    return 0
