# scripts/package stages the files in files_dir.
%global __os_install_post %{nil}
%global _build_id_links none
%global _buildhost localhost
%global use_source_date_epoch_as_buildtime 1
%global clamp_mtime_to_source_date_epoch 1

Name: quartermaster
Version: %{version}
Release: 1
Summary: High-availability license server
License: Apache-2.0
Recommends: ca-certificates, tzdata
Requires: glibc >= 2.28
Requires(post): /usr/bin/systemd-sysusers

%description
Quartermaster tracks software licenses, quotas, usage and floating seats on a
replicated cluster of three or five nodes. Every node serves reads and writes,
and each usage report is counted exactly once.

%install
cp -a %{files_dir}/. %{buildroot}

# The node's data is not owned by the package, so it is kept when the package is removed.
%post
systemd-sysusers quartermaster.conf
for dir in /var/lib/quartermaster /var/backups/quartermaster; do
  [ -d "$dir" ] || install -d -m 0700 -o quartermaster -g quartermaster "$dir"
done
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
  systemctl try-restart quartermaster.service quartermaster-agent.service || :
fi

%preun
if [ "$1" = 0 ] && [ -d /run/systemd/system ]; then
  systemctl disable --now quartermaster.service quartermaster-agent.service || :
fi

%files
%dir /etc/quartermaster
%config(noreplace) /etc/quartermaster/quartermaster.toml
/usr/bin/quartermaster
/usr/lib/systemd/system/*
/usr/lib/sysusers.d/*
/usr/share/bash-completion/completions/*
/usr/share/fish/vendor_completions.d/*
/usr/share/zsh/site-functions/*
/usr/share/man/man1/*
/usr/share/doc/quartermaster
%license /usr/share/licenses/quartermaster
