"""A deploy token with pruning, and with changes that wait for a restart."""

import pytest

from clussvc import api
from clussvc.api.support.arguments import assigned
from clussvc.model.facts.resources.details import RestartPending
from clussvc.model.monitor_messages import RESTART_PENDING_KEY
from tests.operations.deployment.test_prune import group, prune
from tests.operations.deployment.test_running import store
from tests.operations.deployment.test_tokens import Pipeline, app, changed, shop
from tests.operations.scenarios.deployment import FARM
from tests.operations.test_deployment import warn

pytestmark = pytest.mark.suite("exhaustive")


def test_a_token_renames_its_program_but_prunes_nothing_of_root():
    world = Pipeline()

    world.deploy(prune(group(New=app("/v2"), FARM=FARM | {"Dependencies": ["New"]})))

    assert world.access.config().resource_named("App") is None
    assert "may not delete" in world.denied(prune(shop(Site={})))


def test_a_token_rolls_out_a_stored_release():
    world = Pipeline()
    store(world, "/v2", "Site")

    world.deploy(api.deployment.apply(changed("Site", CommandLine="/v2")))

    assert set(world.access.running("Site").values()) == {"/v2"}


def test_a_token_cannot_discard_a_pending_change_of_user_by_a_revert():
    world = Pipeline()
    world.send(api.resource.set_private("Proxy", [assigned("User", "nobody")], []))
    warn(world, "Proxy", RESTART_PENDING_KEY, RestartPending(properties=("User",)))

    assert "restart" in world.denied(api.deployment.apply(changed("Proxy", CommandLine="/bad")))
