# shellcheck shell=bash
# Functions shared by the scripts in this directory: check for system packages, and create .venv once.
#
# Source it from bash with "set -euo pipefail". Everything is built inside the clone. A stamp file, written last, holds a
# hash of the inputs of .venv, so an interrupted setup is resumed by the next command and a finished one costs 0.1 s.

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd -P)
venv=$root/.venv
stamp=$venv/.made-from
tools_stamp=$venv/.tools-made-from
python_version=3.15

# The accessibility checker of the browser tests. Debian does not package it, so script/setup-system uses npm.
axe_core=/usr/local/lib/node_modules/axe-core/axe.min.js

# An ordinary user's PATH may lack the directories that contain ip(8).
export PATH="$PATH:/usr/local/sbin:/usr/sbin:/sbin"

say() { printf '%s\n' "$*" >&2; }

fail() {
    say "${0##*/}: $*"
    exit 1
}

# --- System packages ------------------------------------------------------------------------------------------------

is_python() { # Succeeds if $1 is a working Python that is new enough.
    "$1" -c "import sys; sys.exit(sys.version_info < (${python_version/./, }))" 2>/dev/null
}

has_venv() { "$1" -c 'import ensurepip, venv' 2>/dev/null; }

has_headers() {
    "$1" -c 'import os, sys, sysconfig
sys.exit(not os.path.exists(os.path.join(sysconfig.get_paths()["include"], "Python.h")))' 2>/dev/null
}

# Prints the Python to use: the first with venv and headers, or else the first that is new enough. CLUSSVC_PYTHON
# overrides the choice.
find_python() {
    local name found="" candidates=(python3 "python$python_version")
    [[ -z ${CLUSSVC_PYTHON:-} ]] || candidates=("$CLUSSVC_PYTHON")
    for name in "${candidates[@]}"; do
        name=$(command -v "$name") || continue
        is_python "$name" || continue
        if has_venv "$name" && has_headers "$name"; then
            printf '%s\n' "$name"
            return
        fi
        found=${found:-$name}
    done
    printf '%s\n' "$found"
}

has_compiler() {
    command -v "${CC:-gcc}" >/dev/null && printf '#include <stdio.h>\n' | "${CC:-gcc}" -E - >/dev/null 2>&1
}

# The missing_* functions print the names of missing Debian or Ubuntu packages, one per line.
missing_tools() {
    command -v ip >/dev/null || printf '%s\n' iproute2
    if ! { command -v unshare && command -v nsenter && command -v setpriv && command -v flock; } >/dev/null; then
        printf '%s\n' util-linux
    fi
}

# Prints the packages of the fence agents that tests name. Since Debian 13 each agent has its own, and fence-agents pulls
# in the libraries of every cloud.
fence_agent_packages() {
    if grep -qsE '^(12\.|bookworm)' /etc/debian_version || grep -qsE '^VERSION_ID="2[24]\.04"' /etc/os-release; then
        printf '%s\n' fence-agents
    else
        printf 'fence-agents-%s\n' apc brocade crosslink dummy heuristics-ping ifmib ipmilan kdump mpath ovh \
            rcd-serial sbd scsi virsh vmware-rest
    fi
}

