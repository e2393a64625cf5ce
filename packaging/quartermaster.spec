# scripts/package lays the files out in files_dir.
%global __os_install_post %{nil}
%global _build_id_links none
%global _buildhost localhost
%global use_source_date_epoch_as_buildtime 1
%global clamp_mtime_to_source_date_epoch 1

Name: quartermaster
Version: %{version}
Release: 1
Summary: High-availability license master
License: Apache-2.0
Recommends: ca-certificates, tzdata
Requires(post): /usr/bin/systemd-sysusers

%description
Three or five nodes keep one replicated record of licenses, quotas, usage and
floating seats. Any node takes reads and writes, and a usage report counts
exactly once.

%install
cp -a %{files_dir}/. %{buildroot}

# A node's data belongs to no package, and so outlives it.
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
