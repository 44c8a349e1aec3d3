# shellcheck shell=bash
# Functions that build the disk of script/test-hosts in $cache. Source it after lib.sh.
#
# Everything that does not need the machine's kernel is done here, because emulation is many times slower. The chroot
# has no /sys, so nothing in it can load an SELinux policy into this machine's kernel.
# shellcheck disable=SC2154

readonly host_packages=(
    systemd-sysv udev dbus libpam-systemd kmod procps iproute2 e2fsprogs initramfs-tools zstd grub-pc-bin
    network-manager firewalld nftables needrestart chrony selinux-policy-default policycoreutils auditd
    python3 postgresql fence-agents-ipmilan ipmitool socat curl
)

in_tree() {
    # shellcheck disable=SC2016
    env -i PATH=/usr/sbin:/usr/bin LANG=C.UTF-8 DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 \
        ${http_proxy:+"http_proxy=$http_proxy"} unshare --mount --pid --uts --ipc --fork --kill-child \
        sh -ec 'mount -t proc -o ro proc "$0/proc"; exec chroot "$0" "$@"' "$cache/tree" "$@"
}

create_tree() {
    local tree=$cache/tree
    rm -rf --one-file-system "$tree"
    unshare --mount --pid --fork --kill-child debootstrap --variant=minbase trixie "$tree" \
        "${CLUSSVC_MIRROR:-http://deb.debian.org/debian}"
}