# The servers and tools that individual tests use. A test is skipped if its program is missing.
missing_for_all_tests() {
    local each
    command -v tgtd >/dev/null || printf '%s\n' tgt
    [[ $(ldconfig -p 2>/dev/null) == *libiscsi.so.* ]] || printf '%s\n' libiscsi-bin
    command -v tshark >/dev/null || printf '%s\n' tshark
    PATH=$PATH:/usr/sbin command -v nft >/dev/null || printf '%s\n' nftables
    command -v clang >/dev/null || printf '%s\n' clang
    command -v fence_dummy >/dev/null || fence_agent_packages
    command -v mkfs.ext4 >/dev/null || printf '%s\n' e2fsprogs
    [[ -d /usr/lib/ocf/resource.d/heartbeat ]] || printf '%s\n' resource-agents
    command -v systemd-nspawn >/dev/null || printf '%s\n' systemd-container
    PATH=$PATH:/usr/sbin command -v named >/dev/null || printf '%s\n' bind9
    command -v dig >/dev/null || printf '%s\n' bind9-dnsutils
    PATH=$PATH:/usr/sbin command -v mkfs.xfs >/dev/null || printf '%s\n' xfsprogs
    command -v mkfs.btrfs >/dev/null || printf '%s\n' btrfs-progs
    [[ -d /usr/lib/postgresql ]] || printf '%s\n' postgresql
    PATH=$PATH:/usr/sbin command -v smbd >/dev/null || printf '%s\n' samba
    compgen -G '/usr/lib/*/samba/vfs/syncops.so' >/dev/null || printf '%s\n' samba-vfs-modules
    command -v smbclient >/dev/null || printf '%s\n' smbclient
    command -v ganesha.nfsd >/dev/null || printf '%s\n' nfs-ganesha-vfs
    command -v nfs-cat >/dev/null || printf '%s\n' libnfs-utils
    command -v promtool >/dev/null || printf '%s\n' prometheus
    command -v redis-server >/dev/null || printf '%s\n' redis-server
    command -v mariadbd >/dev/null || printf '%s\n' mariadb-server
    command -v mariadb-backup >/dev/null || printf '%s\n' mariadb-backup
    for each in cupsd:cups lpstat:cups-client kea-dhcp4:kea-dhcp4-server busybox:busybox-static rabbitmqctl:rabbitmq-server \
        mosquitto:mosquitto mosquitto_sub:mosquitto-clients nginx:nginx haproxy:haproxy rsync:rsync podman:podman curl:curl jq:jq \
        qemu-system-x86_64:qemu-system-x86 chromium-headless-shell:chromium-headless-shell \
        krb5kdc:krb5-kdc kadmin.local:krb5-admin-server restic:restic pgbackrest:pgbackrest pgbouncer:pgbouncer \
        gss-server:krb5-gss-samples age:age zsh:zsh fish:fish shellcheck:shellcheck; do
        command -v "${each%:*}" >/dev/null || printf '%s\n' "${each#*:}"
    done
    command -v bc >/dev/null || printf '%s\n' bc
    for each in django gunicorn psycopg2; do
        [[ -d /usr/lib/python3/dist-packages/$each ]] || printf '%s\n' "python3-$each"
    done
    command -v upsd >/dev/null || printf '%s\n' nut-server
    if [[ ! -r $axe_core ]]; then
        command -v npm >/dev/null || printf '%s\n' npm
        printf '%s\n' axe-core
    fi
}

# For script/test-postgresql and the PostgreSQL benchmarks. Patroni runs on the distribution's Python.
missing_for_postgresql() {
    local each
    [[ -d /usr/lib/postgresql ]] || printf '%s\n' postgresql
    for each in restic:restic pgbackrest:pgbackrest pgbouncer:pgbouncer patroni:patroni etcd:etcd-server mkfs.ext4:e2fsprogs \
        nft:nftables curl:curl haproxy:haproxy; do
        command -v "${each%:*}" >/dev/null || printf '%s\n' "${each#*:}"
    done
    for each in /usr/lib/postgresql/*; do
        [[ ! -d $each || -e $each/lib/pg_cron.so ]] || printf '%s\n' "postgresql-${each##*/}-cron"
    done
    [[ -d /usr/lib/python3/dist-packages/etcd ]] || printf '%s\n' python3-etcd
}

# For script/test-mariadb.
missing_for_mariadb() {
    local each
    for each in mariadbd:mariadb-server mariadb-backup:mariadb-backup mkfs.ext4:e2fsprogs nft:nftables; do
        command -v "${each%:*}" >/dev/null || printf '%s\n' "${each#*:}"
    done
    [[ -e /usr/lib/mysql/plugin/provider_lz4.so ]] || printf '%s\n' mariadb-plugin-provider-lz4
}

