"""The warnings and events of MariaDB's replication."""

from __future__ import annotations

from clussvc.plugin.types import Fact, Output, format_duration


class Cloned(Fact, code="mariadb-cloned"):
    """The replica's data were replaced by a clone of the primary."""

    cause: Output
    transactions_path: str
    """Where the transactions that the primary lacks are kept, if there are any."""
    kept_path: str
    """Where the former data are kept, unless they are expendable."""

    def wording(self) -> str:
        sentences = [f"the replica was cloned, because {self.cause}"]
        if self.transactions_path:
            sentences.append(f"The transactions that the primary lacks are kept in {self.transactions_path}")
        if self.kept_path:
            sentences.append(f"Its data are kept in {self.kept_path}")
        return ". ".join(sentences)


class ClonedTooOften(Fact, code="mariadb-cloned-too-often"):
    """The replica needs another clone soon after several others, so the next one is delayed."""

    clones: int
    period_ms: int
    cause: str

    def wording(self) -> str:
        return (
            f"it was cloned {self.clones} times in {format_duration(self.period_ms)}, and again {self.cause}. Remove"
            " the cause. The next clone follows after a delay, or after a restart of the resource"
        )


class AwaitsClone(Fact, code="mariadb-awaits-clone"):
    """The replica's data may be damaged after a crash, so it is not promoted before it has been cloned."""

    doubt: Output

    def wording(self) -> str:
        return f"it cannot take over until it has been cloned, because {self.doubt}"


class ReplicasInDoubt(Fact, code="mariadb-replicas-in-doubt"):
    """The primary's data may differ from its binary log after a crash, so all replicas are cloned."""

    doubt: Output

    def wording(self) -> str:
        return f"the replicas may differ from this server and will be cloned, because {self.doubt}"


class KeptDataDeleted(Fact, code="mariadb-kept-data-deleted"):
    """Kept data without commits of their own were deleted to make room for a clone."""

    label: str

    def wording(self) -> str:
        return f"the kept data {self.label} were deleted to save space. They had no commit of their own"


class VariablesRestored(Fact, code="mariadb-variables-restored"):
    """Somebody changed variables on which replication depends, and the cluster set them back."""

    variables: tuple[str, ...]
    on_primary: bool

    def wording(self) -> str:
        problem = "would break the guarantees" if self.on_primary else "is not allowed on a replica"
        return f"{', '.join(self.variables)} {problem}, and was set back"


class ForeignAcknowledger(Fact, code="mariadb-foreign-acknowledger"):
    """A replica outside the cluster acknowledges commits, so the replica that is in sync may lack them."""

    def wording(self) -> str:
        return (
            "a failover can lose commits, because another replica acknowledges commits in place of the one that is in"
            " sync. Set rpl_semi_sync_slave_enabled=OFF on replicas outside the cluster, and restart their replication"
        )
