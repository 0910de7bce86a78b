# Unit tests of alerts.yml: promtool test rules alerts_test.yml
# Time starts at 0, so expiry times are seconds since the start. ALERTS contains the alerts that
# fire, and nothing else.
rule_files:
  - alerts.yml
evaluation_interval: 1m
tests:
  # No alert: a member is down for 5 minutes, one request in a thousand fails, a read-only proxy
  # refuses writes, and the proxy itself is restarted twice.
  - interval: 1m
    input_series:
      - series: up{job="etcdops", instance="a:2381"}
        values: 1x180
      - series: etcdops_proxy_build_info{job="etcdops", instance="a:2381", version="v1", go_version="go1"}
        values: 1x180
      - series: etcdops_proxy_ready{job="etcdops", instance="a:2381"}
        values: 1x60 0 1x119
      - series: etcdops_proxy_wrong_cluster{job="etcdops", instance="a:2381"}
        values: 0x180
      - series: etcdops_proxy_endpoints{job="etcdops", instance="a:2381"}
        values: 2x180
      - series: etcdops_proxy_endpoint_up{job="etcdops", instance="a:2381", member="m1", url="http://m1:2379"}
        values: 1x60 0x5 1x114
      - series: etcdops_proxy_endpoint_up{job="etcdops", instance="a:2381", member="m2", url="http://m2:2379"}
        values: 1x180
      - series: etcdops_proxy_endpoint_up{job="etcdops", instance="a:2381", member="m3", url="http://m3:2379"}
        values: 1x180
      - series: etcdops_proxy_member_list_age_seconds{job="etcdops", instance="a:2381"}
        values: 3 13 23 3 13 23 3 13 23 3 13 23 3x168
      - series: etcdops_proxy_requests_total{job="etcdops", instance="a:2381", api="grpc", method="etcdserverpb.KV/Put", result="OK", member="m1"}
        values: 0+3000x180
      - series: etcdops_proxy_failed_requests_total{job="etcdops", instance="a:2381"}
        values: 0+3x180
      - series: etcdops_proxy_refusals_total{job="etcdops", instance="a:2381", reason="readonly"}
        values: 0+10x180
      - series: etcdops_proxy_refusals_total{job="etcdops", instance="a:2381", reason="loop"}
        values: 0x180
      - series: etcdops_proxy_refusals_total{job="etcdops", instance="a:2381", reason="connections"}
        values: 0x180
      - series: etcdops_proxy_unused_endpoints{job="etcdops", instance="a:2381", reason="learner"}
        values: 1x180
      - series: etcdops_proxy_unused_endpoints{job="etcdops", instance="a:2381", reason="own_address"}
        values: 0x59 1x20 0x100
      - series: etcdops_proxy_refusals_total{job="etcdops", instance="a:2381", reason="silent"}
        values: 0+1x180
      - series: etcdops_proxy_certificate_expiry_timestamp_seconds{job="etcdops", instance="a:2381", use="listener", subject="CN=a"}
        values: 2592000x180
      - series: etcdops_proxy_tls_last_reload_successful{job="etcdops", instance="a:2381", use="listener"}
        values: 1x180
      - series: process_start_time_seconds{job="etcdops", instance="a:2381"}
        values: 0x60 3660x20 4860x98
      # Another program. Its restarts cause no alert.
      - series: process_start_time_seconds{job="other", instance="b:80"}
        values: 0+60x180
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 59m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 1h2m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 1h6m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 1h25m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 2h
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 3h
        exp_samples: []

  # It does not answer for two minutes.
  - interval: 1m
    input_series:
      - series: up{job="etcdops", instance="a:2381"}
        values: 1x9 0x20 1x5
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 11m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 12m
        exp_samples:
          - labels: ALERTS{alertname="EtcdopsProxyGone", alertstate="firing", severity="critical", job="etcdops", instance="a:2381"}
            value: 1
      - expr: ALERTS{alertstate="firing"}
        eval_time: 31m
        exp_samples: []

  # It is not ready for two minutes.
  - interval: 1m
    input_series:
      - series: etcdops_proxy_ready{job="etcdops", instance="a:2381"}
        values: 1x9 0x20 1x5
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 11m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 12m
        exp_samples:
          - labels: ALERTS{alertname="EtcdopsProxyNotReady", alertstate="firing", severity="critical", job="etcdops", instance="a:2381"}
            value: 1
      - expr: ALERTS{alertstate="firing"}
        eval_time: 31m
        exp_samples: []

  # Another cluster answers. The alert fires immediately.
  - interval: 1m
    input_series:
      - series: etcdops_proxy_wrong_cluster{job="etcdops", instance="a:2381"}
        values: 0x9 1x20 0x5
      - series: etcdops_proxy_ready{job="etcdops", instance="a:2381"}
        values: 1x9 0x20 1x5
      - series: etcdops_proxy_endpoint_up{job="etcdops", instance="a:2381", member="m1", url="http://m1:2379"}
        values: 1x9 0x8 1x20
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 9m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples:
          - labels: ALERTS{alertname="EtcdopsWrongCluster", alertstate="firing", severity="critical", job="etcdops", instance="a:2381"}
            value: 1
      - expr: ALERTS{alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: ALERTS{alertname="EtcdopsWrongCluster", alertstate="firing", severity="critical", job="etcdops", instance="a:2381"}
            value: 1
      - expr: ALERTS{alertstate="firing"}
        eval_time: 31m
        exp_samples: []

  # All client URLs are down.
  - interval: 1m
    input_series:
      - series: etcdops_proxy_endpoints{job="etcdops", instance="a:2381"}
        values: 2x40
      - series: etcdops_proxy_endpoint_up{job="etcdops", instance="a:2381", member="m1", url="http://m1:2379"}
        values: 1x8 0x9 1x20
      - series: etcdops_proxy_endpoint_up{job="etcdops", instance="a:2381", member="m2", url="http://m2:2379"}
        values: 1x9 0x8 1x22
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 11m
        exp_samples:
          - labels: ALERTS{alertname="EtcdopsNoUsableEndpoint", alertstate="firing", severity="critical", job="etcdops", instance="a:2381"}
            value: 1
      - expr: ALERTS{alertstate="firing"}
        eval_time: 19m
        exp_samples: []

  # There is no list.
  - interval: 1m
    input_series:
      - series: etcdops_proxy_endpoints{job="etcdops", instance="a:2381"}
        values: 0x10 3x10
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 0m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 1m
        exp_samples:
          - labels: ALERTS{alertname="EtcdopsNoUsableEndpoint", alertstate="firing", severity="critical", job="etcdops", instance="a:2381"}
            value: 1
      - expr: ALERTS{alertstate="firing"}
        eval_time: 11m
        exp_samples: []

  # Two of three members are down.
  - interval: 1m
    input_series:
      - series: etcdops_proxy_endpoint_up{job="etcdops", instance="a:2381", member="m1", url="http://m1:2379"}
        values: 1x8 0x9 1x20
      - series: etcdops_proxy_endpoint_up{job="etcdops", instance="a:2381", member="m2", url="http://m2:2379"}
        values: 1x9 0x7 1x20
      - series: etcdops_proxy_endpoint_up{job="etcdops", instance="a:2381", member="m3", url="http://m3:2379"}
        values: 1x40
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 11m
        exp_samples:
          - labels: ALERTS{alertname="EtcdopsQuorumInDanger", alertstate="firing", severity="critical", job="etcdops", instance="a:2381"}
            value: 1
      - expr: ALERTS{alertstate="firing"}
        eval_time: 18m
        exp_samples: []

  # One of three members is down, for 10 minutes.
  - interval: 1m
    input_series:
      - series: etcdops_proxy_endpoints{job="etcdops", instance="a:2381"}
        values: 2x40
      - series: etcdops_proxy_endpoint_up{job="etcdops", instance="a:2381", member="m1", url="http://m1:2379"}
        values: 1x9 0x20 1x5
      - series: etcdops_proxy_endpoint_up{job="etcdops", instance="a:2381", member="m2", url="http://m2:2379"}
        values: 1x40
      - series: etcdops_proxy_endpoint_up{job="etcdops", instance="a:2381", member="m3", url="http://m3:2379"}
        values: 1x40
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 19m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 20m
        exp_samples:
          - labels: ALERTS{alertname="EtcdopsEndpointDown", alertstate="firing", severity="warning", job="etcdops", instance="a:2381", member="m1", url="http://m1:2379"}
            value: 1
      - expr: ALERTS{alertstate="firing"}
        eval_time: 31m
        exp_samples: []

  # The list has been older than five minutes for more than a minute.
  - interval: 1m
    input_series:
      - series: etcdops_proxy_member_list_age_seconds{job="etcdops", instance="a:2381"}
        values: 0+60x20 3x5
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 6m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 7m
        exp_samples:
          - labels: ALERTS{alertname="EtcdopsMemberListStale", alertstate="firing", severity="warning", job="etcdops", instance="a:2381"}
            value: 1
      - expr: ALERTS{alertstate="firing"}
        eval_time: 21m
        exp_samples: []

  # A single request came back. The alert fires for ten minutes.
  - interval: 1m
    input_series:
      - series: etcdops_proxy_refusals_total{job="etcdops", instance="a:2381", reason="loop"}
        values: 0x9 1x30
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 9m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples:
          - labels: ALERTS{alertname="EtcdopsRequestLoop", alertstate="firing", severity="warning", job="etcdops", instance="a:2381", reason="loop"}
            value: 1
      - expr: ALERTS{alertstate="firing"}
        eval_time: 20m
        exp_samples: []

  # A client URL that points to the proxy hasn't been used for half an hour.
  - interval: 1m
    input_series:
      - series: etcdops_proxy_unused_endpoints{job="etcdops", instance="a:2381", reason="loop"}
        values: 0x9 1x40 0x5
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 39m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 40m
        exp_samples:
          - labels: ALERTS{alertname="EtcdopsMemberAdvertisesProxy", alertstate="firing", severity="warning", job="etcdops", instance="a:2381"}
            value: 1
      - expr: ALERTS{alertstate="firing"}
        eval_time: 51m
        exp_samples: []

  # Two of a hundred requests fail.
  - interval: 1m
    input_series:
      - series: etcdops_proxy_requests_total{job="etcdops", instance="a:2381", api="grpc", method="etcdserverpb.KV/Put", result="OK", member="m1"}
        values: 0+980x60
      - series: etcdops_proxy_requests_total{job="etcdops", instance="a:2381", api="grpc", method="etcdserverpb.KV/Put", result="Unavailable", member="none"}
        values: 0x9 20+20x50
      - series: etcdops_proxy_failed_requests_total{job="etcdops", instance="a:2381"}
        values: 0x9 20+20x50
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 9m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 25m
        exp_samples:
          - labels: ALERTS{alertname="EtcdopsRequestsFail", alertstate="firing", severity="warning", job="etcdops", instance="a:2381"}
            value: 1

  # Connections are refused repeatedly because of the limit.
  - interval: 1m
    input_series:
      - series: etcdops_proxy_refusals_total{job="etcdops", instance="a:2381", reason="connections"}
        values: 0x9 5+5x20 105x20
      - series: etcdops_proxy_refusals_total{job="etcdops", instance="a:2381", reason="silent"}
        values: 0+5x50
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 14m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 16m
        exp_samples:
          - labels: ALERTS{alertname="EtcdopsConnectionsRefused", alertstate="firing", severity="warning", job="etcdops", instance="a:2381"}
            value: 1
      - expr: ALERTS{alertstate="firing"}
        eval_time: 45m
        exp_samples: []

  # Fourteen days are left.
  - interval: 1m
    input_series:
      - series: etcdops_proxy_certificate_expiry_timestamp_seconds{job="etcdops", instance="a:2381", use="peers", subject="CN=a"}
        values: 1213200x120
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 1h9m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 1h11m
        exp_samples:
          - labels: ALERTS{alertname="EtcdopsCertificateEnds", alertstate="firing", severity="warning", job="etcdops", instance="a:2381", use="peers", subject="CN=a"}
            value: 1

  # The warning for a CA with two uses begins after an hour. The proxy's own certificate doesn't get a second alert.
  - interval: 1m
    input_series:
      - series: etcdops_proxy_certificate_file_expiry_timestamp_seconds{job="etcdops", instance="a:2381", use="members", file="/ca.crt", subject="CN=ca"}
        values: 2595600x120
      - series: etcdops_proxy_certificate_file_warning_timestamp_seconds{job="etcdops", instance="a:2381", use="members", file="/ca.crt", subject="CN=ca"}
        values: 3600x120
      - series: etcdops_proxy_certificate_file_expiry_timestamp_seconds{job="etcdops", instance="a:2381", use="peers", file="/ca.crt", subject="CN=ca"}
        values: 2595600x120
      - series: etcdops_proxy_certificate_file_warning_timestamp_seconds{job="etcdops", instance="a:2381", use="peers", file="/ca.crt", subject="CN=ca"}
        values: 3600x120
      - series: etcdops_proxy_certificate_file_expiry_timestamp_seconds{job="etcdops", instance="a:2381", use="peers", file="/a.crt", subject="CN=a"}
        values: 1213200x120
      - series: etcdops_proxy_certificate_file_warning_timestamp_seconds{job="etcdops", instance="a:2381", use="peers", file="/a.crt", subject="CN=a"}
        values: 3600x120
      - series: etcdops_proxy_certificate_expiry_timestamp_seconds{job="etcdops", instance="a:2381", use="peers", subject="CN=a"}
        values: 1213200x120
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 1h9m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 1h11m
        exp_samples:
          - labels: ALERTS{alertname="EtcdopsCertificateEnds", alertstate="firing", severity="warning", job="etcdops", instance="a:2381", file="/ca.crt", subject="CN=ca"}
            value: 1
          - labels: ALERTS{alertname="EtcdopsCertificateEnds", alertstate="firing", severity="warning", job="etcdops", instance="a:2381", use="peers", subject="CN=a"}
            value: 1

  # Thirty days are left for a member's certificate, and for one of the proxy. Another member's has expired.
  - interval: 1m
    input_series:
      - series: etcdops_proxy_certificate_expiry_timestamp_seconds{job="etcdops", instance="a:2381", use="member_server", member="m1", subject="CN=a"}
        values: 2595600x120
      - series: etcdops_proxy_certificate_expiry_timestamp_seconds{job="etcdops", instance="a:2381", use="members", subject="CN=a"}
        values: 2595600x120
      - series: etcdops_proxy_certificate_expiry_timestamp_seconds{job="etcdops", instance="a:2381", use="member_server", member="m2", subject="CN=a"}
        values: 0x20 9000000x99
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 1h9m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 1h11m
        exp_samples:
          - labels: ALERTS{alertname="EtcdopsCertificateEnds", alertstate="firing", severity="warning", job="etcdops", instance="a:2381", use="member_server", member="m1", subject="CN=a"}
            value: 1
    alert_rule_test:
      - alertname: EtcdopsCertificateEnds
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: etcdops, instance: "a:2381", use: member_server, member: m2, subject: CN=a}
            exp_annotations:
              summary: A certificate of etcd member m2 has expired
              description: >-
                Member m2 presents the certificate CN=a to its clients. On the machine of m2, replace
                the files in etcd's --cert-file and --key-file, and check --peer-cert-file too. etcd
                needs no restart. The proxy at a:2381 sees the new certificate within about an hour.
                To list the certificates, run: etcdops proxy status -o wide.

  # A certificate can't be loaded for twenty minutes; another one for three.
  - interval: 1m
    input_series:
      - series: etcdops_proxy_tls_last_reload_successful{job="etcdops", instance="a:2381", use="members"}
        values: 1x9 0x20 1x10
      - series: etcdops_proxy_tls_last_reload_successful{job="etcdops", instance="a:2381", use="listener"}
        values: 1x9 0x3 1x27
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 14m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: ALERTS{alertname="EtcdopsTLSNotReloaded", alertstate="firing", severity="warning", job="etcdops", instance="a:2381", use="members"}
            value: 1
      - expr: ALERTS{alertstate="firing"}
        eval_time: 32m
        exp_samples: []

  # Three restarts within an hour.
  - interval: 1m
    input_series:
      - series: process_start_time_seconds{job="etcdops", instance="a:2381"}
        values: 0x9 600x9 1200x9 1800x90
      - series: etcdops_proxy_build_info{job="etcdops", instance="a:2381", version="v1", go_version="go1"}
        values: 1x120
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 29m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 30m
        exp_samples:
          - labels: ALERTS{alertname="EtcdopsProxyRestarts", alertstate="firing", severity="warning", job="etcdops", instance="a:2381"}
            value: 1
      - expr: ALERTS{alertstate="firing"}
        eval_time: 1h31m
        exp_samples: []

  # One member is slow for writes for 20 minutes, and gets most of them. Each proxy uses one member. Reads
  # are fast. These tests have only the buckets that they need.
  - interval: 1m
    input_series:
      - series: etcdops_proxy_cluster_info{job="etcdops", instance="a:2381", cluster_id="c1"}
        values: 1x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="a:2381", member="m1", kind="write", le="0.004"}
        values: 0+60x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="a:2381", member="m1", kind="write", le="0.128"}
        values: 0+60x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="a:2381", member="m1", kind="write", le="+Inf"}
        values: 0+60x40
      - series: etcdops_proxy_cluster_info{job="etcdops", instance="b:2381", cluster_id="c1"}
        values: 1x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="b:2381", member="m2", kind="write", le="0.004"}
        values: 0+60x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="b:2381", member="m2", kind="write", le="0.128"}
        values: 0+60x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="b:2381", member="m2", kind="write", le="+Inf"}
        values: 0+60x40
      - series: etcdops_proxy_cluster_info{job="etcdops", instance="c:2381", cluster_id="c1"}
        values: 1x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="c:2381", member="m3", kind="write", le="0.004"}
        values: 0x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="c:2381", member="m3", kind="write", le="0.128"}
        values: 0+600x20 12000x19
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="c:2381", member="m3", kind="write", le="+Inf"}
        values: 0+600x20 12000x19
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="c:2381", member="m3", kind="read", le="0.004"}
        values: 0+6000x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="c:2381", member="m3", kind="read", le="0.128"}
        values: 0+6000x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="c:2381", member="m3", kind="read", le="+Inf"}
        values: 0+6000x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="a:2381", member="m1", kind="read", le="0.004"}
        values: 0+6000x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="a:2381", member="m1", kind="read", le="0.128"}
        values: 0+6000x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="a:2381", member="m1", kind="read", le="+Inf"}
        values: 0+6000x40
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: ALERTS{alertname="EtcdopsMemberSlow", alertstate="firing", severity="warning", job="etcdops", cluster_id="c1", member="m3", kind="write"}
            value: 1
      - expr: ALERTS{alertstate="firing"}
        eval_time: 30m
        exp_samples: []
    alert_rule_test:
      - alertname: EtcdopsMemberSlow
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: etcdops, cluster_id: c1, member: m3, kind: write }
            exp_annotations:
              summary: Member m3 of etcd cluster c1 is slower than the others for writes
              description: >-
                Half of its writes take about 66ms or more. The other members are over 4 times as
                fast. To check the members' disks and the network between them, run on a proxy's
                machine: etcdops proxy members --measure 10s. If that finds nothing, check the
                member's CPU load, the network between the proxies and the member, and whether its
                clients send larger requests than the others.

  # No alert: all members are slow.
  - interval: 1m
    input_series:
      - series: etcdops_proxy_cluster_info{job="etcdops", instance="a:2381", cluster_id="c1"}
        values: 1x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="a:2381", member="m1", kind="write", le="0.004"}
        values: 0x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="a:2381", member="m1", kind="write", le="0.128"}
        values: 0+600x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="a:2381", member="m1", kind="write", le="+Inf"}
        values: 0+600x40
      - series: etcdops_proxy_cluster_info{job="etcdops", instance="b:2381", cluster_id="c1"}
        values: 1x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="b:2381", member="m2", kind="write", le="0.004"}
        values: 0x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="b:2381", member="m2", kind="write", le="0.128"}
        values: 0+600x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="b:2381", member="m2", kind="write", le="+Inf"}
        values: 0+600x40
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 20m
        exp_samples: []

  # No alert: the only member is slow, and its writes are much slower than its reads.
  - interval: 1m
    input_series:
      - series: etcdops_proxy_cluster_info{job="etcdops", instance="a:2381", cluster_id="c1"}
        values: 1x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="a:2381", member="m1", kind="write", le="0.004"}
        values: 0x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="a:2381", member="m1", kind="write", le="0.128"}
        values: 0+600x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="a:2381", member="m1", kind="write", le="+Inf"}
        values: 0+600x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="a:2381", member="m1", kind="read", le="0.004"}
        values: 0+600x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="a:2381", member="m1", kind="read", le="0.128"}
        values: 0+600x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="a:2381", member="m1", kind="read", le="+Inf"}
        values: 0+600x40
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 20m
        exp_samples: []

  # No alert: the slow member has very few reads, and the fast one very few writes.
  - interval: 1m
    input_series:
      - series: etcdops_proxy_cluster_info{job="etcdops", instance="a:2381", cluster_id="c1"}
        values: 1x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="a:2381", member="m1", kind="read", le="0.004"}
        values: 0+600x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="a:2381", member="m1", kind="read", le="0.128"}
        values: 0+600x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="a:2381", member="m1", kind="read", le="+Inf"}
        values: 0+600x40
      - series: etcdops_proxy_cluster_info{job="etcdops", instance="b:2381", cluster_id="c1"}
        values: 1x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="b:2381", member="m2", kind="read", le="0.004"}
        values: 0x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="b:2381", member="m2", kind="read", le="0.128"}
        values: 0+2x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="b:2381", member="m2", kind="read", le="+Inf"}
        values: 0+2x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="a:2381", member="m1", kind="write", le="0.004"}
        values: 0+2x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="a:2381", member="m1", kind="write", le="0.128"}
        values: 0+2x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="a:2381", member="m1", kind="write", le="+Inf"}
        values: 0+2x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="b:2381", member="m2", kind="write", le="0.004"}
        values: 0x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="b:2381", member="m2", kind="write", le="0.128"}
        values: 0+600x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="b:2381", member="m2", kind="write", le="+Inf"}
        values: 0+600x40
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 20m
        exp_samples: []

  # No alert: one member takes 6 times as long, but the difference is about a millisecond.
  - interval: 1m
    input_series:
      - series: etcdops_proxy_cluster_info{job="etcdops", instance="a:2381", cluster_id="c1"}
        values: 1x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="a:2381", member="m1", kind="read", le="0.0005"}
        values: 0+600x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="a:2381", member="m1", kind="read", le="0.001"}
        values: 0+600x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="a:2381", member="m1", kind="read", le="0.002"}
        values: 0+600x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="a:2381", member="m1", kind="read", le="+Inf"}
        values: 0+600x40
      - series: etcdops_proxy_cluster_info{job="etcdops", instance="b:2381", cluster_id="c1"}
        values: 1x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="b:2381", member="m2", kind="read", le="0.0005"}
        values: 0x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="b:2381", member="m2", kind="read", le="0.001"}
        values: 0x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="b:2381", member="m2", kind="read", le="0.002"}
        values: 0+600x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="b:2381", member="m2", kind="read", le="+Inf"}
        values: 0+600x40
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 20m
        exp_samples: []

  # Two clusters have the same member names. In c1, m2 is slow. In c2, both members are.
  - interval: 1m
    input_series:
      - series: etcdops_proxy_cluster_info{job="etcdops", instance="a:2381", cluster_id="c1"}
        values: 1x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="a:2381", member="m1", kind="read", le="0.004"}
        values: 0+6000x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="a:2381", member="m1", kind="read", le="0.128"}
        values: 0+6000x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="a:2381", member="m1", kind="read", le="+Inf"}
        values: 0+6000x40
      - series: etcdops_proxy_cluster_info{job="etcdops", instance="b:2381", cluster_id="c1"}
        values: 1x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="b:2381", member="m2", kind="read", le="0.004"}
        values: 0x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="b:2381", member="m2", kind="read", le="0.128"}
        values: 0+600x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="b:2381", member="m2", kind="read", le="+Inf"}
        values: 0+600x40
      - series: etcdops_proxy_cluster_info{job="etcdops", instance="c:2381", cluster_id="c2"}
        values: 1x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="c:2381", member="m1", kind="read", le="0.004"}
        values: 0x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="c:2381", member="m1", kind="read", le="0.128"}
        values: 0+600x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="c:2381", member="m1", kind="read", le="+Inf"}
        values: 0+600x40
      - series: etcdops_proxy_cluster_info{job="etcdops", instance="d:2381", cluster_id="c2"}
        values: 1x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="d:2381", member="m2", kind="read", le="0.004"}
        values: 0x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="d:2381", member="m2", kind="read", le="0.128"}
        values: 0+600x40
      - series: etcdops_proxy_member_latency_seconds_bucket{job="etcdops", instance="d:2381", member="m2", kind="read", le="+Inf"}
        values: 0+600x40
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 20m
        exp_samples:
          - labels: ALERTS{alertname="EtcdopsMemberSlow", alertstate="firing", severity="warning", job="etcdops", cluster_id="c1", member="m2", kind="read"}
            value: 1

  # The command in an alert has no shell syntax from the member's URL.
  - interval: 1m
    input_series:
      - series: etcdops_proxy_endpoint_up{instance="a:2381", member="m1", url="http://m'1:2379?';id"}
        values: 0x20
    alert_rule_test:
      - alertname: EtcdopsEndpointDown
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, instance: "a:2381", member: m1, url: "http://m'1:2379?';id"}
            exp_annotations:
              summary: The etcd proxy at a:2381 can't reach member m1
              description: >-
                The member's client URL http://m'1:2379?';id has not worked for 10 minutes. The other
                members get its requests. To see the reason, run: etcdops proxy status. If several
                proxies have this alert, check the member. If only this proxy has it, check the network
                with: curl 'http://m%271:2379/version'. If the member's machine is permanently gone,
                remove or replace the member.

  # A proxy and a promoted member have no leader for 10 minutes. A short election, or an etcd of another job, raises no alert.
  - interval: 1m
    input_series:
      - series: etcdops_proxy_has_quorum{job="etcdops", instance="a:2381"}
        values: 1 0 1 0x9 1x5
      - series: etcd_server_has_leader{job="etcdops", instance="b:2381"}
        values: 1 0 1 0x9 1x5
      - series: etcd_server_has_leader{job="etcd", instance="c:2379"}
        values: 0x20
      - series: etcdops_member_up{job="etcdops", instance="d:2381"}
        values: 1 0 1 0x9 1x5
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 1m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: ALERTS{alertname="EtcdopsNoQuorum", alertstate="firing", severity="critical", job="etcdops", instance="a:2381"}
            value: 1
          - labels: ALERTS{alertname="EtcdopsNoQuorum", alertstate="firing", severity="critical", job="etcdops", instance="b:2381"}
            value: 1
          - labels: ALERTS{alertname="EtcdopsMemberNotAnswering", alertstate="firing", severity="critical", job="etcdops", instance="d:2381"}
            value: 1
      - expr: ALERTS{alertstate="firing"}
        eval_time: 14m
        exp_samples: []

  # NOSPACE lasts from minute 5 to minute 20. The alert fires all that time on a proxy, and on promoted members whose file
  # stays full, is defragmented at minute 10, or gets a higher quota with a restart, which resets the counters.
  - interval: 1m
    input_series:
      - series: etcdops_proxy_writes_fail{job="etcdops", instance="proxy"}
        values: 0x4 1x14 0x10
      - series: grpc_server_handled_total{job="etcdops", instance="full", grpc_method="Put", grpc_code="ResourceExhausted"}
        values: 0x4 10+10x14 150x10
      - series: etcd_mvcc_put_total{job="etcdops", instance="full"}
        values: 0+10x4 40x14 50+10x10
      - series: etcd_mvcc_db_total_size_in_bytes{job="etcdops", instance="full"}
        values: 900x4 1000x14 300x10
      - series: etcd_server_quota_backend_bytes{job="etcdops", instance="full"}
        values: 1000x30
      - series: grpc_server_handled_total{job="etcdops", instance="defragmented", grpc_method="Put", grpc_code="ResourceExhausted"}
        values: 0x4 10+10x14 150x10
      - series: etcd_mvcc_put_total{job="etcdops", instance="defragmented"}
        values: 0+10x4 40x14 50+10x10
      - series: etcd_mvcc_db_total_size_in_bytes{job="etcdops", instance="defragmented"}
        values: 900x4 1000x4 300x20
      - series: etcd_server_quota_backend_bytes{job="etcdops", instance="defragmented"}
        values: 1000x30
      - series: grpc_server_handled_total{job="etcdops", instance="raised", grpc_method="Put", grpc_code="ResourceExhausted"}
        values: 0x4 10+10x4 10+10x9 100x10
      - series: etcd_mvcc_put_total{job="etcdops", instance="raised"}
        values: 0+10x4 40x4 0x9 10+10x10
      - series: etcd_mvcc_db_total_size_in_bytes{job="etcdops", instance="raised"}
        values: 900x4 1000x25
      - series: etcd_server_quota_backend_bytes{job="etcdops", instance="raised"}
        values: 1000x9 4000x20
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 4m
        exp_samples: []
      - expr: count_over_time(ALERTS{alertstate="firing"}[13m30s])
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="EtcdopsWritesFail", alertstate="firing", severity="critical", job="etcdops", instance="proxy"}'
            value: 14
          - labels: '{alertname="EtcdopsWritesFail", alertstate="firing", severity="critical", job="etcdops", instance="full"}'
            value: 14
          - labels: '{alertname="EtcdopsWritesFail", alertstate="firing", severity="critical", job="etcdops", instance="defragmented"}'
            value: 14
          - labels: '{alertname="EtcdopsWritesFail", alertstate="firing", severity="critical", job="etcdops", instance="raised"}'
            value: 14
      - expr: ALERTS{alertstate="firing"}
        eval_time: 22m
        exp_samples: []

  # The file is defragmented less than two minutes after the last put, at 6:15. That doesn't interrupt the alert.
  - interval: 15s
    input_series:
      - series: grpc_server_handled_total{job="etcdops", instance="a", grpc_method="Put", grpc_code="ResourceExhausted"}
        values: 0x19 10+10x20
      - series: etcd_mvcc_put_total{job="etcdops", instance="a"}
        values: 0+10x20 200x19
      - series: etcd_mvcc_db_total_size_in_bytes{job="etcdops", instance="a"}
        values: 900x19 1000x4 300x15
      - series: etcd_server_quota_backend_bytes{job="etcdops", instance="a"}
        values: 1000x40
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[4m30s])
        eval_time: 10m
        exp_samples:
          - labels: '{alertname="EtcdopsWritesFail", alertstate="firing", severity="critical", job="etcdops", instance="a"}'
            value: 5

  # While other puts succeed, refused writes only fire the alert beside a nearly full file. An idle member with such a
  # file fires none. The alarm CORRUPT has a code of its own.
  - interval: 1m
    input_series:
      - series: grpc_server_handled_total{job="etcdops", instance="oversized", grpc_method="Put", grpc_code="ResourceExhausted"}
        values: 0+10x30
      - series: etcd_mvcc_put_total{job="etcdops", instance="oversized"}
        values: 0+10x30
      - series: etcd_mvcc_db_total_size_in_bytes{job="etcdops", instance="oversized"}
        values: 300x30
      - series: etcd_server_quota_backend_bytes{job="etcdops", instance="oversized"}
        values: 1000x30
      - series: grpc_server_handled_total{job="etcdops", instance="nearly-full", grpc_method="Put", grpc_code="ResourceExhausted"}
        values: 0+10x30
      - series: etcd_mvcc_put_total{job="etcdops", instance="nearly-full"}
        values: 0+10x30
      - series: etcd_mvcc_db_total_size_in_bytes{job="etcdops", instance="nearly-full"}
        values: 850x30
      - series: etcd_server_quota_backend_bytes{job="etcdops", instance="nearly-full"}
        values: 1000x30
      - series: grpc_server_handled_total{job="etcdops", instance="idle", grpc_method="Put", grpc_code="ResourceExhausted"}
        values: 0x30
      - series: etcd_mvcc_put_total{job="etcdops", instance="idle"}
        values: 40x30
      - series: etcd_mvcc_db_total_size_in_bytes{job="etcdops", instance="idle"}
        values: 850x30
      - series: etcd_server_quota_backend_bytes{job="etcdops", instance="idle"}
        values: 1000x30
      - series: grpc_server_handled_total{job="etcdops", instance="corrupt", grpc_method="Put", grpc_code="DataLoss"}
        values: 0+10x30
      - series: etcd_mvcc_put_total{job="etcdops", instance="corrupt"}
        values: 40x30
      - series: etcd_mvcc_db_total_size_in_bytes{job="etcdops", instance="corrupt"}
        values: 300x30
      - series: etcd_server_quota_backend_bytes{job="etcdops", instance="corrupt"}
        values: 1000x30
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples:
          - labels: ALERTS{alertname="EtcdopsWritesFail", alertstate="firing", severity="critical", job="etcdops", instance="nearly-full"}
            value: 1
          - labels: ALERTS{alertname="EtcdopsWritesFail", alertstate="firing", severity="critical", job="etcdops", instance="corrupt"}
            value: 1
