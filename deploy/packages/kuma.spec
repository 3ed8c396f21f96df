# release.sh defines kuma_version and kuma_tree. rpmbuild finds the required libraries and their versions itself.
Name: kuma
Version: %{kuma_version}
Release: 1
Summary: Service mesh on Envoy, compatible with Kuma
License: Apache-2.0
Requires: ca-certificates, coreutils, findutils, grep, sed
Requires(post): /usr/sbin/useradd, coreutils, findutils, grep
Recommends: iptables

# The files are packaged as they are. A build ID link would conflict with another package of the same Envoy.
%global __os_install_post %{nil}
%global debug_package %{nil}
%global _build_id_links none

%description
The control plane kuma-cp, the proxy kuma-dp with its own copy of Envoy,
and the command line tool kumactl. No service starts until you enable it.

%install
cp -al "%{kuma_tree}" "%{buildroot}/usr"

%post
/usr/libexec/kuma/services.sh configure /usr && /usr/libexec/kuma/services.sh restart /usr

%preun
[ "$1" = 0 ] || exit 0
/usr/libexec/kuma/services.sh check-unused /usr && /usr/libexec/kuma/services.sh disable /usr

%postun
[ ! -d /run/systemd/system ] || systemctl daemon-reload

%files
/usr/bin/*
/usr/lib/systemd/system/*
/usr/libexec/kuma
/usr/share/bash-completion/completions/*
/usr/share/doc/kuma
/usr/share/fish/vendor_completions.d/*
/usr/share/kuma
/usr/share/man/man1/*
/usr/share/zsh/site-functions/*
