# Installs etcdops on Debian or Ubuntu, and promotes some of the proxies to members.
# ansible.md has an inventory, and explains the variables.

- name: Run the service
  hosts: etcdops
  become: true
  gather_facts: false
  serial: [1, 25%]
  any_errors_fatal: true
  vars:
    # Checks the new files in the directory $0, with the service's user, directory, umask and variables. It runs in
    # a mount namespace of its own, where these files have their final paths.
    etcdops_check: |
      shopt -s nullglob dotglob
      cp -a /etc/etcdops/. "$0/all" &&
        cp -a --remove-destination "$0/proxy.yaml" "$0"/tls/* "$0/all" &&
        mount --bind "$0/all" /etc/etcdops &&
        cd /etc/etcdops || exit
      while read line; do # without -r, it joins continued lines, as systemd does
        case $line in ETCD_*=*) export "$line" ;; esac
      done < <(systemctl show etcdops --value --property Environment | xargs -n 1; cat /etc/default/etcdops 2>/dev/null; echo)
      runuser -u etcdops -- sh -c 'umask 077; etcdops proxy discover --check --config-file /etc/etcdops/proxy.yaml' && exit
      echo >&2 "The check failed, so the config and the TLS files on this machine are unchanged, and the playbook doesn't restart the service." \
        "If the cluster requires certificates and a client URL here checks none, the next restart or boot needs one of these:" \
        "client certificates, a unix socket, or open-to in the config (ETCD_OPEN_TO in /etc/default/etcdops)." \
        "See /usr/share/doc/etcdops/docs/upgrading.md."
      exit 1
    etcdops_restart_due: >-
      {{ "outdated" in etcdops_state.stdout or
         ("running" in etcdops_state.stdout and etcdops_file is changed) }}
  tasks:
    - name: Copy the package
      ansible.builtin.copy:
        src: "{{ etcdops_package }}"
        dest: /var/cache/etcdops.deb
        mode: "0644"
      register: etcdops_deb

    - name: Install the package
      ansible.builtin.apt:
        deb: /var/cache/etcdops.deb
      when: not (ansible_check_mode and etcdops_deb is changed)

    - name: Find the certificates and keys that must change
      ansible.builtin.copy:
        src: "{{ item }}"
        dest: /etc/etcdops/
        owner: root
        group: etcdops
        mode: "0640"
      loop: "{{ etcdops_tls_files | default([]) }}"
      register: etcdops_tls
      check_mode: true
      diff: false

    # A running proxy or member loads changed TLS files at once, so they must pass the check before they get there.
    - name: Check the new files
      when: not ansible_check_mode
      diff: false
      block:
        - name: Make a directory for the new files
          ansible.builtin.tempfile:
            state: directory
            path: /etc
            prefix: etcdops-new.
          register: etcdops_new
          changed_when: false

        - name: Put the config there
          ansible.builtin.template:
            src: "{{ etcdops_config }}"
            dest: "{{ etcdops_new.path }}/proxy.yaml"
            owner: root
            group: etcdops
            mode: "0640"
          changed_when: false

        - name: Put the certificates and keys there
          ansible.builtin.copy:
            src: "{{ item }}"
            dest: "{{ etcdops_new.path }}/tls/"
            owner: root
            group: etcdops
            mode: "0640"
          loop: "{{ etcdops_tls.results | select('changed') | map(attribute='item') | list }}"
          changed_when: false

        - name: Check the config, the certificates and the program together
          ansible.builtin.command:
            argv: [unshare, --mount, bash, -c, "{{ etcdops_check }}", "{{ etcdops_new.path }}"]
          changed_when: false

        # One command moves them all, because etcd can't use a new certificate with the old key.
        - name: Install the certificates and keys
          ansible.builtin.command: find {{ etcdops_new.path }}/tls -mindepth 1 -maxdepth 1 -exec mv -t /etc/etcdops {} +
          when: etcdops_tls is changed
      always:
        - name: Delete the directory for the new files
          ansible.builtin.file:
            path: "{{ etcdops_new.path }}"
            state: absent
          changed_when: false
          when: etcdops_new.path is defined

    - name: Write the config
      ansible.builtin.template:
        src: "{{ etcdops_config }}"
        dest: /etc/etcdops/proxy.yaml
        owner: root
        group: etcdops
        mode: "0640"
      register: etcdops_file

    # Unlike a handler, "outdated" survives a failed run. "member" includes an unfinished promotion.
    - name: Inspect the service
      ansible.builtin.shell: |
        set -e
        show() { systemctl show etcdops --timestamp us+utc --value --property "$1"; }
        [ "$(show LoadState)" = not-found ] || echo installed
        [ ! -e /var/lib/etcdops/etcdops/promotion.journal ] || echo member
        pid=$(show MainPID)
        [ "$pid" != 0 ] || exit 0
        echo running
        if grep -qsx "PPid:.$pid" /proc/[0-9]*/status; then echo member; fi # its child is etcd
        find /usr/bin/etcdops /etc/etcdops/proxy.yaml -newerct "$(show ExecMainStartTimestamp)" -printf 'outdated\n'
      register: etcdops_state
      check_mode: false
      changed_when: false

    - name: Start the service, or restart a proxy
      ansible.builtin.systemd:
        name: etcdops
        enabled: true
        state: "{{ 'restarted' if etcdops_restart_due and 'member' not in etcdops_state.stdout else 'started' }}"
      timeout: 600 # systemd itself has no limit for this service
      register: etcdops_service
      when: "'installed' in etcdops_state.stdout"

    - name: Leave a member's restart to the operator
      ansible.builtin.debug:
        msg: "A restart is due on {{ inventory_hostname }}: see etcdops help restart"
      when: etcdops_restart_due and 'member' in etcdops_state.stdout

    - name: Wait until the proxy serves
      ansible.builtin.command: etcdops proxy status --data-dir /var/lib/etcdops --check --wait 2m
      changed_when: false
      when: not ansible_check_mode and 'member' not in etcdops_state.stdout

