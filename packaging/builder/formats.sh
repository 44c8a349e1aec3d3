# shellcheck shell=bash disable=SC2154  # script/build-packages and its other parts share the variables.
# The package formats of script/build-packages: the .deb, the RPM and the offline bundle.

# The domain is reserved for examples: the project has no address.
maintainer="The authors of clussvc <clussvc@example.org>"

fill_in() { # Prints a file with its placeholders replaced.
    sed "s/@VERSION@/$package_version/g; s/@MAINTAINER@/$maintainer/; s/@GLIBC@/2.$glibc_minor/" "$1"
}

build_deb() {
    local deb=$work/deb script
    say "Building the .deb ..."
    cp -al "$tree" "$deb"
    install -Dm644 packaging/completion/_cluster "$deb/usr/share/zsh/vendor-completions/_cluster"
    install -Dm644 packaging/debian/lintian-overrides "$deb/usr/share/lintian/overrides/clussvc"
    install -Dm644 -t "$deb/usr/lib/systemd/system/clussvc.service.d" packaging/debian/selinux.conf
    gzip -9n <CHANGELOG.md >"$deb/usr/share/doc/clussvc/changelog.gz"
    printf 'clussvc (%s) unstable; urgency=medium\n\n  * Build of commit %s.\n\n -- %s  %s\n' "$package_version" "$commit" \
        "$maintainer" "$(date -Rud "@$SOURCE_DATE_EPOCH")" | gzip -9n >"$deb/usr/share/doc/clussvc/changelog.Debian.gz"
    mkdir "$deb/DEBIAN"
    for script in preinst postinst prerm postrm; do
        fill_in "packaging/debian/$script" >"$deb/DEBIAN/$script"
        chmod 755 "$deb/DEBIAN/$script"
    done
    fill_in packaging/debian/control | sed "s/@SIZE@/$(du -sk --apparent-size "$deb" | cut -f1)/" >"$deb/DEBIAN/control"
    find "$deb/etc" -type f -printf '/etc/%P\n' | sort >"$deb/DEBIAN/conffiles"
    (cd "$deb" && find usr -type f -print0 | sort -z | xargs -0 md5sum >DEBIAN/md5sums)
    quietly dpkg-deb --root-owner-group -Zgzip -z6 --build "$deb" "$made"
}

rpm_scriptlet() { # rpm_scriptlet SECTION SCRIPT LINE: prints a Debian maintainer script after a line that sets its arguments.
    printf '\n%%%s\n%s\n' "$1" "$3"
    fill_in "packaging/debian/$2" | sed '1d; s/%/%%/g'
}

# shellcheck disable=SC2016  # The scriptlets expand their own arguments.
build_rpm() {
    local files=$work/rpm
    say "Building the RPM ..."
    cp -a "$tree" "$files"
    # Unlike Debian, the RPM distributions make shared libraries executable.
    chmod 755 "$files"/usr/lib/clussvc/shipped/lib/private/*
    install -Dm644 packaging/completion/_cluster "$files/usr/share/zsh/site-functions/_cluster"
    {
        fill_in packaging/rpm/clussvc.spec
        find "$files/etc" -type f -printf '%%config(noreplace) /etc/%P\n'
        find "$files/usr/lib" -path '*/firewalld/*' -type f -printf '/usr/lib/%P\n'
        rpm_scriptlet pre preinst 'set -- install'
        rpm_scriptlet posttrans postinst 'set -- configure'
        rpm_scriptlet preun prerm '[ "$1" != 0 ] || set -- remove'
        rpm_scriptlet postun postrm '[ "$1" != 0 ] || set -- remove'
        printf '\n%%changelog\n* %s %s - %s\n- Build of commit %s.\n' \
            "$(LC_ALL=C date -ud "@$SOURCE_DATE_EPOCH" '+%a %b %d %Y')" "$maintainer" "$package_version" "$commit"
    } >"$work/clussvc.spec"
    quietly rpmbuild -bb --target x86_64 --define "_topdir $work/rpmbuild" --define "_dbpath $work/rpmdb" \
        --define "prepared $files" --define "upstream ${package_version%-*}" --define "revision ${package_version##*-}" \
        "$work/clussvc.spec"
    mv "$work"/rpmbuild/RPMS/*/*.rpm "$made"
}

build_bundle() {
    local name=clussvc-$version-offline-x86_64
    say "Building the offline bundle ..."
    mkdir "$work/$name"
    cp -r "$made"/*.{deb,rpm} "$work/wheels" docs/getting-started/installation.md "$work/$name"
    (cd "$work/$name" && sha256sum -- *.* wheels/* >"$work/sums" && mv "$work/sums" SHA256SUMS)
    tar -C "$work" --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" -cf "$made/$name.tar" "$name"
}
