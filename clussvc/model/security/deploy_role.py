"""The role of deploy tokens, which is outside the order of the three general roles."""

from typing import Final

DEPLOY_ROLE: Final = "deploy"
"""The stored role of a deploy token and of its operations. A release that does not know it grants nothing."""
