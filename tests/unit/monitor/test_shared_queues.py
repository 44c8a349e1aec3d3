"""One resource cannot fill the queues in which the service keeps the reports of all resources."""

from dataclasses import replace

from clussvc.groups.resources.property_changes import CHANGES_MAX, PropertyChanges
from clussvc.model.monitor_messages import PropertyChanged
from clussvc.state.notice_queue import QUEUE_MAX, NoticeQueue
from tests.unit.state.test_notices import SLOW, running
from tests.unit.state.world import APP, N1


def test_a_flood_of_property_changes_leaves_room_for_another_resource():
    changes = PropertyChanges()
    for number in range(CHANGES_MAX):
        changes.add(PropertyChanged(resource="faulty", name=f"P{number}", value=None))

    assert changes.add(PropertyChanged(resource="innocent", name="Port", value=80))


def test_a_flood_of_warnings_leaves_room_for_another_resource():
    config, queue = running().config, NoticeQueue(N1)
    innocent = next(resource for resource in config.resources if resource != APP)
    for _ in range(QUEUE_MAX):
        queue.add(SLOW, config)

    queue.add(replace(SLOW, resource=innocent), config)

    while queue.first is not None and queue.first.resource == APP:
        queue.settled(queue.request)
    assert queue.first is not None
