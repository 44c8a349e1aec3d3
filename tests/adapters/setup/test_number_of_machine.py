"""The generation ID of a virtual machine, where there is one: in the machine of script/test-kernels."""

from __future__ import annotations

import os

import pytest

from clussvc.setup.memory import number_of_machine


@pytest.mark.skipif("CLUSSVC_EMULATED" not in os.environ, reason="only in the machine of script/test-kernels")
def test_qemu_shows_the_number_that_it_was_given() -> None:
    """324e6eaf-d1d1-4bf6-bf41-b9bb6c91fb87, whose first three parts are stored the other way round."""
    assert number_of_machine() == "af6e4e32d1d1f64bbf41b9bb6c91fb87"
