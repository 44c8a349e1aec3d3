"""Makes the fixture of the kernel filter available here."""

from tests.adapters.resources.types.nlb.conftest import kernel_filter as kernel_filter
