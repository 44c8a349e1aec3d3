# shellcheck shell=bash disable=SC2154,SC2034  # script/build-packages and its other parts share the variables.
# The Python artifacts of script/build-packages: the source archive, the wheels, and the wheels of the dependencies.

# RHEL 9 has the oldest C library of the supported distributions.
glibc_minor=34
checksums=packaging/builder/dependencies.lock

install_tools() { # Creates the environment with the build tools, once for each version of their lock file.
    local cache=${XDG_CACHE_HOME:-$HOME/.cache}/clussvc
    tools=$cache/build-tools-$(sha256sum <packaging/builder/tools.lock | cut -c-12)
    mkdir -p "$cache"
    (
        flock 9
        [[ -e $tools/complete ]] && "$tools/bin/python" -c 'import build' 2>/dev/null && exit
        say "Installing the build tools in $tools ..."
        "$(find_python)" -m venv --clear "$tools"
        run_pip install --requirement packaging/builder/tools.lock
        touch "$tools/complete"
    ) 9<"$cache"
    PATH=$tools/bin:$PATH
}

run_pip() { "$tools/bin/python" -m pip -qq --disable-pip-version-check "$@"; }

quietly() { # Runs a command, and shows its output only if it fails.
    "$@" >"$work/output" 2>&1 && return
    cat "$work/output" >&2
    fail "$1 failed; see its output above"
}

build_sdist() {
    say "Building the source archive ..."
    quietly python -m build --no-isolation --sdist --outdir "$made"
}

# build_wheel ARCHITECTURE COMPILER. One set of headers serves both architectures: the extension uses only the stable
# ABI, and both are little-endian with the same sizes of types.
build_wheel() {
    say "Building the wheel for $1 ..."
    rm -rf build
    # Without this, the libraries' names would contain the architecture of the machine that builds them.
    python -c 'import sysconfig; print("build_time_vars =", sysconfig.get_config_vars() | {"SOABI_PLATFORM": ""})' \
        >"$work/build_settings.py"
    quietly env CC="$2" LDSHARED="$2 -shared -s -Wl,-z,relro,-z,now" _PYTHON_HOST_PLATFORM="linux-$1" \
        _PYTHON_SYSCONFIGDATA_PATH="$work" _PYTHON_SYSCONFIGDATA_NAME=build_settings \
        CFLAGS="-I$work/python/include/python$python_version -DNDEBUG -D_FORTIFY_SOURCE=2 -fstack-protector-strong -fwrapv" \
        python -m build --no-isolation --wheel --outdir "$work/plain-$1"
    quietly auditwheel repair --wheel-dir "$work/wheel-$1" "$work/plain-$1"/*.whl
    [[ $(echo "$work/wheel-$1"/*.whl) =~ manylinux_2_([0-9]+) && ${BASH_REMATCH[1]} -le $glibc_minor ]] ||
        fail "the wheel for $1 needs a newer C library than 2.$glibc_minor; build it on Debian 12"
}

fetch_dependencies() { # Collects in $work/wheels the locked dependencies.
    local minor wheel platforms=(--platform manylinux2014_x86_64)
    for minor in $(seq 17 $glibc_minor); do platforms+=(--platform "manylinux_2_${minor}_x86_64"); done
    # PySyncObj publishes no wheel.
    sed -n '/^pysyncobj==/,/[^\\]$/p' $checksums >"$work/pysyncobj.txt"
    run_pip wheel --no-deps --no-build-isolation --requirement "$work/pysyncobj.txt" --wheel-dir "$work/wheels"
    run_pip download --python-version "$python_version" "${platforms[@]}" --only-binary :all: --constraint requirements.lock \
        --find-links "$work/wheels" --dest "$work/wheels" "$work"/wheel-x86_64/*.whl
    # pip's own check would also demand checksums of the two wheels that were built here.
    for wheel in "$work"/wheels/*; do
        [[ ${wheel##*/} =~ ^(clussvc|pysyncobj)- ]] || grep -q "$(sha256sum <"$wheel" | cut -c-64)" $checksums ||
            fail "the checksum of ${wheel##*/} is not in $checksums; if the dependencies have changed, run script/lock"
    done
    wheel_options=(--python-version "$python_version" "${platforms[@]}" --only-binary :all: --no-index --find-links "$work/wheels")
}