- name: Promote one machine at a time
  hosts: etcdops
  become: true
  gather_facts: false
  serial: 1
  any_errors_fatal: true
  vars:
    # A dry run asks the running proxy, so that must already have its package and settings.
    etcdops_too_early: "{{ ansible_check_mode and (etcdops_deb is changed or etcdops_service is changed) }}"
  tasks:
    # This does nothing on a member, and continues an interrupted promotion.
    - name: Promote the proxy
      ansible.builtin.command:
        cmd: >-
          etcdops proxy promote --data-dir /var/lib/etcdops --output json --wait 5m
          {{ '--dry-run' if ansible_check_mode else '--yes' }}
          {% if etcdops_user is defined %} --user {{ etcdops_user | quote }} --password-file /dev/stdin {% endif %}
          {{ etcdops_promote }}
        stdin: "{{ etcdops_password | default(omit) }}"
      no_log: true
      register: etcdops_promotion
      check_mode: false
      changed_when: false
      ignore_errors: true
      when: etcdops_promote is defined and not etcdops_too_early

    - name: Stop after a failure, and show its cause
      ansible.builtin.fail:
        msg:
          - "{{ etcdops_promotion.stderr | default(etcdops_promotion.msg, true) }}"
          - "{{ (etcdops_promotion.stdout | default('{}', true) | from_json).refusals | default([]) }}"
      when: etcdops_promotion is failed

    - name: Report the promotion
      ansible.builtin.debug:
        msg: "{{ [inventory_hostname ~ ': ' ~ result.state] + result.notes | default([]) }}"
      vars:
        result: "{{ {'state': 'not checked', 'changed': false} if etcdops_too_early else etcdops_promotion.stdout | from_json }}"
      changed_when: result.changed or result.state in ['planned', 'under way']
      failed_when: result.state != 'member' and not ansible_check_mode
      when: etcdops_promote is defined
