"""The object Upkeep: holds, revocation, keys, backups, the releases of the nodes."""

from __future__ import annotations

import base64
import time
from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import Final

from clussvc.admin import dto
from clussvc.admin.dto import Plain
from clussvc.admin.requests import find_request
from clussvc.admin.roles import Role
from clussvc.admin.servant import WHO_LENGTH_MAX, Refused, change, query
from clussvc.admin.servants.console_access import ConsoleAccess
from clussvc.global_update.update import ExchangeKeys, NoteCertificate, RevokeCertificate, SetHold, Update
from clussvc.insight.updating import next_steps
from clussvc.membership.rotation import STEPS, Standing, exchange_of, next_step
from clussvc.model.config import Certificate
from clussvc.model.holds import HOLD_S_MAX, NOT_HELD, key_of
from clussvc.model.reports import Report, bad_argument

ROUNDS_MAX: Final = 12
"""An exchange of the keys takes four."""
PIECE_BYTES: Final = 1 << 20


class UpkeepServant(ConsoleAccess):
    """What is done to a cluster now and then."""

    _backup = b""

    @change(Role.OPERATOR)
    def hold(self, kind: str, name: str, seconds: int) -> Update:
        """Nothing is done by itself to a ``group``, a ``node`` or the ``cluster`` for so long; 0 ends that."""
        if kind not in ("cluster", "node", "group") or not 0 <= seconds <= HOLD_S_MAX:
            raise Refused(bad_argument("A hold is on the cluster, a node or a group, and lasts at most 7 days."))
        thing = self.config if kind == "cluster" else self.node(name or None) if kind == "node" else self.group(name)
        if not seconds and key_of(thing) not in self.config.holds:
            self.remarks.append(NOT_HELD.format(kind=kind, name=thing.name))
        left_ms = seconds * 1000 if self.config.level >= 2 else 0
        return SetHold(key=key_of(thing), until_ms=seconds and int(time.time() + seconds) * 1000, left_ms=left_ms)

    @query(Role.ADMINISTRATOR)
    def certificates(self) -> list[Certificate]:
        """Those that were noted; an empty ``key`` stands for all others of that name."""
        return list(self.config.certificates)

    @change(Role.ADMINISTRATOR)
    def revoke(self, name: str, key: str = "") -> Update:
        """One certificate of that name, or all that there are now. It holds for open connections as well."""
        if not 0 < len(name) <= WHO_LENGTH_MAX or not name.isprintable():
            raise Refused(bad_argument("Whose certificate? 'cluster admincert /list' shows the names."))
        if all(each.name.casefold() != name.casefold() for each in self.config.certificates):
            self.remarks.append(
                f"No certificate of {name} was noted; see that the name is spelled as it was given out."
            )
        return RevokeCertificate(name=name, key=key.casefold())

    @query()
    def outcome(self, request: str) -> Plain:
        """Whether a change of that request id is ``known`` among the last ones, and its ``refusal`` if it has one."""
        self.catch_up()
        config = self.config
        recent, found = config.recent, find_request(config, self.request_id(request))
        refusal = None if found is None else recent[found]
        if refusal is not None:
            refusal = replace(refusal, message=self.access.redactor().by_form(refusal.message))
        return {"known": found is not None, "refusal": refusal and dto.report_of(refusal), "among": len(recent)}

    @query(Role.ADMINISTRATOR)
    def backup(self, offset: int = 0) -> Plain:
        """A ``piece`` (base64) of a backup of ``size`` bytes, with all keys and secrets; offset 0 makes a new one."""
        if offset <= 0:
            self.require_quorum_if_remote("A backup")
            self._backup = self.access.backup()
            self.access.audit("backup", "A backup with all keys and secrets was made.", self.author)
        return {"piece": base64.b64encode(self._backup[offset:][:PIECE_BYTES]).decode(), "size": len(self._backup)}

    @query()
    def update(self) -> Plain:
        """Which release each of the ``nodes`` runs and has installed, and the next ``steps`` of an update."""
        answers = self.access.inquire({"topic": "release"})
        nodes = [
            {"name": name, **{key: said.get(key, "") for key in ("runs", "installed")}}
            for name, said in answers.items()
        ]
        return {"nodes": nodes, "steps": next_steps(self.config, answers, time.time_ns() // 1_000_000)}

    @query(Role.ADMINISTRATOR)
    def restart(self, name: str, process: str = "") -> Plain:
        """Which ``process`` serves a node; the one that is named restarts in place if it can, with the profile wan."""
        known = self.node(name).name
        said = self.access.inquire({"topic": "restart", "process": process}, [known])[known]
        return {**said, "profile": self.config.timing.profile}

    @query(Role.ADMINISTRATOR)
    def rotate_keys(self, dry: bool = False, why: str = "") -> Plain:
        """New keys on all ``nodes``, or the rest of an ``unfinished`` exchange; certificates of the ``kept`` stay."""
        self.reason = self.reason_given(why)
        if not self.config.level:
            raise Refused(bad_argument("Nodes of earlier releases cannot follow; give 'cluster /upgrade' first."))
        nodes, caller = self._keys_of_all(), self.caller
        number, unfinished = exchange_of(nodes), any(each.steps % STEPS for each in nodes.values())
        kept = {each.name for each in self.config.certificates if not each.revoked}
        if not dry:
            own = NoteCertificate(name=caller.who, key=caller.key, role=Role.ADMINISTRATOR.word)
            for update in (own, ExchangeKeys(number=number)):
                if refusal := self.execute(update, None):
                    raise Refused(refusal)
            self._exchange(number, nodes)
        names = sorted(kept | {caller.who} if caller.key else kept)
        return {"number": number, "nodes": list(nodes), "unfinished": unfinished, "kept": names}

    def _exchange(self, number: int, nodes: Mapping[str, Standing]) -> None:
        for _ in range(ROUNDS_MAX):
            to, who = next_step(nodes)
            self._standings({"step": to.steps, "next": to.next_keys}, who)
            # The last step ends all connections, and leaves nothing to ask.
            if to.steps == number * STEPS or exchange_of(nodes := self._keys_of_all()) > number:
                return
        raise Refused(_keys_wait("The nodes do not come to an end"))

    def _keys_of_all(self) -> Mapping[str, Standing]:
        said = self._standings({}, ())
        self.catch_up()  # Only now: a node may have admitted another just before it answered.
        names = [node.name for _, node in sorted(self.config.nodes.items())]
        if set(names) != set(said):
            raise Refused(_keys_wait("A node has come or gone meanwhile"))
        return {name: said[name] for name in names}

    def _standings(self, wanted: Plain, who: Collection[str]) -> Mapping[str, Standing]:
        answers = self.access.inquire({"topic": "keys", **wanted}, who)
        if mute := "; ".join(f"{name}: {said['silent']}" for name, said in answers.items() if "silent" in said):
            raise Refused(_keys_wait(f"Every node must take part ({mute}); start, mend or evict it"))
        return {name: Standing(said["steps"], said["next"]) for name, said in answers.items()}


def _keys_wait(why: str) -> Report:
    message = f"{why}. The old keys are still accepted, and the cluster works on; give the command again."
    return Report(code="keys-not-exchanged", status=5037, message=message)