# For script/test-migration: the cluster managers that users come from, and the servers that their agents run.
missing_for_migration() {
    local each
    for each in pacemakerd:pacemaker corosync:corosync crm_simulate:pacemaker-cli-utils crm:crmsh pcs:pcs \
        keepalived:keepalived haproxy:haproxy mariadbd:mariadb-server rsync:rsync lsof:lsof socat:socat curl:curl \
        nft:nftables; do
        command -v "${each%:*}" >/dev/null || printf '%s\n' "${each#*:}"
    done
    for each in ocf/resource.d/heartbeat/IPaddr2:resource-agents ocf/resource.d/heartbeat/pgsqlms:resource-agents-paf \
        ocf/resource.d/pacemaker/Stateful:pacemaker-resource-agents galera:galera-4 postgresql:postgresql; do
        [[ -e /usr/lib/${each%:*} ]] || printf '%s\n' "${each#*:}"
    done
    command -v fence_dummy >/dev/null || fence_agent_packages
}

# For script/benchmark, in its root: the servers and tools. That script installs the products that it compares.
missing_for_benchmarks() {
    local each
    [[ -d /usr/lib/postgresql ]] || printf '%s\n' postgresql
    for each in mariadbd:mariadb-server mariadb-backup:mariadb-backup systemd-nspawn:systemd-container dbus-daemon:dbus \
        dpkg-scanpackages:dpkg-dev iptables:iptables nft:nftables curl:curl tgtd:tgt iscsi-ls:libiscsi-bin \
        haproxy:haproxy nginx:nginx sysctl:procps wrk:wrk; do
        command -v "${each%:*}" >/dev/null || printf '%s\n' "${each#*:}"
    done
}

# For script/test-sites: routers, load balancers, and the programs that delay the lab's links.
missing_for_sites() {
    local each
    for each in \
        bird:bird2 \
        curl:curl \
        dig:bind9-dnsutils \
        haproxy:haproxy \
        named:bind9 \
        nft:nftables \
        psql:postgresql \
        vde_switch:vde-switch \
        wirefilter:vde-wirefilter; do
        command -v "${each%:*}" >/dev/null || printf '%s\n' "${each#*:}"
    done
}

# For script/test-file-servers: the servers, a domain controller, and clients.
missing_for_file_servers() {
    local each
    for each in \
        dig:bind9-dnsutils \
        faketime:faketime \
        ganesha.nfsd:nfs-ganesha-vfs \
        getfattr:attr \
        kadmin.local:krb5-admin-server \
        kinit:krb5-user \
        krb5kdc:krb5-kdc \
        ldbmodify:ldb-tools \
        mkfs.btrfs:btrfs-progs \
        nfs-cat:libnfs-utils \
        nft:nftables \
        rpc.statd:nfs-common \
        rpcinfo:rpcbind \
        rsync:rsync \
        setfacl:acl \
        smbclient:smbclient \
        smbd:samba \
        smbtorture:samba-testsuite \
        winbindd:winbind; do
        command -v "${each%:*}" >/dev/null || printf '%s\n' "${each#*:}"
    done
    for each in \
        '/usr/lib/*/libnss_winbind.so.2:libnss-winbind' \
        '/usr/lib/*/samba/ldb/samba_dsdb.so:samba-dsdb-modules' \
        '/usr/lib/*/samba/vfs/acl_xattr.so:samba-vfs-modules' \
        '/usr/share/samba/setup/provision.ldif:samba-ad-provision'; do
        compgen -G "${each%:*}" >/dev/null || printf '%s\n' "${each#*:}"
    done
}

