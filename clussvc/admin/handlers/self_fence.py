"""The API object SelfFence: self-fencing of all nodes."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from clussvc import api
from clussvc.admin.handlers.base import BadArgument, Handler, Refused
from clussvc.admin.handlers.dispatch import answers, makes
from clussvc.model.messages import Listed
from clussvc.model.reports import Report
from clussvc.model.win32 import Win32
from clussvc.quorum.membership.self_fencing import METHODS_OF_SETTING, SELF_FENCING_TOPIC
from clussvc.state.updates import SetSelfFencing, Update

if TYPE_CHECKING:
    from clussvc.api.results.self_fence import SelfFenceNode, SelfFenceStatus


class SelfFenceHandler(Handler):
    """Self-fencing."""

    @answers(api.self_fence.status)
    def status(self) -> SelfFenceStatus:
        setting = self.config.self_fencing
        return {"enabled": bool(setting), "setting": setting, "nodes": self._query({})}

    @answers(api.self_fence.test)
    def test(self, method: str = "auto") -> list[SelfFenceNode]:
        return self._test(method)

    @makes(api.self_fence.enable)
    def enable(self, method: str = "auto") -> Update:
        rows = self._test(method)
        failures = [f"{row['node']}: {row['detail']}." for row in rows if not row["methods"]]
        if failures:
            template = "Not every node can self-fence, so nothing was changed. {failures}"
            raise Refused(Report.of("self-fence-failed", Win32.INVALID_STATE, template, failures=Listed(failures, " ")))
        timeouts_s = [row["timeout_s"] for row in rows if row["watchdog"] and not row["node_file"]]
        if timeouts_s:
            self.notes.append(
                f"A watchdog resets a hung machine after {min(timeouts_s)} s, when its groups have already failed over."
                " It also resets one that stalls that long while its clock runs on; the method sysrq never does."
            )
        return SetSelfFencing(setting=method)

    @makes(api.self_fence.disable)
    def disable(self) -> Update:
        return SetSelfFencing(setting="")

    def _test(self, method: str) -> list[SelfFenceNode]:
        if method not in METHODS_OF_SETTING:
            raise BadArgument("The method of self-fencing is one of: {known}.", known=Listed(METHODS_OF_SETTING))
        return self._query({"test": method})

    def _query(self, question: Mapping[str, str]) -> list[SelfFenceNode]:
        replies = self.access.inquire({"topic": SELF_FENCING_TOPIC, **question})
        return [_row(node, reply) for node, reply in replies.items()]


def _row(node: str, reply: Mapping[str, Any]) -> SelfFenceNode:
    silence = reply.get("silent", "")
    return {
        "node": node,
        "reachable": not silence,
        "setting": reply.get("setting", ""),
        "methods": [] if silence else reply["methods"],
        "watchdog": reply.get("watchdog", ""),
        "timeout_s": reply.get("timeout_s", 0),
        "node_file": reply.get("node_file", False),
        "detail": silence or reply["detail"],
    }
