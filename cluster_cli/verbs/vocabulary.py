"""Words that people try, with what they probably mean here. They are only suggested; :mod:`.aliases` are run."""

from __future__ import annotations

from typing import Final

from clussvc.resources.manifests import BUILT_IN
from cluster_cli.commands import DATABASES

NOUNS: Final = {
    "group": "service svc unit deployment app stack role workload",
    "resource": "pod container process program ip vip",
    "node": "member host machine server stonith",
    "deploy": "rollout release",
    "config": "configuration setting cib",
    **{manifest.word: manifest.synonyms for manifest in BUILT_IN if manifest.synonyms},
    "nlb": "farm lb balancer load-balancer loadbalancer",
    "notification": "alert notify mail",
    "certificate": "cert admincert acl user",
    "interface": "netinterface netint nic",
    "volume": "disk storage pvc",
    "mirror": "drbd disk",
    "file-server": "share smb samba",
    "task": "job cron cronjob timer",
    "fence": "fencing",
    "type": "agent",
}
"""The synonyms of each subject, in the singular."""

VERBS: Final = {
    "show": "info get",
    "status": "info list ls",
    "create": "new add make",
    "add": "create new",
    "delete": "destroy del",
    "start": "up",
    "stop": "down kill",
    "set": "change modify edit configure",
    "restart": "try-restart",
    "move": "migrate mv",
    "logs": "tail journal journalctl output",
    "run": "exec shell",
    "rollback": "undo revert",
    "history": "revisions",
    "clear-failures": "clear reset",
    "resume": "unpause",
    "continue": "resume retry",
    "evict": "leave",
    "on": "enable start begin",
    "off": "disable stop end",
}
"""The synonyms of each verb."""

TASKS: Final = {
    "status": "status info cluster-info overview is-enabled is-failed",
    "monitor": "top watch stats",
    "explain": "why failcount",
    "validate": "check verify doctor lint",
    "console": "ui gui web dashboard login",
    "availability show": "uptime downtime outages sla",
    "events list": "audit",
    "create NAME --hosts HOST,...": "setup init bootstrap swarm install",
    "node add": "join-token",
    "node confirm-down": "confirm",
    "node list": "topology",
    "node drain": "evacuate",
    "node pause": "taint",
    "node set-attribute": "label annotate attribute",
    "node drain|patch run": "reboot",
    "patch run|upgrade status": "update",
    "group start": "enable",
    "group stop": "disable",
    "group move": "switchover failover takeover failback",
    "group set-owners": "location prefer",
    "resource remove-owner": "ban",
    "group set-owners|group add-dependency|resource add-dependency": "constraint colocation order",
    "group dependencies": "list-dependencies",
    "resource disable": "mask",
    "resource enable": "unmask",
    "resource start": "debug-start",
    "maintenance on": "unmanage hold freeze",
    "maintenance off": "manage unfreeze",
    "maintenance on|node pause": "pause",
    "maintenance off|node resume": "resume unpause",
    "config export": "cat show-config dump",
    "config export|config apply": "edit edit-config",
    "config apply": "daemon-reload",
    "config import-from": "import",
    "resource set RESOURCE --secret-file NAME=FILE": "secret secrets password",
    "template show farm|nlb add-host": "scale expose",
    "|".join(f"{word} client" for word in DATABASES): "query sql connect",
    "|".join(f"{word} status" for word in DATABASES): "dsn lag replication",
    "quorum set-witness": "witness qdevice device arbiter tiebreaker",
    "task list": "list-timers",
    "type list": "api-resources",
    "stop --all": "shutdown poweroff halt",
    "start --all": "startup",
}
"""The words for a task, by the commands that do it. ``|`` separates alternatives."""

WITHOUT_VERB: Final = {
    "events": "events list --object {}",
    "log": "logs {}|log show",
    "maintenance": "maintenance on --node NODE|maintenance on --group GROUP",
    "patch": "patch run|patch run --nodes NODE,...",
}
"""The commands for a subject that is followed by a name, or by a verb that it lacks. ``{}`` is that name."""

TEMPLATES: Final = ("farm",)
"""The synonyms in :data:`NOUNS` for objects that are created with the template of that name."""

FILLERS: Final = ("to", "with", "then", "prefers")
"""Words between names, as in ``move WEB to NODE2``."""

OPTION_SYNONYMS: Final = {
    "--search": "--grep -g --filter --match --contains",
    "--follow": "--watch -w",
    "--since": "--after --from -S",
    "--until": "--before -U",
    "--level": "--priority -p --severity",
    "--lines": "--limit --last",
    "--limit": "--lines --tail",
    "--node": "--host --member --machine --on",
    "--on": "--node --host --member",
    "--hosts": "--nodes --host",
    "--nodes": "--hosts --node",
    "--address": "--ip --addr --advertise-addr",
    "--dry-run": "--check --noop --simulate --what-if --whatif",
}
"""The names that other programs have for an option. They apply to a command that has the option."""

OPTIONS: Final = {
    "--yes -y": "This syntax never asks; a risky change needs --force.",
    "--watch -w": "'cluster monitor' shows the cluster live.",
    "--json --format": "Use --output json.",
    "-v -V": "'cluster --version' shows the version.",
}
"""The advice for options that a command lacks."""