# For script/test-kernels: an emulator, the tools to build an initramfs, and the storage tools that its tests use.
missing_for_kernels() {
    command -v qemu-system-x86_64 >/dev/null || printf '%s\n' qemu-system-x86
    # A dynamically linked busybox cannot run in the initramfs.
    if ! command -v busybox >/dev/null || ldd "$(command -v busybox)" >/dev/null 2>&1; then
        printf '%s\n' busybox-static
    fi
    command -v cpio >/dev/null || printf '%s\n' cpio
    command -v depmod >/dev/null || printf '%s\n' kmod
    command -v rpc.nfsd >/dev/null || printf '%s\n' nfs-kernel-server
    command -v krb5kdc >/dev/null || printf '%s\n' krb5-kdc
    command -v kadmin.local >/dev/null || printf '%s\n' krb5-admin-server
    command -v dmsetup >/dev/null || printf '%s\n' dmsetup
    command -v lvm >/dev/null || printf '%s\n' lvm2
    command -v cryptsetup >/dev/null || printf '%s\n' cryptsetup-bin
    command -v swtpm >/dev/null || printf '%s\n' swtpm libtss2-tcti-device0 libtss2-esys-3.0.2-0 libtss2-rc0
    command -v drbdadm >/dev/null || printf '%s\n' drbd-utils resource-agents
    command -v socat >/dev/null || printf '%s\n' socat
}

# For script/test-hosts: an emulator, the tools that build its disk, and clients.
missing_for_hosts() {
    local each
    for each in qemu-system-x86_64:qemu-system-x86 qemu-img:qemu-utils debootstrap:debootstrap mkfs.ext4:e2fsprogs \
        lowdown:lowdown socat:socat psql:postgresql-client; do
        command -v "${each%:*}" >/dev/null || printf '%s\n' "${each#*:}"
    done
    [[ $(ldconfig -p 2>/dev/null) == *libpopt.so.* ]] || printf '%s\n' libpopt0
}

# For script/test-packages: the tools that build, check and install the release artifacts.
missing_for_packages() {
    local each
    for each in debootstrap:debootstrap systemd-nspawn:systemd-container ssh-keygen:openssh-client lintian:lintian \
        rpmlint:rpmlint lowdown:lowdown rpmbuild:rpm; do
        command -v "${each%:*}" >/dev/null || printf '%s\n' "${each#*:}"
    done
    command -v aarch64-linux-gnu-gcc >/dev/null || printf '%s\n' gcc-aarch64-linux-gnu libc6-dev-arm64-cross
}

missing_for_building() {
    local python version
    has_compiler || printf '%s\n' gcc libc6-dev
    python=$(find_python)
    [[ -n $python ]] || return 0 # need_python reports that.
    version=$("$python" -c 'import sys; print("%d.%d" % sys.version_info[:2])')
    has_venv "$python" || printf '%s\n' "python$version-venv"
    has_headers "$python" || printf '%s\n' "python$version-dev"
}

need_python() { # Exits unless a Python that is new enough is installed.
    if [[ -n ${CLUSSVC_PYTHON:-} ]] && ! is_python "$CLUSSVC_PYTHON"; then
        fail "CLUSSVC_PYTHON=$CLUSSVC_PYTHON is not a working Python $python_version or newer; unset it or choose another"
    fi
    [[ -n $(find_python) ]] ||
        fail "Python $python_version or newer is not installed; install it, for example with: sudo $root/script/install-python"
}

