"""Coordinates patch runs on a fake cluster, with the release and the test harness of the working directory.

``begin SCENARIO`` prints the cluster after every entry that a whole run writes. ``finish SCENARIO`` reads such lines,
and prints how each run ends. ``step SCENARIO`` continues each only to the end of its step, and prints the cluster.
"""

import contextlib
import json
import sys
from dataclasses import replace

from clussvc import api
from clussvc.admin.handlers import cluster as cluster_handler
from clussvc.api.support.arguments import assigned
from tests.operations import harness
from tests.operations.test_patching import FAILED, SHORT
from tests.operations.test_patching_trials import Breaking

try:
    from clussvc.api.engine.cluster import Interrupted
    from clussvc.system import codec
except ModuleNotFoundError:  # Release 0.5.0.
    from clussvc import codec
    from clussvc.operations.cluster import Interrupted


class Coordinator:
    def __init__(self, scenario):
        self.scenario = scenario
        self.world = Breaking()
        self.world.access._config = replace(self.world.access.config(), level=4)  # Both releases support it.
        if scenario == "failed-update":
            self.world.machines.replies["NODE1", "update"] = FAILED
        if scenario == "failback":
            self.world.have_no_updates("NODE2")
        if scenario == "broken-before":
            self.world.access.failing.add("Job")

    def start(self):
        world = self.world
        if self.scenario == "failback":
            world.send(api.group.set_owners("APP", ["NODE1"]))
            values = [assigned("AutoFailbackType", 1), assigned("FailbackDelay", 0)]
            world.send(api.group.set_properties("APP", values, []))
        if self.scenario == "long-names":
            for number in range(13):
                name = f"{number}{'é' * 253}"
                world.send(api.group.create(name))
                world.send(api.resource.create(f"Job {number}", "Generic Application", name))
                world.send(api.resource.set_private(f"Job {number}", [assigned("CommandLine", "/bin/true")], []))
                world.send(api.group.online(name, "NODE1"))
        world.access.settle()
        nodes = ["NODE2", "NODE1"] if self.scenario == "failback" else ["NODE1"]
        world.send(api.patch.run_with(SHORT | {"PatchBefore": "true", "PatchAfter": "true"}, nodes))

    def record(self):
        return self.world.access.config().operations[-1]

    def dump(self):
        access = self.world.access
        return [codec.encode_config(access.config()).hex(), access._index, list(self.world.machines.jobs)]

    def load(self, config, index, jobs):
        access = self.world.access
        access._config = codec.decode_config(bytes.fromhex(config))
        access._index = index
        access._numbers = iter(range(index + 1, 10**6))
        self.world.machines.jobs = dict.fromkeys(map(tuple, jobs))

    def run(self, observe):
        def at_point(driver, is_before):
            config = self.world.access.config()
            job = config.resource_named("Job")
            if self.scenario == "failed-trial" and config.groups[job.group].owned != 1 and not job.failures:
                self.world.crash(job)
            is_cancellable = self.record().can_cancel and not self.record().cancelled_by
            if self.scenario == "cancelled" and self.world.machines.started("update") and is_cancellable:
                harness.cancel(self.world, driver)
            observe()

        if not self.record().ended:
            driver = harness.ObservedDriver(self.world.access, self.record())
            driver.claim()
            driver.at_point = at_point
            with contextlib.suppress(Interrupted):
                driver.run()

    def begin(self):
        self.start()
        clusters = {}
        self.run(lambda: clusters.setdefault(self.record().version, self.dump()))
        return clusters.values()

    def step(self):
        position = self.record().progress.position

        def stop_after_step():
            if self.record().progress.position != position:
                raise Interrupted

        self.run(stop_after_step)
        return self.dump()

    def finish(self):
        self.run(lambda: None)
        report = self.world.send(api.patch.report())
        error = self.record().progress.error
        remedy = report["remedy"].replace("No node was left paused.", "No node stays paused because of this run.")
        return {
            "error": error and error.code,
            "remedy": remedy.partition("To continue: ")[:2],  # Each release advises its own command.
            "rows": [[row[key] for key in ("outcome", "packages", "rebooted", "notes")] for row in report["nodes"]],
            "nodes": self.world.states(),
            "groups": [[row["node"], row["state"]] for row in self.world.send(api.group.status())],
            "jobs": self.world.machines.started(),
        }


def main(command, scenario):
    cluster_handler.POLL_WAIT_MS_MAX = 0  # Nothing happens in real time.
    if command == "begin":
        for cluster in Coordinator(scenario).begin():
            print(json.dumps(cluster))
        return
    for line in sys.stdin:
        coordinator = Coordinator(scenario)
        coordinator.load(*json.loads(line))
        print(json.dumps(getattr(coordinator, command)()))


if __name__ == "__main__":
    main(*sys.argv[1:])
