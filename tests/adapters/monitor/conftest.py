from tests.adapters.resources.conftest import driver

__all__ = ["driver"]
