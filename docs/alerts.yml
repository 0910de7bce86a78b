# Alerting rules for etcdops proxies and promoted members. reference/metrics.md describes the metrics.
# To test the rules, run: promtool test rules alerts_test.yml
groups:
  - name: etcdops-proxy
    rules:
      - alert: EtcdopsProxyGone
        expr: up{job="etcdops"} == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: No metrics from the etcd proxy at {{ $labels.instance }}
          description: >-
            The proxy doesn't respond to Prometheus. It is probably not running, so programs on its
            machine can't use etcd. Check: systemctl status etcdops; journalctl -u etcdops -n 200. If
            the proxy is running, compare its --listen-metrics-urls with the address that Prometheus
            scrapes.

      - alert: EtcdopsProxyNotReady
        expr: etcdops_proxy_ready == 0 unless on (job, instance) etcdops_proxy_wrong_cluster == 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: The etcd proxy at {{ $labels.instance }} is not ready
          description: >-
            /readyz and this command show the reason: etcdops proxy status. For "no member", also
            run: etcdops proxy members; and, with the proxy's flags: etcdops proxy discover. "stale
            list" means that the members' peer URLs are unreachable. "draining" means that the proxy
            is shutting down and still has open requests. Restarting the proxy fixes none of these
            problems.

      - alert: EtcdopsWrongCluster
        expr: etcdops_proxy_wrong_cluster == 1
        labels:
          severity: critical
        annotations:
          summary: Another etcd cluster answers the proxy at {{ $labels.instance }}
          description: >-
            Another cluster or a member without its data answers at the members' addresses, or the
            proxy has found a stray member, so it refuses requests. To see which, run: etcdops proxy
            status. If you have restored or recovered the cluster, re-created it from its first
            member, or reverted it to VM snapshots, run this command on the proxy's machine: etcdops
            proxy accept-cluster ID. If not, first find out what is listening at these addresses.
            See docs/restore.md.

      - alert: EtcdopsNoUsableEndpoint
        expr: >-
          (max by (job, instance) (etcdops_proxy_endpoint_up) == 0 or max by (job, instance) (etcdops_proxy_endpoints) == 0)
          unless on (job, instance) etcdops_proxy_wrong_cluster == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The etcd proxy at {{ $labels.instance }} can't reach any member
          description: >-
            None of the members' client URLs works, or the proxy has no member list. To see the
            reasons, run: etcdops proxy status. To ask a member directly, run: etcdops proxy members
            --endpoints http://MEMBER:2379. If the members are healthy, check the network and the
            certificates between this machine and the members.

      - alert: EtcdopsQuorumInDanger
        expr: >-
          sum by (job, instance) (etcdops_proxy_endpoint_up) > 0
          and sum by (job, instance) (etcdops_proxy_endpoint_up) <= 0.5 * count by (job, instance) (etcdops_proxy_endpoint_up)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The etcd proxy at {{ $labels.instance }} reaches only half of the members or fewer
          description: >-
            If the other members are down, and not only unreachable from this proxy, the cluster has
            lost its quorum: writes and linearizable reads fail. To see which members have no
            leader, run: etcdops proxy members. Start the missing members with their data, or fix the
            network. Only if they are lost, recover the cluster from the member with the newest data.
            For the steps, run: etcdops help no-quorum.

      # A proxy has the first metric, and a promoted member the second.
      - alert: EtcdopsNoQuorum
        expr: etcdops_proxy_has_quorum == 0 or etcd_server_has_leader{job="etcdops"} == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The etcd endpoint at {{ $labels.instance }} has no leader
          description: >-
            Writes and linearizable reads fail on this machine. Either the cluster has lost its
            quorum, or this machine is cut off from it. To see the members, run: etcdops proxy
            members. Start the missing members with their data, or fix the network. Only if they
            are lost, recover the cluster from the member with the newest data. For the steps, run:
            etcdops help no-quorum.

      # After its restart, a promoted member only has etcd's metrics, which show the calls that an alarm has refused.
      # An oversized request has the same code as NOSPACE, so that code only counts if the file was just full, or if no
      # put succeeds. The latter lasts after a defragmentation, and with a higher quota, until the alarm is disarmed.
      - alert: EtcdopsWritesFail
        expr: >-
          etcdops_proxy_writes_fail == 1
          or sum by (job, instance) (rate(grpc_server_handled_total{job="etcdops", grpc_code="DataLoss"}[2m])) > 0
          or (
            sum by (job, instance) (rate(grpc_server_handled_total{job="etcdops", grpc_code="ResourceExhausted"}[2m])) > 0
            and on (job, instance) (
              max_over_time(etcd_mvcc_db_total_size_in_bytes[2m]) / etcd_server_quota_backend_bytes > 0.8
              or rate(etcd_mvcc_put_total[2m]) == 0
            )
          )
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Writes fail at the etcd endpoint at {{ $labels.instance }}, although it has a quorum
          description: >-
            The database is full, the members have different data, or each write times out. To see
            the cause and the steps, run: etcdops proxy status.

      # After a restart of the service, EtcdopsProxyGone fires instead.
      - alert: EtcdopsMemberNotAnswering
        expr: etcdops_member_up == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: The promoted etcd member at {{ $labels.instance }} doesn't answer
          description: >-
            Its etcd is running, but doesn't answer requests for its metrics. Programs on its machine
            probably can't use etcd. On that machine, run: etcdops proxy members; journalctl -u
            etcdops -n 200.

      - alert: EtcdopsEndpointDown
        expr: etcdops_proxy_endpoint_up == 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The etcd proxy at {{ $labels.instance }} can't reach member {{ $labels.member }}
          description: >-
            The member's client URL {{ $labels.url }} has not worked for 10 minutes. The other
            members get its requests. To see the reason, run: etcdops proxy status. If several
            proxies have this alert, check the member. If only this proxy has it, check the network
            with: curl '{{ $labels.url | reReplaceAll "[?#].*" "" | reReplaceAll "'" "%27" }}/version'. If the member's machine is permanently gone,
            remove or replace the member.

      - alert: EtcdopsMemberListStale
        expr: etcdops_proxy_member_list_age_seconds > 300
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The member list of the etcd proxy at {{ $labels.instance }} is {{ $value | humanizeDuration }} old
          description: >-
            The members' peer URLs don't answer, so the proxy doesn't notice when members are added
            or removed. The members that it knows still get requests. To see the cause for each
            peer, run this command with the proxy's flags: etcdops proxy discover. Common causes are
            a firewall that blocks port 2380, and a wrong peer certificate. If
            --proxy-refresh-interval is longer than a minute, raise the limit of this rule.

      - alert: EtcdopsRequestLoop
        expr: increase(etcdops_proxy_refusals_total{reason="loop"}[10m]) > 0
        labels:
          severity: warning
        annotations:
          summary: Requests come back to the etcd proxy at {{ $labels.instance }}
          description: >-
            A member advertises an address that leads to this proxy, and no other member could take
            the requests. The log and this command show which member it is: etcdops proxy members.
            Correct the member's --advertise-client-urls and restart the member (etcdops help restart).

      - alert: EtcdopsMemberAdvertisesProxy
        expr: sum by (job, instance) (etcdops_proxy_unused_endpoints{reason=~"loop|own_address"}) > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: A member advertises the address of the etcd proxy at {{ $labels.instance }}
          description: >-
            The proxy doesn't use this client URL, so the member gets fewer requests or none. To see
            which member it is, run: etcdops proxy members. Correct the member's
            --advertise-client-urls and restart the member (etcdops help restart). During a promotion,
            this alert is normal. If the promotion was interrupted, docs/promote.md describes how to continue or
            undo it.

      - alert: EtcdopsRequestsFail
        expr: >-
          sum by (job, instance) (rate(etcdops_proxy_failed_requests_total[5m]))
          > 0.01 * sum by (job, instance) (rate(etcdops_proxy_requests_total[5m]))
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanize }} requests per second fail at the etcd proxy at {{ $labels.instance }}"
          description: >-
            More than 1 % of the requests got no complete response from a member. Writes among these
            requests may or may not have been applied. The log shows the member and the cause for
            each request: journalctl -u etcdops -p warning. To see the members' state, run: etcdops
            proxy status.

      # A proxy sends most requests to one member, so these rules add up all proxies of a cluster.
      # topk prevents an error if a proxy that has accepted another cluster briefly has both IDs.
      - record: cluster_member:etcdops_proxy_member_latency_seconds_bucket:rate5m
        expr: >-
          sum by (job, cluster_id, member, kind, le) (
            rate(etcdops_proxy_member_latency_seconds_bucket[5m])
            * on (job, instance) group_left (cluster_id) topk by (job, instance) (1, etcdops_proxy_cluster_info)
          )

      # For each member, the requests to all other members of its cluster.
      - record: cluster_other_members:etcdops_proxy_member_latency_seconds_bucket:rate5m
        expr: >-
          sum without (member) (cluster_member:etcdops_proxy_member_latency_seconds_bucket:rate5m)
          - ignoring (member) group_right () cluster_member:etcdops_proxy_member_latency_seconds_bucket:rate5m

      # 0.1 requests per second are 30 in 5 minutes.
      - alert: EtcdopsMemberSlow
        expr: >-
          histogram_quantile(0.5, cluster_member:etcdops_proxy_member_latency_seconds_bucket:rate5m) > 0.025
          > 4 * histogram_quantile(0.5, cluster_other_members:etcdops_proxy_member_latency_seconds_bucket:rate5m)
          and ignoring (le) cluster_member:etcdops_proxy_member_latency_seconds_bucket:rate5m{le="+Inf"} >= 0.1
          and ignoring (le) cluster_other_members:etcdops_proxy_member_latency_seconds_bucket:rate5m{le="+Inf"} >= 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Member {{ $labels.member }} of etcd cluster {{ $labels.cluster_id }} is slower than the others for {{ $labels.kind }}s
          description: >-
            Half of its {{ $labels.kind }}s take about {{ $value | humanizeDuration }} or more. The other
            members are over 4 times as fast. To check the members' disks and the network between
            them, run on a proxy's machine: etcdops proxy members --measure 10s. If that finds
            nothing, check the member's CPU load, the network between the proxies and the member,
            and whether its clients send larger requests than the others.

      - alert: EtcdopsConnectionsRefused
        expr: sum by (job, instance) (increase(etcdops_proxy_refusals_total{reason=~"connections|idle|streams|memory"}[10m])) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The etcd proxy at {{ $labels.instance }} refuses clients because of a limit
          description: >-
            To see the reason, run: etcdops proxy status. The log shows the client's address, in
            lines with msg=refused. For "connections", run: ss -tn sport = :2379. If one client has
            most of the connections, it probably doesn't close them. Otherwise, raise
            --max-connections and the service's LimitNOFILE. For "streams", raise
            --max-concurrent-streams, or let the client use more connections.

      # The last clause is for CAs, and for a promoted member's certificates until its first restart.
      - alert: EtcdopsCertificateEnds
        expr: >-
          etcdops_proxy_certificate_expiry_timestamp_seconds - time() < 14 * 86400
          or etcdops_proxy_certificate_expiry_timestamp_seconds{use="member_server"} - time() < 30 * 86400
          or min without (use) (
            (etcdops_proxy_certificate_file_expiry_timestamp_seconds - time())
            and etcdops_proxy_certificate_file_warning_timestamp_seconds < time()
            unless ignoring (file) etcdops_proxy_certificate_expiry_timestamp_seconds
          )
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: >-
            A certificate of {{ if $labels.member }}etcd member {{ $labels.member }}{{ else }}the etcd
            proxy at {{ $labels.instance }}{{ end }} {{ if lt $value 0.0 }}has expired{{ else }}expires
            in {{ $value | humanizeDuration }}{{ end }}
          description: >-
            {{ if $labels.member }}Member {{ $labels.member }} presents the certificate {{
            $labels.subject }} to its clients. On the machine of {{ $labels.member }}, replace the
            files in etcd's --cert-file and --key-file, and check --peer-cert-file too. etcd needs no
            restart. The proxy at {{ $labels.instance }} sees the new certificate within about an
            hour. To list the certificates, run: etcdops proxy status -o wide.{{ else if
            $labels.file }}The certificate {{ $labels.subject }} is in {{ $labels.file }}. To renew
            it, or to replace a CA, see: etcdops help certificates.{{ else
            }}The certificate {{ $labels.subject }} is used for connections with {{ if eq $labels.use
            "listener" }}clients{{ else }}{{ $labels.use }}{{ end }}. Replace the file in
            --cert-file, --client-cert-file or --peer-cert-file. The proxy loads the new file within
            seconds. With --auto-tls, delete fixtures/client in the proxy's data directory, and run:
            systemctl reload etcdops. If the alert continues, look for the reason in the log, in
            lines with "TLS files not reloaded".{{ end }}

      - alert: EtcdopsTLSNotReloaded
        expr: etcdops_proxy_tls_last_reload_successful == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The etcd proxy at {{ $labels.instance }} can't load new TLS files
          description: >-
            The files for "{{ $labels.use }}" can't be loaded. The proxy keeps using the old
            certificate until it expires, but a restart of the proxy would fail. To see the file and
            the reason, run: etcdops proxy status. Correct the file. The proxy then loads it within
            seconds.

      - alert: EtcdopsProxyRestarts
        expr: changes(process_start_time_seconds[1h]) > 2 and on (job, instance) etcdops_proxy_build_info
        labels:
          severity: warning
        annotations:
          summary: The etcd proxy at {{ $labels.instance }} was restarted {{ $value }} times within an hour
          description: >-
            Each restart closes the clients' watches. To see the reason, run: journalctl -u etcdops
            -g 'Main process exited|hint'. Exit code 2 means that a setting is wrong, and 7 that
            another proxy is using the data directory. If the log shows status=9/KILL, the proxy
            probably ran out of memory. To check, run: dmesg -T | grep -i killed.