need_packages() { # If any packages are given, prints how to install them and exits.
    local missing=("$@")
    [[ ${#missing[@]} -gt 0 ]] || return 0
    say "${0##*/}: these system packages are missing: ${missing[*]}"
    say "Install them with"
    say "    sudo $root/script/setup-system"
    say "or by hand, on Debian and Ubuntu:"
    say "    sudo apt-get update && sudo apt-get install --no-install-recommends ${missing[*]}"
    exit 1
}

offer_packages() { # Installs the missing packages $2 with "script/setup-system $1". At a terminal, it asks first.
    local answer=y
    [[ -n $2 && $(id -u) -eq 0 ]] && command -v apt-get >/dev/null || return 0
    say "${0##*/}: about to install these system packages with apt-get: $2"
    [[ ! -t 0 ]] || read -r -p "Install them? Otherwise the tests that need them cannot run. [Y/n] " answer
    [[ $answer == [nN]* ]] || "$root/script/setup-system" "$1" || say "${0##*/}: continuing without them"
}

check_namespaces() { # Fails, with the reason and the remedy, if this user cannot create namespaces. It needs no .venv.
    local python=$venv/bin/python
    is_python "$python" || python=$(find_python)
    (cd "$root" && "$python" -B -m cluster_cli.lab.sandbox "${0##*/}")
}

# --- The virtual environment ----------------------------------------------------------------------------------------

made_from() { # Prints a hash of the inputs of .venv.
    {
        printf '%s\n' "$root"
        "$venv/bin/python" -c 'import sys; print(sys.version)' 2>/dev/null || printf 'no python\n'
        (cd "$root" && sha256sum pyproject.toml requirements.lock clussvc/system/native/*.[ch] clussvc/system/packet_filter/*.[ch] clussvc/system/packet_filter/core/*.[ch])
    } | sha256sum | cut -d ' ' -f 1
}

is_compiled() { # Succeeds if every library of "ext-modules" in pyproject.toml exists.
    local name
    for name in _native _commit_guard _durable_metadata _mariadb_reply_gate _rpcbind_redirect _syncops_directory; do
        compgen -G "$root/clussvc/system/native/$name*.so" >/dev/null || return 1
    done
}

is_set_up() { [[ -r $stamp && $(<"$stamp") == "$(made_from)" ]] && is_compiled; }

has_tools() { [[ -r $tools_stamp && $(<"$tools_stamp") == "$(<"$stamp")" ]]; }

set_up() { # Creates or updates .venv, with the product and the development tools.
    set_up_product
    change_venv has_tools install_tools
}

set_up_product() { # Creates or updates .venv, with only the product and its C extension.
    make_venv
    # Compile as an installation does. With PYTHONDONTWRITEBYTECODE, every process would otherwise start twice as slowly.
    (cd "$root" && "$venv/bin/python" -m compileall -qq clussvc cluster_cli) || true
}

make_venv() {
    check_machine
    change_venv is_set_up build_venv
}

check_machine() { # Exits if a program that the setup needs is missing.
    local missing
    need_python
    mapfile -t missing < <(missing_tools; is_set_up || missing_for_building)
    need_packages "${missing[@]}"
}

change_venv() { # Runs the function $2, unless the function $1 succeeds.
    "$1" && return
    [[ -w $root ]] || fail "$root is not writable by $(id -un); clone the repository as this user"
    if [[ -e $venv && ! -w $venv ]]; then
        fail "$venv belongs to another user (created with sudo?); remove it with: sudo rm -rf $venv"
    fi
    # Only one setup runs at a time. Locking the directory avoids a lock file.
    exec 9<"$root/script"
    flock 9
    if ! "$1"; then
        "$2"
    fi
    exec 9<&-
}

pip_install() {
    (cd "$root" && "$venv/bin/python" -m pip install -qq --disable-pip-version-check --constraint requirements.lock "$@") ||
        fail "cannot install the Python packages; see pip's errors above, then run the command again"
}

install_tools() { # Installs the extra "dev" by its packages, because ".[dev]" would build the extension again.
    local tools
    say "Installing the development tools (once) ..."
    mapfile -t tools < <("$venv/bin/python" -c 'import sys, tomllib
print(*tomllib.load(sys.stdin.buffer)["project"]["optional-dependencies"]["dev"], sep="\n")' <"$root/pyproject.toml")
    pip_install "${tools[@]}"
    cp "$stamp" "$tools_stamp"
}

build_venv() {
    local python plain=()
    rm -f "$stamp"
    if ! { is_python "$venv/bin/python" && "$venv/bin/python" -m pip --version; } >/dev/null 2>&1; then
        # A link to it may be in a home directory, as with pyenv, where the other users of the tests cannot follow it.
        python=$("$(find_python)" -c 'import os, sys; print(os.path.realpath(sys.executable))')
        say "Creating .venv with $python ($("$python" -V 2>&1)) ..."
        "$python" -m venv --clear "$venv" || fail "cannot create $venv; see the errors above"
    fi
    say "Installing clussvc and building its extension (once) ..."
    # Prefer a plain .pth entry: setuptools' editable finder adds 20 ms to every start of Python.
    [[ $("$venv/bin/python" -m pip install --help) != *--config-settings* ]] || plain=(--config-settings editable_mode=compat)
    pip_install --editable . "${plain[@]}"
    "$venv/bin/python" -c 'import clussvc.system.native' || fail "the extension was built but cannot be loaded"
    is_compiled || fail "a library in clussvc/system/native was not built; remove $venv, then run the command again"
    made_from >"$stamp.new"
    mv "$stamp.new" "$stamp"
}

# --- Sweeps ---------------------------------------------------------------------------------------------------------

choose_seed() { # Exports and prints CLUSSVC_SEED, which is new unless the caller has set it.
    export CLUSSVC_SEED=${CLUSSVC_SEED:-$((RANDOM * 32768 + RANDOM + 1))}
    [[ $CLUSSVC_SEED =~ ^[0-9]+$ ]] || fail "CLUSSVC_SEED is '$CLUSSVC_SEED'; set it to a number or unset it"
    say "${0##*/}: CLUSSVC_SEED=$CLUSSVC_SEED"
}

seconds_of() { # Prints the value $1 of --minutes in whole seconds.
    [[ $1 =~ ^[0-9]*\.?[0-9]+$ && $1 == *[1-9]* ]] || fail "--minutes is '$1'; give a positive number"
    LC_ALL=C awk -v minutes="$1" 'BEGIN { printf "%d\n", minutes < 1 / 60 ? 1 : minutes * 60 }'
}

# --- Tests on other platforms ---------------------------------------------------------------------------------------

lock_test_cache() { # Sets $cache to the directory for platform $1, and holds its lock until the next call or the exit.
    local parent=${CLUSSVC_TEST_CACHE:-/var/cache/clussvc-tests}
    mkdir -p "$parent"
    cache=$(realpath "$parent")/$1
    exec 8>"$cache.lock"
    flock --nonblock 8 ||
        fail "$cache is in use by another run; wait for it, or set CLUSSVC_TEST_CACHE to another directory"
}

# Makes $1 a copy of this clone, with its uncommitted changes. Ignored files of the copy, such as its .venv, are kept.
# The history is copied too, because tests/releases runs earlier releases.
copy_clone() {
    local copy=$1 file
    git init -q "$copy"
    git -C "$copy" fetch -q --update-shallow "$root" HEAD ||
        fail "git cannot read $root; run this in a clone that git trusts"
    git -C "$copy" reset -q --hard FETCH_HEAD
    git -C "$copy" clean -qfd
    { git -C "$root" diff -z --name-only --no-renames HEAD && git -C "$root" ls-files -z --others --exclude-standard; } |
        while IFS= read -r -d '' file; do
            rm -rf "${copy:?}/$file"
            [[ ! -e $root/$file ]] || (cd "$root" && cp -a --parents --no-preserve=ownership -- "$file" "$copy")
        done
}

install_ansible() { # Installs ansible-core below build/, once, and exports the directory of its programs.
    local series=${CLUSSVC_ANSIBLE_CORE:-2.22}
    export CLUSSVC_ANSIBLE_BIN=$root/build/ansible-core-$series/bin
    if [[ ! -x $CLUSSVC_ANSIBLE_BIN/ansible-playbook ]]; then
        "$venv/bin/python" -m venv --clear "${CLUSSVC_ANSIBLE_BIN%/bin}"
        "$CLUSSVC_ANSIBLE_BIN/pip" install -qq --disable-pip-version-check "ansible-core==$series.*" ||
            fail "cannot install ansible-core $series; see pip's errors above"
    fi
}
