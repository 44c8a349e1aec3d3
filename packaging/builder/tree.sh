# shellcheck shell=bash disable=SC2154,SC2034  # script/build-packages and its other parts share the variables.
# The files that the .deb and the RPM have in common. They are assembled in $tree.

# The bundled libraries look below this path for certificates, time zones and terminal descriptions.
installed=/usr/lib/clussvc/current

fetch_python() {
    say "Fetching the bundled Python ..."
    quietly micromamba create --yes --no-rc --always-copy --prefix "$work/python" --relocate-prefix $installed \
        --file packaging/builder/python-x86_64.lock
}

build_tree() {
    say "Assembling the files of the packages ..."
    tree=$work/tree own=$work/tree/usr/lib/clussvc/shipped share=$work/tree/usr/share
    site=$own/lib/python$python_version/site-packages
    add_python
    add_libraries
    add_product
    add_documentation
    add_integration
    find "$tree" -name __pycache__ -prune -exec rm -r {} +
    find "$tree" -type d -exec chmod 00755 {} + -o -type f -exec chmod 644 {} +
    chmod 755 "$tree"/usr/bin/* "$own"/bin/*
    # Modules are not programs, and their first lines name interpreters that a node may not have.
    { grep -rlZ --include='*.py' '^#!' "$own" || true; } | xargs -0r sed -i '1s|^#!.*|#|'
    if grep -rlF "$work" "$tree" >&2; then
        fail "the files above contain the path of the build directory; remove it from them in ${BASH_SOURCE[0]}"
    fi
}

add_python() {
    local from=$work/python library=$own/lib/python$python_version pattern
    mkdir -p "$own"/{bin,lib/private,ssl,share}
    cp "$from/bin/python$python_version" "$own/bin"
    ln -s "python$python_version" "$own/bin/python"
    cp -r "$from/lib/python$python_version" "$library"
    rm -rf "$library"/{config-*,ensurepip,idlelib,pydoc_data,site-packages,test,tkinter,turtle*,venv,ctypes/macholib} \
        "$library"/lib-dynload/{_ctypes_test,_test,_tkinter,_xx,readline,xx}* "$library"/_sysconfigdata*{conda*,.orig}
    strip "$own/bin/python$python_version" "$library"/lib-dynload/*.so
    # This file keeps modules in users' home directories out of the search path.
    echo "include-system-site-packages = false" >"$own/pyvenv.cfg"
    # The installation adds ssl/cert.pem, whose target depends on the distribution.
    ln -s /etc/ssl/certs "$own/ssl/certs"
    ln -s ../../../../share/zoneinfo "$own/share/zoneinfo"
    for pattern in alacritty ansi dumb foot ghostty kitty konsole linux putty rxvt screen st- tmux vt[12] vte xterm; do
        (cd "$from" && find share/terminfo -name "$pattern*" -exec cp -L --parents -t "$own" {} +)
    done
}

# Copies the libraries that Python needs, under private names. The dynamic loader knows libraries by name, so it would
# otherwise give our OpenSSL to the system's libpq, libiscsi and PAM modules, which need their distribution's.
add_libraries() {
    local file needed private libraries queue=("$own/lib/python$python_version"/lib-dynload/*.so)
    patchelf --remove-rpath "$own/bin/python$python_version"
    while ((${#queue[@]})); do
        file=${queue[0]} queue=("${queue[@]:1}")
        libraries=$(patchelf --print-needed "$file")
        [[ $libraries == *libc.so.6* ]] || patchelf --add-needed libc.so.6 "$file"
        patchelf --set-rpath "\$ORIGIN/$(realpath --relative-to="${file%/*}" "$own/lib/private")" "$file"
        for needed in $libraries; do
            [[ $needed =~ ^(lib(c|m|dl|rt|util|pthread|gcc_s)\.so|ld-linux) ]] && continue
            private=libclussvc-${needed#lib}
            if [[ ! -e $own/lib/private/$private ]]; then
                strip -o "$own/lib/private/$private" "$work/python/lib/$needed"
                patchelf --set-soname "$private" "$own/lib/private/$private"
                queue+=("$own/lib/private/$private")
            fi
            patchelf --replace-needed "$needed" "$private" "$file"
        done
    done
}

add_product() {
    local program
    fetch_dependencies
    run_pip install "${wheel_options[@]}" --no-compile --target "$site" "$work"/wheel-x86_64/*.whl
    mkdir -p "$tree/usr/bin"
    for program in clussvc cluster nlb wlbs; do
        sed "1s|.*|#!$installed/bin/python|" "$site/bin/$program" >"$own/bin/$program"
        sed "s/@PROGRAM@/$program/g" packaging/builder/launcher >"$tree/usr/bin/$program"
    done
    mv "$site/share" "$share"
    rm -rf "${site:?}/bin" "$site"/*.dist-info/{RECORD,direct_url.json} "$share"/{zsh,doc/clussvc/man}
    find "$site" -name '*.so' -exec strip {} +
    find "$site" \( -name '*.[ch]' -o -name '*.pyx' -o -name '*.pxd' \) -delete
    # With a plain path, Python would print an error at every start until the directory exists.
    echo 'import sys; sys.path.append("/usr/local/lib/clussvc/python")' >"$site/local.pth"
    # PYTHONPATH can add modules, but must not replace the bundled ones.
    echo 'import sys; sys.path.sort(key=lambda each: not each.startswith("/usr/lib/clussvc/"))' >"$site/bundled-first.pth"
    # Cluster configurations store this path, so it must not change with the release.
    ln -s "../../lib/clussvc/current/lib/python$python_version/site-packages/resource_scripts" "$share/clussvc/scripts"
}

add_documentation() {
    local page name
    cp -r docs "$share/doc/clussvc"
    mkdir -p "$share"/man/man{1,8}
    for page in docs/man/*.md; do
        name=$(basename "$page" .md)
        sed '1d; s/^##/#/' "$page" |
            lowdown -s -tman --out-no-smarty --nroff-nolinks -M "title=${name%.*}" -M "section=${name#*.}" \
                -M "date=$(date -ud "@$SOURCE_DATE_EPOCH" +%F)" | gzip -9n >"$share/man/man${name#*.}/$name.gz"
    done
    ln -s nlb.1.gz "$share/man/man1/wlbs.1.gz"
    python packaging/builder/copyright.py "$work/python" "$site" "$share/doc/clussvc"
}

add_integration() {
    mkdir -p "$tree"/{usr/lib/systemd/system,etc/clussvc/extensions}
    local unit
    for unit in clussvc.service clussvc-witness.service; do
        sed '1,2d; s|/opt/clussvc/current/bin|/usr/bin|' "packaging/$unit" >"$tree/usr/lib/systemd/system/$unit"
    done
    install -Dt "$tree/usr/lib/firewalld/services" packaging/firewalld/clussvc.xml
    install -Dt "$tree/etc/needrestart/conf.d" packaging/needrestart/clussvc.conf
}
