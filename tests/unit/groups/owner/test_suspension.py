"""How long a group may stay suspended."""

from dataclasses import replace

from clussvc.groups.owner.suspension import suspension_limit_ms
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.resource_type import RegisteredType, TypeDeclaration
from tests.unit.groups.owner.test_suspended_groups import CONFIG, ONLINE, with_sql


def test_replica_is_kept_for_as_long_as_its_primary():
    leader = RegisteredType(declaration=TypeDeclaration(name="Leader", description="", leads="Of"))
    instance = Group(id="data#1", name="data#1", instance_of="data", instance=1)
    resources = CONFIG.resources | {
        "primary": replace(CONFIG.resources["primary"], type="Leader", private={"Of": "replica"}),
        "replica#1": Resource(id="replica#1", name="replica#1", group="data#1", instance_of="replica", **ONLINE),
    }

    def limit_s(own_s=60, **primary):
        config = replace(with_sql(**primary), types={"leader": leader}, resources=resources)
        return suspension_limit_ms(config, replace(instance, suspend_timeout_s=own_s)) / 1000

    assert [limit_s(), limit_s(failover_delay_s=90), limit_s(suspend_timeout_s=300)] == [60, 120, 300]
    assert [limit_s(own_s=400, failover_delay_s=90), limit_s(own_s=0, failover_delay_s=90)] == [400, 0]
