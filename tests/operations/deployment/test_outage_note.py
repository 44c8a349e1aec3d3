"""The preview of a deployment to a group with one instance."""

from tests.operations.deployment.test_short_forms import site
from tests.operations.scenarios.deployment import program

__all__ = ["site"]


def test_only_a_single_instance_is_announced_as_down(site):
    def document(line):
        one = {"Resources": {"One": program(line)}}
        many = {"GroupType": "parallel", "Resources": {"Many": program(line)}}
        return {"groups": {"ONE": one, "MANY": many}}

    assert "is down" not in site.deploy(document("/v1"))

    preview = site.deploy(document("/v2"), "--dry-run")

    assert "Group 'ONE' has only one instance, so it is down" in preview and "Group 'MANY' has" not in preview
