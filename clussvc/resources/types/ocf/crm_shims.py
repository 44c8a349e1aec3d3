"""Shims for Pacemaker's commands (crm_attribute, crm_node, crm_master and others), which OCF agents call.

The shims come first in an agent's PATH. They answer from local knowledge: the node name, and the attributes that the
agent itself has set. Attributes last as long as the shim directory. A query that only Pacemaker could answer fails, and
is recorded, because many agents hide such errors. That includes reading or writing an attribute of another node, and a
clone's request for the list of nodes.
"""

from __future__ import annotations

import contextlib
from pathlib import Path
from typing import Final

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
this_node_only() {
    case $1 in '' | "$node") return ;; esac
    case $(lower "$1") in "$(lower "$node")" | "$(lower "$(uname -n)")") ;; *) unanswered ;; esac
}
without_peers_only() { [ "${OCF_RESKEY_CRM_meta_clone_max:-1}" -le 1 ] || unanswered; }
if [ -f "$folder/status" ]; then
    case $command in
    crm_mon) exec cat "$folder/status" ;;
    cibadmin) exit 1 ;;
    esac
fi
name= value= default= does= meta=
[ "$command" = crm_master ] && name=promotion
while [ $# -gt 0 ]; do
    word=$1
    shift
    case $word in
    --*=*) set -- "${word#*=}" "$@"; word=${word%%=*} ;;
    --*) ;;
    -[nvUNldtsSrgpi]?*) set -- "${word#??}" "$@"; word=${word%"${word#??}"} ;;
    esac
    more=$(($# > 0))
    case $command$word in
    crm_node-n | crm_node--name) echo "$node"; exit ;;
    crm_node-N | crm_node--name-for-id) [ "$1" = 1 ] || unanswered; echo "$node"; exit ;;
    crm_node-i | crm_node--cluster-id | crm_node-q | crm_node--quorum) echo 1; exit ;;
    crm_node-p | crm_node--partition) without_peers_only; echo "$node"; exit ;;
    crm_node-l | crm_node--list) without_peers_only; echo "1 $node member"; exit ;;
    pacemakerd*) echo "Pacemaker 2.1.5"; exit ;;
    crm_resource-W | crm_resource--locate) does=locate ;;
    crm_resource-r | crm_resource--resource) [ "$1" = "$OCF_RESOURCE_INSTANCE" ] || unanswered; shift $more ;;
    crm_resource-m | crm_resource--meta) meta=1 ;;
    attrd_updater-A | attrd_updater-QA | attrd_updater--all) without_peers_only ;;
    *-N | *--node | *--node-uname | crm_attribute-U | crm_master-U) this_node_only "$1"; shift $more ;;
    crm_resource-[gp] | crm_resource--[gs]et-parameter) name=$1; shift $more ;;
    crm_resource--delete-parameter) name=$1 does=delete; shift $more ;;
    crm_attribute-p | attrd_updater-p) [ "$command" = crm_attribute ] && name=promotion ;;
    crm_attribute--promotion) name=promotion ;;
    *-n | *--name | *--attr-name) name=$1; shift $more ;;
    *-v | *-U | *--update | *--attr-value | *--parameter-value) value=$1 does=update; shift $more ;;
    crm_attribute-d | *--default) default=$1; shift $more ;;
    *-D | *--delete | *--delete-attr) does=delete ;;
    *-[ldtsSri] | *--lifetime | *--type | *--set-name | *--resource | *--delay) shift $more ;;
    esac
done
case $command in attrd_updater | crm_attribute | crm_master | crm_resource) ;; *) unanswered ;; esac
if [ "$does" = locate ]; then
    without_peers_only
    echo "resource $OCF_RESOURCE_INSTANCE is running on: $node"
    exit
fi
if [ -n "$meta" ]; then
    [ -z "$does" ] && printenv "OCF_RESKEY_CRM_meta_$(printf '%s' "$name" | tr - _)" || unanswered
    exit
fi
case $name in '' | */*) unanswered ;; esac
file=$folder/attributes/$name
case $does in
update) printf '%s\n' "$value" >"$file" ;;
delete) rm -f "$file" ;;
*)
    if [ -f "$file" ]; then value=$(cat "$file"); else value=$default; fi
    if [ -z "$value" ]; then
        echo "$command: there is no attribute $name" >&2
        exit 105
    fi
    case $command in
    attrd_updater) echo "name=\"$name\" host=\"$node\" value=\"$value\"" ;;
    *)
        case $asked in
        *-q* | *-Q*) echo "$value" ;;
        *) echo "scope=status  name=$name value=$value" ;;
        esac
        ;;
    esac
    ;;
esac
"""


def install_shims(directory: Path) -> None:
    """Create the shim directory, unless it exists."""
    if (directory / _COMMANDS[-1]).exists():
        return
    (directory / "attributes").mkdir(mode=0o700, parents=True, exist_ok=True)
    program = directory / "stand-in"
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
    return text[:200]
