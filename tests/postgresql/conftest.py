"""Long tests of replicated PostgreSQL databases. ``script/test-postgresql`` runs them."""

from tests.cluster.conftest import directory  # noqa: F401
