# The deb and rpm packages. scripts/release runs nfpm in a directory that contains all files below.
name: etcdops
arch: ${ARCH}
version: ${VERSION}
section: net
maintainer: ${MAINTAINER}
license: Apache-2.0
description: |
  Local endpoint for an etcd cluster
  The proxy finds an etcd cluster, follows its members, and forwards each
  request to a healthy one. Later, it can be made a member of the cluster
  without a failed request.
depends: [systemd]
contents:
  - {src: "etcdops-linux-${ARCH}", dst: /usr/bin/etcdops, expand: true}
  - {src: etcdops.service, dst: /usr/lib/systemd/system/etcdops.service}
  - {src: sysusers.conf, dst: /usr/lib/sysusers.d/etcdops.conf}
  - {src: proxy.yaml, dst: /etc/etcdops/proxy.yaml, type: config|noreplace, packager: rpm}
  - {src: environment, dst: /etc/default/etcdops, type: config|noreplace, packager: rpm}
  # dpkg stops to ask about an edited conffile whenever ours changes. So the deb only has templates,
  # from which postinstall.sh creates the settings (Debian Policy, 10.7.3).
  - {src: proxy.yaml, dst: /usr/share/etcdops/proxy.yaml, packager: deb}
  - {src: environment, dst: /usr/share/etcdops/environment, packager: deb}
  # Without a conffile in it, dpkg would delete /etc/etcdops before a purge if that is empty or a symbolic link.
  - {src: empty, dst: /etc/etcdops/.keep, type: config, packager: deb}
  # Never change this file, or dpkg asks those who have edited it. The name avoids an administrator's own etcdops.conf.
  - {src: needrestart.conf, dst: /etc/needrestart/conf.d/etcdops-package.conf, type: config|noreplace}
  - {dst: /etc/needrestart, packager: rpm, type: dir}
  - {dst: /etc/needrestart/conf.d, packager: rpm, type: dir}
  - {src: completion.bash, dst: /usr/share/bash-completion/completions/etcdops}
  - {src: completion.zsh, dst: /usr/share/zsh/vendor-completions/_etcdops, packager: deb}
  - {src: completion.zsh, dst: /usr/share/zsh/site-functions/_etcdops, packager: rpm}
  - {src: completion.fish, dst: /usr/share/fish/vendor_completions.d/etcdops.fish}
  - {src: "man/*.gz", dst: /usr/share/man/man1/}
  - {src: third-party.gz, dst: /usr/share/doc/etcdops/third-party.gz}
  - {src: docs, dst: /usr/share/doc/etcdops/docs, type: tree}
  - {src: copyright, dst: /usr/share/doc/etcdops/copyright, packager: deb}
  - {src: changelog.gz, dst: /usr/share/doc/etcdops/changelog.gz, packager: deb}
  - {src: lintian-overrides, dst: /usr/share/lintian/overrides/etcdops, packager: deb}
  - {src: LICENSE, dst: /usr/share/licenses/etcdops/LICENSE, packager: rpm, type: license}
  - {dst: /usr/share/doc/etcdops, packager: rpm, type: dir}
  - {dst: /usr/share/licenses/etcdops, packager: rpm, type: dir}
scripts:
  preinstall: preinstall.sh
  postinstall: postinstall.sh
  preremove: preremove.sh
  postremove: postremove.sh
rpm: {group: System Environment/Daemons}
