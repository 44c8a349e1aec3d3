"""Shims for Pacemaker's commands (crm_attribute, crm_node, crm_master and others), which OCF agents call.

The shims come first in an agent's PATH. They parse the command line, and pass requests for node attributes, membership
and status to the service (:mod:`clussvc.service.agents.requests`). A query that only Pacemaker could answer fails, and
is recorded, because many agents hide such errors.

The shim directory has a copy of what the agent has written for its own node. It serves when there is no service to use:
in validation, and during a termination. Transient attributes that a termination changes are deferred until the service
can commit them. Cluster properties and resource parameters are only kept in that directory.
"""

from __future__ import annotations

import contextlib
from pathlib import Path
from typing import Final

from clussvc.plugin import masking

_COMMANDS: Final = (
    "attrd_updater", "cibadmin", "crm_attribute", "crm_failcount", "crm_master", "crm_mon", "crm_node", "crm_resource",
    "crm_simulate", "crm_standby", "crm_ticket", "crmadmin", "pacemakerd", "stonith_admin",
)  # fmt: skip

_SCRIPT: Final = r"""#!/bin/sh
command=${0##*/} folder=${0%/*} asked="${0##*/} $*"
node=$OCF_RESKEY_CRM_meta_on_node
unanswered() {
    printf '%s\n' "$asked" >"$folder/unanswered"
    echo "$command: this query needs Pacemaker: $asked" >&2
    exit 1
}
lower() { printf '%s' "$1" | tr '[:upper:]' '[:lower:]'; }
is_this_node() {
    case $1 in '' | "$node") return ;; esac
    case $(lower "$1") in "$(lower "$node")" | "$(lower "$(uname -n)")") ;; *) return 1 ;; esac
}
service() { "$CLUSSVC_AGENT_PYTHON" -IS -X utf8 "$CLUSSVC_AGENT_CLIENT" "$CLUSSVC_AGENT_SERVICE" "$@"; }
answer_if_shared() { [ -z "$CLUSSVC_AGENT_CLIENT" ] || { service "$@"; exit; }; }
without_peers_only() { [ "${OCF_RESKEY_CRM_meta_clone_max:-1}" -le 1 ] || unanswered; }
case $command in
crm_mon)
    [ -f "$folder/status" ] && exec cat "$folder/status"
    case $* in *xml* | *X*) answer_if_shared status ;; esac
    ;;
cibadmin) [ "$OCF_RESKEY_CRM_meta_promotable" = true ] && exit 1 ;; # Agents pass its output to crm_mon.
esac
name= value= default= does= meta= target= lifetime= delay= at_once= quiet= all= score=
resource=$OCF_RESOURCE_INSTANCE
[ "$command" = crm_master ] && score=1
while [ $# -gt 0 ]; do
    word=$1
    shift
    case $word in
    --*=*) set -- "${word#*=}" "$@"; word=${word%%=*} ;;
    --*) ;;
    -[nvUBNldtsSrgpi]?*) set -- "${word#??}" "$@"; word=${word%"${word#??}"} ;;
    -??*) set -- "-${word#??}" "$@"; word=${word%"${word#??}"} ;;
    esac
    more=$(($# > 0))
    case $command$word in
    crm_node-n | crm_node--name) echo "$node"; exit ;;
    crm_node-N | crm_node--name-for-id) answer_if_shared name "$1"; [ "$1" = 1 ] || unanswered; echo "$node"; exit ;;
    crm_node-i | crm_node--cluster-id) answer_if_shared id; echo 1; exit ;;
    crm_node-q | crm_node--quorum) answer_if_shared quorum; echo $((${#CLUSSVC_AGENT_SERVICE} == 0)); exit ;;
    crm_node-p | crm_node--partition) answer_if_shared partition; without_peers_only; echo "$node"; exit ;;
    crm_node-l | crm_node--list) answer_if_shared nodes; without_peers_only; echo "1 $node member"; exit ;;
    pacemakerd*) echo "Pacemaker 2.1.5"; exit ;;
    crm_resource-W | crm_resource--locate) does=locate ;;
    crm_resource-m | crm_resource--meta) meta=1 ;;
    crm_resource-[gp] | crm_resource--[gs]et-parameter) name=$1; shift $more ;;
    crm_resource--delete-parameter) name=$1 does=delete; shift $more ;;
    attrd_updater-A | attrd_updater--all) all=1 ;;
    attrd_updater-B | attrd_updater--update-both) value=$1 does=update at_once=1; shift $more ;;
    attrd_updater-d | attrd_updater--delay) delay=$1; shift $more ;;
    crm_attribute-p | crm_attribute--promotion) score=1; case $1 in [!-]*) resource=$1; shift ;; esac ;;
    *-N | *--node | *--node-uname | crm_attribute-U | crm_master-U) target=$1; shift $more ;;
    *-r | *--resource) resource=$1; shift $more ;;
    *-n | *--name | *--attr-name) name=$1; shift $more ;;
    *-v | *-U | *--update | *--attr-value | *--parameter-value) value=$1 does=update; shift $more ;;
    *-d | *--default) default=$1; shift $more ;;
    *-D | *--delete | *--delete-attr) does=delete ;;
    *-[lt] | *--lifetime | *--type) lifetime=$1; shift $more ;;
    *-[qQ] | *--quiet) quiet=1 ;;
    *-z | *--utilization | *-P | *--pattern) unanswered ;;
    *-[sSi] | *--set-name) shift $more ;;
    esac
done
case $command in attrd_updater | crm_attribute | crm_master | crm_resource) ;; *) unanswered ;; esac
[ "$does" = locate ] && answer_if_shared locate "$resource" "$quiet"
[ "$command" != crm_resource ] || [ "$resource" = "$OCF_RESOURCE_INSTANCE" ] || unanswered
if [ "$does" = locate ]; then
    without_peers_only
    echo "resource $resource is running on: $node"
    exit
fi
if [ -n "$meta" ]; then
    [ -z "$does" ] && printenv "OCF_RESKEY_CRM_meta_$(printf '%s' "$name" | tr - _)" || unanswered
    exit
fi
[ -n "$score" ] && name=master-${resource%%:*} lifetime=${lifetime:-reboot}
[ -n "$at_once" ] && delay=
case $name in '' | .* | */*) unanswered ;; esac
[ -z "$all" ] || { answer_if_shared all "$name"; without_peers_only; }
case $command/${lifetime:-${target:+forever}} in
crm_resource/*) lifetime= scope=status ;;
attrd_updater/* | */reboot | */status) lifetime=reboot scope=status ;;
*/forever | */nodes) lifetime=forever scope=nodes ;;
*) lifetime= scope=crm_config ;;
esac
shared=${lifetime:+$CLUSSVC_AGENT_CLIENT} file=$folder/attributes/$name
if is_this_node "$target"; then target=; elif [ -z "$shared" ]; then unanswered; fi
if [ -n "$does" ]; then
    if [ -z "$shared" ]; then
        if [ "$lifetime" = reboot ] && [ -d "$CLUSSVC_AGENT_DEFERRED" ]; then
            { [ "$does" = delete ] || printf '%s\n' "$value"; } >"$CLUSSVC_AGENT_DEFERRED/.$$"
            mv "$CLUSSVC_AGENT_DEFERRED/.$$" "$CLUSSVC_AGENT_DEFERRED/$name"
        fi
    elif [ "$does" = delete ]; then service delete "$target" "$lifetime" "$name" || exit
    else service set "$target" "$lifetime" "$name" "$value" "$delay" || exit
    fi
    [ -z "$target" ] || exit 0
    if [ "$does" = delete ]; then rm -f "$file"; else printf '%s\n' "$value" >"$file"; fi
    exit
fi
if [ -n "$shared" ]; then
    value=$(service get "$target" "$lifetime" "$name") || { status=$?; [ $status = 105 ] || exit $status; }
elif [ -f "$file" ]; then
    value=$(cat "$file")
fi
if [ -z "${value:=$default}" ]; then
    echo "$command: there is no attribute $name" >&2
    exit 105
fi
if [ "$command" = attrd_updater ]; then printf 'name="%s" host="%s" value="%s"\n' "$name" "${target:-$node}" "$value"
elif [ -n "$quiet" ]; then printf '%s\n' "$value"
else printf 'scope=%s  name=%s value=%s\n' "$scope" "$name" "$value"
fi
"""


def install_shims(directory: Path, *, renew: bool = False) -> None:
    """Create the shim directory, unless it exists. ``renew`` replaces what an earlier run or release has left."""
    if not renew and (directory / _COMMANDS[-1]).exists():
        return
    (directory / "attributes").mkdir(mode=0o700, parents=True, exist_ok=True)
    (directory / "status").unlink(missing_ok=True)
    program = directory / "stand-in"
    if not program.exists() or program.read_text() != _SCRIPT:
        program.write_text(_SCRIPT)
    program.chmod(0o700)
    for name in _COMMANDS:
        with contextlib.suppress(FileExistsError):
            (directory / name).symlink_to(program.name)


def take_unanswered(directory: Path) -> str:
    """Return and clear the last query that the shims could not answer; empty if there is none."""
    note = directory / "unanswered"
    try:
        text = note.read_text(errors="replace").strip()
        note.unlink()
    except OSError:
        return ""
    return masking.head(text, 200)
