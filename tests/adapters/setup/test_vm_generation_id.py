"""The VM Generation ID of the virtual machine that script/test-kernels runs."""

from __future__ import annotations

import os

import pytest

from clussvc.setup.rollback_detection import vm_generation_id


@pytest.mark.skipif("CLUSSVC_EMULATED" not in os.environ, reason="only in the machine of script/test-kernels")
def test_the_generation_id_given_to_qemu_is_read() -> None:
    """The id is 324e6eaf-d1d1-4bf6-bf41-b9bb6c91fb87; its first three fields are stored little-endian."""
    assert vm_generation_id() == "af6e4e32d1d1f64bbf41b9bb6c91fb87"
