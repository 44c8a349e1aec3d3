"""The machines of a fake cluster, as the node query ``patch`` shows them. No program is ever run."""

from clussvc.model.patching.runs import PATCH_TOPIC
from clussvc.state.updates import NodeDown, NodeUp

_SUCCEEDED = {"state": "succeeded", "began": True, "output": "", "unit": "unit", "log": "log", "is_member": True}
_RESULTS = {
    "check": {"pending": 1, "reboot_reason": ""},
    "update": {"packages": ["nginx 1 -> 2"], "package_count": 1, "started_units": [], "is_outdated": False}
    | {"reboot_reason": "a kernel was installed"},
    "reboot": {"rebooted": True, "restarted": True},
    "restart": {"restarted": True},
}


class FakeMachines:
    """Jobs succeed at once, except for the values in ``replies``, which has them by node and action."""

    def __init__(self, access):
        self.access, self._inquire = access, access.inquire
        self.facts = {"unmanaged": "", "manager": "apt", "starts_at_boot": True, "pending": ["nginx"]}
        self.facts["update_command"] = "apt-get upgrade"
        self.replies = {}
        self.inventories = {}
        self.unready = {}
        """The problems that the preflight checks find, by node and resource."""
        self.jobs = {}
        """The groups that ran on the node when each job started, by operation, node and action."""
        self.on_start = lambda node, action: None
        access.inquire = self.inquire

    def started(self, action=None):
        """Return the jobs in their order, or the nodes of the jobs with this action."""
        return [node if action else (node, own) for _, node, own in self.jobs if action in (None, own)]

    def inquire(self, question, nodes=()):
        if question.get("topic") == "ready" and self.unready:
            return {node: {"problems": self.unready.get(node, {})} for node in nodes}
        if question.get("topic") != PATCH_TOPIC:
            return self._inquire(question, nodes)
        return {node: self._answer(node, question) for node in nodes}

    def _answer(self, name, question):
        config, action = self.access.config(), question.get("action")
        node = config.node_named(name)
        if not node.up:
            return {"silent": "it is unreachable"}
        if "inventory" in question:
            return self.inventories.get(name, self.facts)
        if action is None:
            self.question = question
            return self.facts
        reply = _SUCCEEDED | {"rebooted": False, "restarted": False} | _RESULTS.get(action, {})
        reply |= self.replies.get((name, action), {})
        if (question["operation"], name, action) not in self.jobs:
            running = (resource.group for resource in config.resources.values() if resource.state.value == "Online")
            groups = {config.groups[key].name for key in running if config.groups[key].owned == node.id}
            self.jobs[question["operation"], name, action] = groups
            self.on_start(name, action)
            if action == "reboot":
                self._reboot(node, returns=reply["rebooted"])
        return reply

    def _reboot(self, node, *, returns):
        version = self.access.config().voters_version
        down = NodeDown(node=node.id, incarnation=node.incarnation, voters_version=version, because="", stopped=True)
        assert self.access.execute(down) is None
        if returns:
            self.boot(node.name)

    def boot(self, name):
        node = self.access.config().node_named(name)
        up = NodeUp(node=node.id, incarnation=node.incarnation, boot=node.boot + 1, attempt=1)
        assert self.access.execute(up) is None
