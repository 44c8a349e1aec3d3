# script/build-packages prepares the files, and appends the scriptlets and the change log to this file.
%global debug_package %{nil}
%global __os_install_post %{nil}
%global _build_id_links none
%global _binary_payload w6.gzdio
%global _buildhost build.example.org
%global use_source_date_epoch_as_buildtime 1
%global clamp_mtime_to_source_date_epoch 1

Name: clussvc
Version: %{upstream}
Release: %{revision}
Summary: High-availability failover cluster manager
# The project has no licence. The copyright file lists those of the bundled components.
License: LicenseRef-No-Licence
Group: System/Daemons
Packager: @MAINTAINER@
# The bundled libraries are private. Dependencies are files and libraries, because package names differ by distribution.
AutoReqProv: no
Requires: libc.so.6(GLIBC_@GLIBC@)(64bit)
Requires: libgcc_s.so.1()(64bit)
Requires: (iproute or iproute2)
Requires: util-linux
Requires(pre): coreutils, grep
Requires(posttrans): coreutils, findutils, grep, /usr/sbin/groupadd
Recommends: ca-certificates, (tzdata or timezone)

%description
clussvc keeps each service online on exactly one healthy node. It restarts a
service that fails, and moves it when its node fails. Its model follows
Microsoft Cluster Service.

The package contains its own Python interpreter. Installing or upgrading it
never starts or stops the cluster service.

%install
cp -alT %{prepared} %{buildroot}

%files
%defattr(-,root,root,-)
/usr/bin/*
/usr/lib/clussvc
/usr/lib/systemd/system/clussvc.service
/usr/lib/systemd/system/clussvc-witness.service
/usr/share/bash-completion/completions/cluster
/usr/share/clussvc
/usr/share/fish/vendor_completions.d/cluster.fish
/usr/share/zsh/site-functions/_cluster
%doc /usr/share/doc/clussvc
%doc /usr/share/man/man*/*
%dir /etc/clussvc
%dir /etc/clussvc/extensions
