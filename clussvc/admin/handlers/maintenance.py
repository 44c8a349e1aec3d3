"""The API object Upkeep: maintenance mode, certificate revocation, key rotation, backups and rolling upgrades."""

from __future__ import annotations

import base64
import time
from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, Final, cast

from clussvc import api
from clussvc.admin.checks.removals import revocation_risks
from clussvc.admin.handlers.base import WHO_LENGTH_MAX, BadArgument, Refused, raise_if_refused
from clussvc.admin.handlers.console_access import ConsoleAccess
from clussvc.admin.handlers.dispatch import answers, makes
from clussvc.admin.handlers.support.request_ids import find_request
from clussvc.admin.redaction import redact_report
from clussvc.admin.roles import Role
from clussvc.api.requests import Plain
from clussvc.diagnostics.explain.rolling_upgrade import next_steps
from clussvc.groups.replica_users import replica_groups
from clussvc.model.facts.changes.audit_entries import BackupMade
from clussvc.model.messages import Flag, Message, Suggestion
from clussvc.model.objects.groups import Group
from clussvc.model.outages.maintenance_mode import MAINTENANCE_S_MAX, maintenance_key
from clussvc.model.reports import Report
from clussvc.model.win32 import Win32
from clussvc.quorum.membership.key_rotation import STEPS, RotationState, next_step, rotation_number
from clussvc.state.recent_requests import recent_refusal
from clussvc.state.updates import (
    Batch,
    RecordCertificate,
    RevokeCertificate,
    RotateKeys,
    SetMaintenanceMode,
    Update,
)
from clussvc.system.syscalls import wall_ms

if TYPE_CHECKING:
    from clussvc.api.results.upkeep import (
        BackupPiece,
        CertificateRow,
        Delivery,
        KeyRotation,
        NodeRelease,
        NotificationTest,
        RequestOutcome,
        ServiceProcess,
        UpgradePlan,
    )

ROUNDS_MAX: Final = 12
"""Limit on the rounds of one key rotation, which normally takes four."""
PIECE_BYTES: Final = 1 << 20