install_packages() {
    local tree=$cache/tree kernels
    printf '#!/bin/sh\nexit 101\n' >"$tree/usr/sbin/policy-rc.d"
    chmod +x "$tree/usr/sbin/policy-rc.d"
    mkdir -p "$tree"/etc/{initramfs-tools/conf.d,postgresql-common/createcluster.d} "$tree/usr/share/initramfs-tools/modules.d"
    printf '%s\n' MODULES=list RESUME=none COMPRESSLEVEL=1 >"$tree/etc/initramfs-tools/conf.d/small"
    printf '%s\n' virtio_pci virtio_blk crc32c_generic ext4 >"$tree/usr/share/initramfs-tools/modules.d/disk"
    printf 'create_main_cluster = false\n' >"$tree/etc/postgresql-common/createcluster.d/none.conf"
    in_tree apt-get update
    mapfile -t kernels < <(in_tree apt-cache pkgnames linux-image- | grep -E '\+deb13-amd64$' | sort -V | tail -n 2)
    [[ ${#kernels[@]} -eq 2 ]] || fail "the mirror has fewer than two kernels of Debian 13; set CLUSSVC_MIRROR to another"
    in_tree apt-get install -y --no-install-recommends -o Dpkg::Options::=--force-unsafe-io "${host_packages[@]}" "${kernels[@]}"
    in_tree apt-get clean
}

fix_policy() { # Debian's policy denies firewalld's replies to root's firewall-cmd.
    echo '(allow firewalld_t unconfined_t (dbus (send_msg)))' >"$cache/tree/root/firewall_cmd.cil"
    in_tree semodule --noreload --install /root/firewall_cmd.cil
}

add_connection() { # add_connection MACHINE INTERFACE ZONE: a profile that applies by the hardware address.
    install -m 600 /dev/stdin "$cache/tree/etc/NetworkManager/system-connections/NODE$1-eth$2.nmconnection" <<END
[connection]
id=NODE$1-eth$2
type=ethernet
zone=$3
[ethernet]
mac-address=52:54:00:00:0$2:0$1
[ipv4]
method=manual
address1=10.$((77 + $2)).0.1$1/24
END
}

add_test_unit() { # add_test_unit NAME COMMAND: a service in the SELinux context of root's login shell.
    cat >"$cache/tree/etc/systemd/system/test-$1.service" <<END
[Service]
SELinuxContext=unconfined_u:unconfined_r:unconfined_t:s0-s0:c0.c1023
Environment=HOME=/root LANG=C.UTF-8
WorkingDirectory=/root
ExecStart=/bin/sh -c 'exec $2'
[Install]
WantedBy=multi-user.target
END
    in_tree systemctl enable "test-$1"
}

configure_tree() {
    local tree=$cache/tree number
    for number in 1 2; do
        add_connection $number 0 public
        add_connection $number 1 trusted
    done
    cp "$root/tests/machines/agent.py" "$tree/usr/local/lib/"
    add_test_unit agent "python3 -I -S /usr/local/lib/agent.py 0.0.0.0"
    add_test_unit relay "socat TCP-LISTEN:7001,fork UNIX-CONNECT:/run/clussvc/admin.sock 2>/dev/null"
    # shellcheck disable=SC2016
    echo '$nrconf{override_rc}{qr(^test-)} = 0;' >"$tree/etc/needrestart/conf.d/test.conf"
    sed -i 's/^SELINUX=.*/SELINUX=enforcing/' "$tree/etc/selinux/config"
    echo '/dev/vda / ext4 defaults 0 0' >"$tree/etc/fstab"
    printf '%s\n' '127.0.0.1 localhost' '10.77.0.11 NODE1' '10.77.0.12 NODE2' >"$tree/etc/hosts"
    truncate --size=0 "$tree"/etc/{machine-id,resolv.conf}
    rm -f "$tree"/{.autorelabel,etc/hostname,var/lib/dbus/machine-id}
    in_tree systemctl disable postgresql
    # Debian's policy denies firewalld's replies to the check in its own unit, so the start would time out.
    printf '[Service]\nExecStartPost=\n' | install -Dm 644 /dev/stdin "$tree/etc/systemd/system/firewalld.service.d/test.conf"
    # These would only take processor time.
    find "$tree/usr/lib/firewalld/services" -type f -regextype egrep \
        ! -regex '.*/(clussvc|dhcp.*|dns|mdns|netbios-ns|postgresql|samba-client|ssh)\.xml' -delete
    in_tree systemctl mask e2scrub_all.timer e2scrub_reap.service modprobe@{drm,efi_pstore}.service systemd-binfmt.service
    in_tree systemctl mask {apt-daily,apt-daily-upgrade,dpkg-db-backup,fstrim}.timer getty.target ldconfig.service
}

# GRUB boots the kernel that the disk's /vmlinuz links to, at first the older one.
build_boot_loader() {
    local tree=$cache/tree older
    older=$(in_tree linux-version list | sort -V | sed -n 1p)
    in_tree linux-update-symlinks install "$older" "/boot/vmlinuz-$older"
    cat >"$tree/boot/embedded.cfg" <<END
linux (hd0)/vmlinuz root=/dev/vda rw security=selinux net.ifnames=0 console=ttyS0 quiet loglevel=7 mitigations=off norandmaps init_on_alloc=0 cryptomgr.notests no_timer_check
initrd (hd0)/initrd.img
boot
END
    in_tree grub-mkimage --format=i386-pc --prefix=/ --config=/boot/embedded.cfg biosdisk ext2 linux boot >"$cache/grub.img"
}

build_disk() { # Installs the package $1, labels the files, and writes the image.
    local tree=$cache/tree
    cp "$1" "$tree/root/clussvc.deb"
    in_tree dpkg --force-unsafe-io --install /root/clussvc.deb
    in_tree setfiles -F -m -e /proc /etc/selinux/default/contexts/files/file_contexts /
    rm -f "$cache/disk.img"
    mkfs.ext4 -q -E lazy_itable_init=0 -d "$tree" "$cache/disk.img" 6G
}

get_bmc_simulator() { # Only unpacks OpenIPMI, because its installation would load drivers on this machine.
    local package
    (cd "$cache" && apt-get -qq download openipmi '?name(^libopenipmi0) ?not(?virtual)')
    for package in "$cache"/*openipmi*.deb; do
        dpkg-deb --extract "$package" "$cache/openipmi"
        rm "$package"
    done
}
