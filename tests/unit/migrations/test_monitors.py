"""A monitor of 0.5.0 finds among the providers what has since got fields of its own."""

from clussvc.migrations.monitors import for_any_monitor, restart_obstacle
from clussvc.model.monitor_messages import OpenResource, PreparationSpec, ProviderSpec, ResourceSpec


def test_secret_names_mounts_and_preparations_follow_the_providers():
    address = ProviderSpec(name="IP", type="IP Address")
    spec = ResourceSpec(
        resource="app",
        name="App",
        type="Container",
        group="web",
        group_name="WEB",
        providers=(address,),
        secret_names=("environment",),
        required_mounts=("/srv",),
        preparations=(PreparationSpec(key="a-b", resource="App", image="shop:2"),),
    )

    assert for_any_monitor(OpenResource(spec=spec)).spec.providers == (
        address,
        ProviderSpec(name="", type="", private={"environment": ""}),
        ProviderSpec(name="/srv", type="", private={}),
        ProviderSpec(name="a-b", type="(preparation)", private={"Of": "App", "Image": "shop:2"}),
    )


def test_the_previous_release_cannot_take_over_newer_monitors():
    assert restart_obstacle("0.5.0")
    assert not restart_obstacle("0.6.0.dev0")
