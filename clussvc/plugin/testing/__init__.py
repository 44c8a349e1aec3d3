"""A pytest plug-in with the contract tests of resource types. See docs/plugins/testing.md.

Run pytest with ``-p clussvc.plugin.testing``, and subclass a contract for each type.
"""

import pytest

pytest.register_assert_rewrite(f"{__name__}.contracts", f"{__name__}.harness")

from clussvc.model.monitor_messages import ProviderSpec  # noqa: E402
from clussvc.plugin.testing.contracts import DeclarationContract, ResourceContract, private_imports  # noqa: E402
from clussvc.plugin.testing.harness import Harness, harness, monitor_prefix  # noqa: E402

__all__ = [
    "DeclarationContract",
    "Harness",
    "ProviderSpec",
    "ResourceContract",
    "harness",
    "monitor_prefix",
    "private_imports",
]
