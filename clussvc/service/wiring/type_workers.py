"""The workers that inspect the installed resource types and prepare this node for their resources."""

from __future__ import annotations

from clussvc.admin.packages.hosts import pool
from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.states import NodePhase
from clussvc.rollouts.deployment.node.preparer import Preparer
from clussvc.service.resource_types.inspector import TypeInspector
from clussvc.service.resource_types.problem_cache import ProblemCache
from clussvc.service.resource_types.readiness_check import ReadinessChecker
from clussvc.service.resource_types.registration import TypeRegistrar
from clussvc.service.resource_types.user_creator import UserCreator
from clussvc.service.runtime import Runtime
from clussvc.service.workers.sweeper import Sweeper
from clussvc.setup.node_config import NodeConfig


class TypeWorkers:
    """Registers types, checks readiness, prepares deployments, creates users and removes unused files."""

    def __init__(self, file: NodeConfig, runtime: Runtime) -> None:
        node = NodeId(file.node_id)
        secrets = runtime.secrets
        self.inspector: TypeInspector = TypeInspector(node_name=file.node)
        self.background_inspector: TypeInspector = TypeInspector(
            node_name=file.node, background=True, packages=self.inspector.packages
        )
        self.problems = ProblemCache(
            file.node,
            lambda config, call: self.background_inspector.call_hook(config, call, secrets.redactor),
            self.inspector.packages,
        )
        self._registrar = TypeRegistrar(
            node,
            installed=lambda: self.inspector.installed(runtime.config()),
            config=runtime.config,
            execute=runtime.execute,
        )
        self.readiness = ReadinessChecker(
            node,
            ready=lambda query: secrets.redactor.redact_nested(self.background_inspector.ready(query)),
            config=runtime.config,
            execute=runtime.execute,
        )
        self._preparer = Preparer(node, file.run, runtime.config, self.readiness.check_now)
        self._sweeper = Sweeper(file.run, node, runtime.config, lambda: runtime.core_view.phase is NodePhase.MEMBER)
        self._users = UserCreator(runtime.config, lambda: runtime.core_view.phase is NodePhase.MEMBER)

    def start(self) -> None:
        """Start the workers."""
        self._registrar.start()
        self.readiness.start()
        self._preparer.start()
        self._sweeper.start()
        self._users.start()

    def update_config(self, config: Config) -> None:
        """Pass a new configuration to the workers."""
        self._registrar.update_config(config)
        self.problems.update_config(config)
        self.readiness.update_config(config)
        self._preparer.config_changed()

    def stop(self) -> None:
        """Stop the workers. The inspectors stay open for their other users."""
        self._registrar.stop()
        self.problems.stop()
        self.readiness.stop()
        self._preparer.stop()
        self._sweeper.stop()
        self._users.stop()

    def close_inspectors(self) -> None:
        """End the inspectors' processes."""
        self.inspector.close()
        self.background_inspector.close()
        pool.stop_idle_hosts()
