# shellcheck shell=bash
# Functions for the scripts that boot a Debian kernel in QEMU. Source it after lib.sh, which sets $root and $venv.
# shellcheck disable=SC2154

readonly kernels=$venv/kernels
# The modules that the guest needs to mount the host's files and its own disk, and the arguments of that mount.
modules=(virtio_pci 9pnet_virtio 9p overlay virtio_blk crc32c_generic ext4)
host_files="-t 9p -o trans=virtio,version=9p2000.L,ro,msize=512000,cache=loose host"

newest() { # The version that linux-image-amd64 depends on.
    apt-cache depends linux-image-amd64 | sed -n 's/.*Depends: linux-image-\([^ ]*\).*/\1/p' | head -n 1
}

unpack_once() { # Unpack the packages $2... into $kernels/$1. Only guests use them; nothing on the host is started.
    local target=$kernels/$1 folder package
    shift
    [[ ! -e $target/unpacked ]] || return 0
    folder=$(mktemp -d)
    # apt downloads as an unprivileged user.
    chmod 755 "$folder"
    (cd "$folder" && apt-get -qq download "$@") || fail "cannot download $*"
    rm -rf "$target"
    mkdir -p "$target"
    for package in "$folder"/*.deb; do dpkg-deb --extract "$package" "$target"; done
    rm -r "$folder"
    touch "$target/unpacked"
}

get_kernel() { # Unpack the kernel of version $1 below $kernels, once.
    local version=$1
    [[ ! -e $kernels/$version/complete ]] || return 0
    unpack_once "$version" "linux-image-$version"
    # Since Debian 13 the modules are in /usr/lib.
    [[ -e $kernels/$version/lib ]] || ln -s usr/lib "$kernels/$version/lib"
    # modprobe needs this index.
    depmod --basedir "$kernels/$version" "$version"
    touch "$kernels/$version/complete"
}

use_user_mode_kernel() { # Unpack User-mode Linux below $kernels, once, and set $version and what make_initramfs needs.
    local folder=$kernels/user-mode
    unpack_once user-mode user-mode-linux
    ln -sfn usr/lib/uml "$folder/lib"
    version=$(basename "$folder"/lib/modules/*)
    ln -sfn user-mode "$kernels/$version"
    modules=(overlay)
    host_files="-t hostfs -o ro host"
}

need_emulator() { # Exits if the emulator or a tool that its tests use is missing.
    local missing
    mapfile -t missing < <(missing_for_kernels)
    if [[ ${#missing[@]} -gt 0 ]]; then
        say "${0##*/}: these system packages are missing: ${missing[*]}"
        fail "install them with: sudo $root/script/setup-system --kernels"
    fi
}

# Build $2/start.gz, an initramfs for kernel $1 that mounts the host's files below an overlay. $3 holds the mount arguments
# of the overlay's upper layer, and $4 the arguments of the bash that becomes PID 1.
make_initramfs() {
    local version=$1 folder=$2 upper=$3 program=$4 module path
    mkdir -p "$folder"/start/{bin,proc,sys,dev,host,over,root,modules}
    cp "$(command -v busybox)" "$folder/start/bin/busybox"
    # List each module after its dependencies, and skip built-in ones.
    for module in "${modules[@]}"; do
        modprobe --dirname "$kernels/$version" --set-version "$version" --show-depends "$module"
    done | sed -n 's/^insmod \([^ ]*\).*/\1/p' | awk '!seen[$0]++' >"$folder/modules"
    while read -r path; do
        cp "$path" "$folder/start/modules/"
        basename "$path" >>"$folder/start/modules/order"
    done <"$folder/modules"
    cat >"$folder/start/init" <<END
#!/bin/busybox sh
b=/bin/busybox
\$b mount -t proc proc /proc
\$b mount -t sysfs sys /sys
\$b mount -t devtmpfs dev /dev
while read -r module; do \$b insmod /modules/\$module; done </modules/order
\$b mount $host_files /host
\$b mount $upper /over
\$b mkdir -p /over/upper /over/work
\$b mount -t overlay -o lowerdir=/host,upperdir=/over/upper,workdir=/over/work overlay /root
for each in proc sys dev; do \$b mount --move /\$each /root/\$each; done
exec \$b switch_root /root /bin/bash $program
END
    chmod +x "$folder/start/init"
    (cd "$folder/start" && find . | cpio --quiet -o -H newc | gzip -1 >"$folder/start.gz")
}