class UpkeepHandler(ConsoleAccess):
    """Maintenance operations."""

    _backup = b""

    @makes(api.upkeep.hold)
    def hold(self, kind: str, name: str, seconds: int) -> Update:
        if kind not in ("cluster", "node", "group") or not 0 <= seconds <= MAINTENANCE_S_MAX:
            raise BadArgument("Maintenance mode applies to the cluster, a node or a group, for at most 7 days.")
        target = self.config if kind == "cluster" else self.node(name or None) if kind == "node" else self.group(name)
        if not seconds and maintenance_key(target) not in self.config.holds:
            self.notes.append(f"The {kind} {target.name} is not in maintenance mode itself, so nothing was changed.")
        until_ms = seconds and int(time.time() + seconds) * 1000
        update = SetMaintenanceMode(key=maintenance_key(target), until_ms=until_ms, left_ms=seconds * 1000)
        replicas = self._replicas_held_with(target, until_ms) if isinstance(target, Group) else []
        return Batch(updates=(update, *(replace(update, key=key) for key in replicas))) if replicas else update

    def _replicas_held_with(self, group: Group, until_ms: int) -> list[str]:
        """Return the keys of the replica groups whose maintenance mode starts or ends with that of the group.

        A period that was set on the replicas themselves is never shortened.
        """
        holds = self.config.holds
        own_ms = holds.get(maintenance_key(group))
        keys = map(maintenance_key, replica_groups(self.config, group))
        return [key for key in keys if holds.get(key, 0) == own_ms or holds.get(key, 0) < until_ms]

    @answers(api.upkeep.certificates)
    def certificates(self) -> list[CertificateRow]:
        config, now_ms = self.config, wall_ms()
        found = ((each, config.certificate_expiry_ms.get(each.key, 0)) for each in config.certificates)
        return [
            {
                "name": each.name,
                "key": each.key,
                "role": each.role,
                "revoked": each.revoked,
                "expires_ms": end_ms,
                "expired": 0 < end_ms < now_ms,
            }
            for each, end_ms in found
        ]

    @makes(api.upkeep.revoke)
    def revoke(self, name: str, key: str = "") -> Update:
        if not 0 < len(name) <= WHO_LENGTH_MAX or not name.isprintable():
            raise BadArgument(
                "Give the name in the certificate; '{command}' shows the names.", command=Suggestion("certificate list")
            )
        if not key:
            self.risks += raise_if_refused(revocation_risks(self.config, name))
        return RevokeCertificate(name=name, key=key.casefold())

    @answers(api.upkeep.outcome)
    def outcome(self, request: str) -> RequestOutcome:
        self.catch_up()
        config = self.config
        known = find_request(config, self.request_id(request))
        refusal = None if known is None else recent_refusal(config, known)
        shown = None if refusal is None else redact_report(refusal.to_plain(), self.access.redactor().by_pattern)
        return {"known": known is not None, "refusal": shown, "among": len(config.recent)}

    @answers(api.upkeep.backup)
    def backup(self, offset: int = 0, passphrase: str = "", unencrypted: bool = False) -> BackupPiece:
        if offset <= 0:
            self.require_quorum_if_remote("A backup")
            _require_choice(passphrase, unencrypted=unencrypted)
            self._backup = self.access.backup(passphrase)
            self.access.audit("backup", BackupMade(is_encrypted=not unencrypted), self.author)
        # The backup is kept with the connection, and each HTTP request has a new one.
        piece = self._backup[offset:] if self.caller.over_http else self._backup[offset:][:PIECE_BYTES]
        return {"piece": base64.b64encode(piece).decode(), "size": len(self._backup)}

    @answers(api.upkeep.test_notification)
    def test_notification(self) -> NotificationTest:
        errors = self.access.send_test_notification(self.author)
        if not errors:
            message = "No notifications are configured; set NotifyMail, NotifyWebhook or NotifyProgram first."
            raise Refused(Report(code="no-notifications", status=Win32.NOT_FOUND, message=message))
        channels: list[Delivery] = [
            {"setting": hook, "delivered": not error, "error": error} for hook, error in errors.items()
        ]
        return {"node": self.config.node_name(self.access.node_id()), "channels": channels}

    @answers(api.upkeep.update)
    def update(self) -> UpgradePlan:
        answers = self.access.inquire({"topic": "release"})
        nodes: list[NodeRelease] = [
            {"name": name, "runs": reply.get("runs", ""), "installed": reply.get("installed", "")}
            for name, reply in answers.items()
        ]
        return {"nodes": nodes, "steps": next_steps(self.config, answers, wall_ms())}

    @answers(api.upkeep.restart)
    def restart(self, name: str, process: str = "") -> ServiceProcess:
        known = self.node(name).name
        reply = self.access.inquire({"topic": "restart", "process": process}, [known])[known]
        timing, minimum_ms = self.config.timing, self.config.minimum_lease_ms
        leases = {"profile": timing.setting, "lease_ms": timing.lease_ms, "minimum_lease_ms": minimum_ms}
        peers = self.access.view().peers
        long_leases = [self.config.node_name(node) for node, peer in peers.items() if peer.has_former_lease]
        return cast("ServiceProcess", {**reply, **leases, "long_leases": long_leases})

    @answers(api.upkeep.rotate_keys)
    def rotate_keys(self, dry: bool = False, why: str = "") -> KeyRotation:
        self.reason = self.checked_reason(why)
        nodes, caller = self._key_states(), self.caller
        number, unfinished = rotation_number(nodes), any(each.steps % STEPS for each in nodes.values())
        valid_names = {each.name for each in self.config.certificates if not each.revoked}
        if not dry:
            own = RecordCertificate(name=caller.who, key=caller.key, role=Role.ADMINISTRATOR.word, existing=True)
            for update in (own, RotateKeys(number=number)):
                raise_if_refused(self.execute(update, None))
            self._rotate(number, nodes)
        names = sorted(valid_names | {caller.who} if caller.key else valid_names)
        return {"number": number, "nodes": list(nodes), "unfinished": unfinished, "kept": names}

    def _rotate(self, number: int, nodes: Mapping[str, RotationState]) -> None:
        for _ in range(ROUNDS_MAX):
            to, who = next_step(nodes)
            self._query_key_states({"step": to.steps, "next": to.next_keys}, who)
            # The last step closes all connections, so do not query the nodes after it.
            if to.steps == number * STEPS or rotation_number(nodes := self._key_states()) > number:
                return
        raise Refused(_rotation_incomplete("The nodes did not complete the key rotation"))

    def _key_states(self) -> Mapping[str, RotationState]:
        reply = self._query_key_states({}, ())
        # Catch up after the query, because a node may have admitted a new node just before it answered.
        self.catch_up()
        names = [node.name for _, node in sorted(self.config.nodes.items())]
        if set(names) != set(reply):
            raise Refused(_rotation_incomplete("A node joined or left during the key rotation"))
        return {name: reply[name] for name in names}

    def _query_key_states(self, wanted: Plain, who: Collection[str]) -> Mapping[str, RotationState]:
        answers = self.access.inquire({"topic": "keys", **wanted}, who)
        if unreachable := "; ".join(
            f"{name}: {reply['silent']}" for name, reply in answers.items() if "silent" in reply
        ):
            raise Refused(_rotation_incomplete(f"Every node must take part ({unreachable}); start, repair or evict it"))
        return {name: RotationState(reply["steps"], reply["next"]) for name, reply in answers.items()}


def _require_choice(passphrase: str, *, unencrypted: bool) -> None:
    if passphrase and unencrypted:
        raise BadArgument("A backup cannot have a passphrase and be unencrypted; give only one of the two.")
    if passphrase and (not passphrase.strip() or any(char < " " and char != "\t" for char in passphrase)):
        raise BadArgument("The passphrase of the backup is blank or has control characters; give one line of text.")
    if not passphrase and not unencrypted:
        message = Message(
            "A backup has all keys and passwords. Give a passphrase ({passphrase}), or choose {unencrypted}.",
            passphrase=Flag("passphrase-file"),
            unencrypted=Flag("unencrypted"),
        )
        raise Refused(Report(code="encryption-not-chosen", status=Win32.INVALID_PARAMETER, message=message))


def _rotation_incomplete(reason: str) -> Report:
    message = Message(
        "{reason}. The old keys are still accepted and the cluster keeps running; repeat the command.", reason=reason
    )
    return Report(code="keys-not-exchanged", status=Win32.ALL_NODES_NOT_AVAILABLE, message=message)
