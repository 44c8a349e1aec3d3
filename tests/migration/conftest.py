"""Tests with real Pacemaker, crmsh, pcs, keepalived and their agents. ``script/test-migration`` runs them."""

from tests.cluster.conftest import directory  # noqa: F401
