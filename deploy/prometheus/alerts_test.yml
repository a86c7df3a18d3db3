# For `promtool test rules`. Each alert has a cluster "bad", for which it fires, and a cluster "good", for which it does not.
rule_files: [alerts.yml]
tests:
  - name: GregorNodeDown
    interval: 1m
    input_series:
      - {series: 'up{job="bad",instance="node1"}', values: 1x5 0x25}
      - {series: 'up{job="good",instance="node1"}', values: 1x17 0x3 1x9}
      - {series: 'gregor_build_info{job="bad",instance="node1"}', values: 1x5 stale}
      - {series: 'gregor_build_info{job="good",instance="node1"}', values: 1x30}
      - {series: 'up{job="other",instance="node1"}', values: 0x30}
    alert_rule_test:
      - alertname: GregorNodeDown
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, severity: critical}
            exp_annotations: {summary: "Prometheus cannot scrape node1.", runbook: "docs/guide/troubleshooting.md#the-node-does-not-start"}
  - name: GregorTargetsGone
    interval: 1m
    input_series:
      - {series: 'up{job="bad",instance="node1"}', values: 1x5 stale}
      - {series: 'gregor_build_info{job="bad",instance="node1"}', values: 1x5 stale}
      - {series: 'up{job="good",instance="node1"}', values: 1x5 stale}
      - {series: 'gregor_build_info{job="good",instance="node1"}', values: 1x5 stale}
      - {series: 'up{job="good",instance="node2"}', values: _x8 1x20}
      - {series: 'gregor_build_info{job="good",instance="node2"}', values: _x8 1x20}
      - {series: 'up{job="other",instance="node1"}', values: 1x5 stale}
    alert_rule_test:
      - alertname: GregorTargetsGone
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, severity: critical}
            exp_annotations: {summary: "Prometheus finds no node of bad.", runbook: "docs/guide/troubleshooting.md#no-metrics"}
  - name: no node was ever scraped
    interval: 1m
    input_series:
      - {series: 'up{job="other",instance="node1"}', values: 1x30}
    alert_rule_test:
      - alertname: GregorTargetsGone
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: {summary: "Prometheus finds no node of gregor.", runbook: "docs/guide/troubleshooting.md#no-metrics"}
  - name: GregorNodeRestartsOften
    interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{job="bad",instance="node1"}', values: 1x14 2 3 4x13}
      - {series: 'process_start_time_seconds{job="good",instance="node1"}', values: 1x14 2x15}
      - {series: 'gregor_build_info{job="bad",instance="node1"}', values: 1x30}
      - {series: 'gregor_build_info{job="good",instance="node1"}', values: 1x30}
    alert_rule_test:
      - alertname: GregorNodeRestartsOften
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, severity: warning}
            exp_annotations: {summary: "node1 has restarted more than twice in 15 minutes.", runbook: "docs/guide/troubleshooting.md#the-node-does-not-start"}
  - name: GregorBrokerFenced
    interval: 1m
    input_series:
      - {series: 'kafka_controller_kafkacontroller_fencedbrokercount{job="bad",instance="node1"}', values: 1x30}
      - {series: 'kafka_controller_kafkacontroller_fencedbrokercount{job="good",instance="node1"}', values: 0x17 1x3 0x9}
    alert_rule_test:
      - alertname: GregorBrokerFenced
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, severity: warning}
            exp_annotations: {summary: "A broker of bad is down.", runbook: "docs/guide/troubleshooting.md#the-node-does-not-start"}
  - name: GregorDiskFailed
    interval: 1m
    input_series:
      - {series: 'kafka_log_logmanager_offlinelogdirectorycount{job="bad",instance="node1"}', values: 1x30}
      - {series: 'kafka_log_logmanager_offlinelogdirectorycount{job="good",instance="node1"}', values: 0x30}
    alert_rule_test:
      - alertname: GregorDiskFailed
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, severity: critical}
            exp_annotations: {summary: "A log directory of node1 has failed.", runbook: "docs/guide/troubleshooting.md#disks"}
  - name: GregorDiskNearlyFull
    interval: 1m
    input_series:
      - {series: 'gregor_log_directory_free_bytes{job="bad",instance="node1",directory="/data"}', values: 9x30}
      - {series: 'gregor_log_directory_total_bytes{job="bad",instance="node1",directory="/data"}', values: 100x30}
      - {series: 'gregor_log_directory_free_bytes{job="good",instance="node1",directory="/data"}', values: 11x30}
      - {series: 'gregor_log_directory_total_bytes{job="good",instance="node1",directory="/data"}', values: 100x30}
    alert_rule_test:
      - alertname: GregorDiskNearlyFull
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, directory: /data, severity: warning}
            exp_annotations: {summary: "Less than 10 % of /data on node1 is free.", runbook: "docs/guide/troubleshooting.md#disks"}
  - name: GregorDiskFillsUp
    interval: 5m
    input_series:
      - {series: 'gregor_log_directory_free_bytes{job="bad",instance="steadily",directory="/data"}', values: 6000-25x60}
      - {series: 'gregor_log_directory_total_bytes{job="bad",instance="steadily",directory="/data"}', values: 10000x60}
      - {series: 'gregor_log_directory_free_bytes{job="bad",instance="in-spite-of-retention",directory="/data"}', values: 6000-100x5 5850-100x5 5700-100x5 5550-100x5 5400-100x5 5250-100x5 5100-100x5 4950-100x5 4800-100x5 4650-100x5 4500}
      - {series: 'gregor_log_directory_total_bytes{job="bad",instance="in-spite-of-retention",directory="/data"}', values: 10000x60}
      - {series: 'gregor_log_directory_free_bytes{job="good",instance="in-five-days",directory="/data"}', values: 6000-4x60}
      - {series: 'gregor_log_directory_total_bytes{job="good",instance="in-five-days",directory="/data"}', values: 10000x60}
      - {series: 'gregor_log_directory_free_bytes{job="good",instance="retention",directory="/data"}', values: 3000-200x5 3000-200x5 3000-200x5 3000-200x5 3000-200x5 3000-200x5 3000-200x5 3000-200x5 3000-200x5 3000-200x5 3000}
      - {series: 'gregor_log_directory_total_bytes{job="good",instance="retention",directory="/data"}', values: 10000x60}
    alert_rule_test:
      - alertname: GregorDiskFillsUp
        eval_time: 5h
        exp_alerts:
          - exp_labels: {job: bad, instance: in-spite-of-retention, directory: /data, severity: warning}
            exp_annotations: {summary: "At its present pace, /data on in-spite-of-retention is full within a day.", runbook: "docs/guide/troubleshooting.md#disks"}
          - exp_labels: {job: bad, instance: steadily, directory: /data, severity: warning}
            exp_annotations: {summary: "At its present pace, /data on steadily is full within a day.", runbook: "docs/guide/troubleshooting.md#disks"}
  # ALERTS has no series, so the alert is not even pending at any time.
  - name: GregorDiskFillsUp ignores a new disk and a reassignment
    interval: 5m
    input_series:
      - {series: 'gregor_log_directory_free_bytes{job="good",instance="new-disk",directory="/data"}', values: 10000-700x10 3000-1x85}
      - {series: 'gregor_log_directory_total_bytes{job="good",instance="new-disk",directory="/data"}', values: 10000x96}
      - {series: 'gregor_log_directory_free_bytes{job="good",instance="replaced-disk",directory="/data"}', values: 3000x47 10000-700x10 3000-1x37}
      - {series: 'gregor_log_directory_total_bytes{job="good",instance="replaced-disk",directory="/data"}', values: 10000x96}
      - {series: 'gregor_log_directory_free_bytes{job="good",instance="reassignment",directory="/data"}', values: 6000-1x47 5952-300x11 2352-1x36}
      - {series: 'gregor_log_directory_total_bytes{job="good",instance="reassignment",directory="/data"}', values: 10000x96}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertname="GregorDiskFillsUp"}[8h])', eval_time: 8h, exp_samples: []}
  # The first deletion of each disk cannot be foreseen, so the test looks at the second day.
  - name: GregorDiskFillsUp ignores the steps of retention
    interval: 5m
    input_series:
      - {series: 'gregor_log_directory_free_bytes{job="good",instance="every-four-hours",directory="/data"}', values: 4000-50x47 4000-50x47 4000-50x47 4000-50x47 4000-50x47 4000-50x47 4000-50x47 4000-50x47 4000-50x47 4000-50x47 4000-50x47 4000-50x47}
      - {series: 'gregor_log_directory_total_bytes{job="good",instance="every-four-hours",directory="/data"}', values: 10000x576}
      - {series: 'gregor_log_directory_free_bytes{job="good",instance="daily",directory="/data"}', values: 6000-15x287 5950-15x287}
      - {series: 'gregor_log_directory_total_bytes{job="good",instance="daily",directory="/data"}', values: 10000x576}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertname="GregorDiskFillsUp"}[22h])', eval_time: 47h55m, exp_samples: []}
  - name: GregorDiskFull
    interval: 1m
    input_series:
      - {series: 'gregor_log_directories_full{job="bad",instance="node1"}', values: 1x30}
      - {series: 'gregor_log_directories_full{job="good",instance="node1"}', values: 0x30}
    alert_rule_test:
      - alertname: GregorDiskFull
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, severity: critical}
            exp_annotations: {summary: "A log directory of node1 is full, and refuses records.", runbook: "docs/guide/troubleshooting.md#disks"}
  - name: GregorClientStateGrows
    interval: 1m
    input_series:
      - {series: 'gregor_client_state_bytes{job="bad",instance="node1",table="groups"}', values: 60x30}
      - {series: 'gregor_client_state_limit_bytes{job="bad",instance="node1",table="groups"}', values: 100x30}
      - {series: 'gregor_client_state_bytes{job="good",instance="node1",table="groups"}', values: 40x30}
      - {series: 'gregor_client_state_limit_bytes{job="good",instance="node1",table="groups"}', values: 100x30}
      - {series: 'gregor_client_state_bytes{job="unlimited",instance="node1",table="groups"}', values: 60x30}
      - {series: 'gregor_client_state_limit_bytes{job="unlimited",instance="node1",table="groups"}', values: 0x30}
    alert_rule_test:
      - alertname: GregorClientStateGrows
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, table: groups, severity: warning}
            exp_annotations: {summary: "The groups on node1 take more than half of their memory.", runbook: "docs/guide/troubleshooting.md#too-many-producers-or-groups"}
  - name: GregorClientStateRefused
    interval: 1m
    input_series:
      - {series: 'gregor_client_state_refusals_total{job="bad",instance="node1",table="groups"}', values: 0+1x30}
      - {series: 'gregor_client_state_refusals_total{job="good",instance="node1",table="groups"}', values: 5x30}
    alert_rule_test:
      - alertname: GregorClientStateRefused
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, table: groups, severity: critical}
            exp_annotations: {summary: "node1 refuses new groups of an application.", runbook: "docs/guide/troubleshooting.md#too-many-producers-or-groups"}
  - name: GregorBrokerImpaired
    interval: 1m
    input_series:
      - {series: 'gregor_broker_impaired{job="good",instance="node1",cause="slow_disk"}', values: 0x30}
      - {series: 'gregor_broker_impaired{job="bad",instance="node2",cause="slow_disk"}', values: 1x30}
      - {series: 'kafka_network_requestmetrics_totaltimems{job="bad",instance="node1",request="Produce",quantile="0.99"}', values: 1500x30}
    alert_rule_test:
      - alertname: GregorBrokerImpaired
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, instance: node2, cause: slow_disk, severity: warning}
            exp_annotations: {summary: "node2 is impaired: slow_disk.", runbook: "docs/guide/troubleshooting.md#one-slow-broker"}
      - {alertname: GregorProduceSlow, eval_time: 20m, exp_alerts: []}
  - name: GregorProduceSlow
    interval: 1m
    input_series:
      - {series: 'kafka_network_requestmetrics_totaltimems{job="bad",instance="node1",request="Produce",quantile="0.99"}', values: 1500x30}
      - {series: 'kafka_network_requestmetrics_totaltimems{job="good",instance="node1",request="Produce",quantile="0.99"}', values: 900x30}
    alert_rule_test:
      - alertname: GregorProduceSlow
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, request: Produce, quantile: "0.99", severity: warning}
            exp_annotations: {summary: "More than 1 % of the Produce requests on node1 take over a second.", runbook: "docs/guide/troubleshooting.md#slowness"}
  - name: GregorNoActiveController
    interval: 1m
    input_series:
      - {series: 'kafka_controller_kafkacontroller_activecontrollercount{job="bad",instance="node1"}', values: 0x30}
      - {series: 'kafka_controller_kafkacontroller_activecontrollercount{job="good",instance="node1"}', values: 1x30}
      - {series: 'gregor_build_info{job="bad",instance="node1"}', values: 1x30}
      - {series: 'gregor_build_info{job="good",instance="node1"}', values: 1x30}
    alert_rule_test:
      - alertname: GregorNoActiveController
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, severity: critical}
            exp_annotations: {summary: "bad does not have exactly one active controller.", runbook: "docs/guide/troubleshooting.md#controllers"}
  - name: only brokers answer
    interval: 1m
    input_series:
      - {series: 'gregor_build_info{job="bad",instance="node1"}', values: 1x30}
    alert_rule_test:
      - alertname: GregorNoActiveController
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, severity: critical}
            exp_annotations: {summary: "bad does not have exactly one active controller.", runbook: "docs/guide/troubleshooting.md#controllers"}
  - name: GregorControllerMissing
    interval: 1m
    input_series:
      - {series: 'kafka_server_raftmetrics_number_of_voters{job="bad",instance="node1"}', values: 3x30}
      - {series: 'kafka_server_raftmetrics_current_state{job="bad",instance="node1",current_state="leader"}', values: 1x30}
      - {series: 'kafka_server_raftmetrics_current_state{job="bad",instance="node2",current_state="follower"}', values: 1x30}
      - {series: 'kafka_server_raftmetrics_current_state{job="bad",instance="node3",current_state="follower"}', values: 1x5 stale}
      - {series: 'kafka_server_raftmetrics_current_state{job="bad",instance="broker",current_state="observer"}', values: 1x30}
      - {series: 'kafka_server_raftmetrics_number_of_voters{job="good",instance="node1"}', values: 3x30}
      - {series: 'kafka_server_raftmetrics_current_state{job="good",instance="node1",current_state="leader"}', values: 1x30}
      - {series: 'kafka_server_raftmetrics_current_state{job="good",instance="node2",current_state="follower"}', values: 1x30}
      - {series: 'kafka_server_raftmetrics_current_state{job="good",instance="node3",current_state="follower"}', values: 1x16 stale}
      - {series: 'kafka_server_raftmetrics_current_state{job="good",instance="replaced",current_state="follower"}', values: _x21 1x9}
    alert_rule_test:
      - alertname: GregorControllerMissing
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, severity: critical}
            exp_annotations: {summary: "A voter of bad is down, or takes no part in the quorum.", runbook: "docs/guide/troubleshooting.md#controllers"}
  - name: GregorControllerWithoutVote
    interval: 1m
    input_series:
      - {series: 'kafka_server_raftmetrics_current_state{job="bad",instance="node1",current_state="observer"}', values: 1x30}
      - {series: 'kafka_controller_kafkacontroller_activecontrollercount{job="bad",instance="node1"}', values: 0x30}
      - {series: 'kafka_server_raftmetrics_current_state{job="good",instance="node1",current_state="follower"}', values: 1x30}
      - {series: 'kafka_controller_kafkacontroller_activecontrollercount{job="good",instance="node1"}', values: 0x30}
      - {series: 'kafka_server_raftmetrics_current_state{job="good",instance="broker",current_state="observer"}', values: 1x30}
      - {series: 'kafka_server_raftmetrics_current_state{job="good",instance="joining",current_state="observer"}', values: _x17 1x5}
      - {series: 'kafka_controller_kafkacontroller_activecontrollercount{job="good",instance="joining"}', values: _x17 0x12}
    alert_rule_test:
      - alertname: GregorControllerWithoutVote
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, severity: warning}
            exp_annotations: {summary: "The controller node1 is not a voter.", runbook: "docs/guide/troubleshooting.md#controllers"}
  - name: GregorElectionDoesNotEnd
    interval: 1m
    input_series:
      - {series: 'kafka_server_raftmetrics_current_state{job="bad",instance="node1",current_state="prospective"}', values: 1x30}
      - {series: 'kafka_server_raftmetrics_current_state{job="good",instance="node1",current_state="prospective"}', values: 1x5 stale}
      - {series: 'kafka_server_raftmetrics_current_state{job="bad",instance="node1",current_state="follower"}', values: _x30}
      - {series: 'kafka_server_raftmetrics_current_state{job="good",instance="node1",current_state="follower"}', values: _x6 1x24}
    alert_rule_test:
      - alertname: GregorElectionDoesNotEnd
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, severity: warning}
            exp_annotations: {summary: "node1 knows no leader of the quorum.", runbook: "docs/guide/troubleshooting.md#controllers"}
  - name: GregorMetadataOld
    interval: 1m
    input_series:
      - {series: 'kafka_server_brokermetadatametrics_last_applied_record_lag_ms{job="bad",instance="node1"}', values: 0+60000x30}
      - {series: 'kafka_server_brokermetadatametrics_last_applied_record_lag_ms{job="good",instance="node1"}', values: 500x30}
    alert_rule_test:
      - alertname: GregorMetadataOld
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, severity: warning}
            exp_annotations: {summary: "node1 has applied no metadata for minutes.", runbook: "docs/guide/troubleshooting.md#controllers"}
  - name: GregorMetadataErrors
    interval: 1m
    input_series:
      - {series: 'kafka_controller_kafkacontroller_metadataerrorcount{job="bad",instance="node1"}', values: 0x17 1x12}
      - {series: 'kafka_controller_kafkacontroller_metadataerrorcount{job="good",instance="node1"}', values: 5x14 0x15}
    alert_rule_test:
      - alertname: GregorMetadataErrors
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, severity: warning}
            exp_annotations: {summary: "A decision of the controller node1 has failed.", runbook: "docs/guide/troubleshooting.md#controllers"}
  - name: GregorPartitionsOffline
    interval: 1m
    input_series:
      - {series: 'kafka_controller_kafkacontroller_offlinepartitionscount{job="bad",instance="node1"}', values: 1x30}
      - {series: 'kafka_controller_kafkacontroller_offlinepartitionscount{job="good",instance="node1"}', values: 0x30}
    alert_rule_test:
      - alertname: GregorPartitionsOffline
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, severity: critical}
            exp_annotations: {summary: "Partitions of bad have no leader.", runbook: "docs/guide/troubleshooting.md#a-partition-has-no-leader"}
  - name: GregorLeadersLost
    interval: 1m
    input_series:
      - {series: 'gregor_controller_leaders_lost_total{job="bad",instance="node1"}', values: 0x17 1x12}
      - {series: 'gregor_controller_leaders_lost_total{job="good",instance="node1"}', values: 5x14 0x15}
    alert_rule_test:
      - alertname: GregorLeadersLost
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, severity: warning}
            exp_annotations: {summary: "A failure has left partitions of bad without a leader.", runbook: "docs/guide/troubleshooting.md#a-partition-has-no-leader"}
  - name: GregorUnderMinISR
    interval: 1m
    input_series:
      - {series: 'kafka_server_replicamanager_underminisrpartitioncount{job="bad",instance="node1"}', values: 1x30}
      - {series: 'kafka_server_replicamanager_underminisrpartitioncount{job="good",instance="node1"}', values: 0x30}
    alert_rule_test:
      - alertname: GregorUnderMinISR
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, severity: critical}
            exp_annotations: {summary: "Partitions of bad refuse records with acks=all.", runbook: "docs/guide/troubleshooting.md#a-partition-has-no-leader"}
  - name: GregorRackAtRisk
    interval: 1m
    input_series:
      - {series: 'gregor_rack_loss_partitions{job="bad",instance="node1",rack="a",cause="cordon"}', values: 5x20 0x20}
      - {series: 'gregor_rack_loss_partitions{job="bad",instance="node1",rack="a",cause="placement"}', values: 0x20 5x20}
      - {series: 'gregor_rack_loss_partitions{job="good",instance="node1",rack="a",cause="racks"}', values: 5x40}
      - {series: 'gregor_rack_loss_partitions{job="good",instance="node1",rack="a",cause="placement"}', values: 5x20 0x20}
      - {series: 'gregor_rack_loss_partitions{job="good",instance="node2",rack="a",cause="placement"}', values: 5x40}
    alert_rule_test:
      - alertname: GregorRackAtRisk
        eval_time: 35m
        exp_alerts:
          - exp_labels: {job: bad, rack: a, severity: warning}
            exp_annotations: {summary: "The loss of rack a would stop partitions of bad.", runbook: "docs/guide/troubleshooting.md#replication"}
  - name: GregorUnderReplicated
    interval: 1m
    input_series:
      - {series: 'kafka_server_replicamanager_underreplicatedpartitions{job="bad",instance="node1"}', values: 4x30}
      - {series: 'kafka_server_replicamanager_underreplicatedpartitions{job="good",instance="node1"}', values: 0x14 4x7 0x8}
    alert_rule_test:
      - alertname: GregorUnderReplicated
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, severity: warning}
            exp_annotations: {summary: "Replicas of bad are not in sync.", runbook: "docs/guide/troubleshooting.md#replication"}
  - name: GregorFollowerCannotFetch
    interval: 1m
    input_series:
      - {series: 'gregor_replica_failing_fetchers{job="bad",instance="node1"}', values: 1x30}
      - {series: 'gregor_replica_failing_fetchers{job="good",instance="node1"}', values: 0x30}
    alert_rule_test:
      - alertname: GregorFollowerCannotFetch
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, severity: warning}
            exp_annotations: {summary: "node1 cannot reach the leader of some partitions.", runbook: "docs/guide/troubleshooting.md#replication"}
  - name: GregorUncleanElection
    interval: 1m
    input_series:
      - {series: 'kafka_controller_controllerstats_uncleanleaderelections_total{job="bad",instance="node1"}', values: 0x17 1x12}
      - {series: 'kafka_controller_controllerstats_uncleanleaderelections_total{job="good",instance="node1"}', values: 5x14 0x15}
    alert_rule_test:
      - alertname: GregorUncleanElection
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, severity: critical}
            exp_annotations: {summary: "A new leader in bad may be missing records.", runbook: "docs/guide/troubleshooting.md#replication"}
  - name: GregorRecordsTruncated
    interval: 1m
    input_series:
      - {series: 'gregor_replica_truncated_records_total{job="bad",instance="node1",state="committed"}', values: 0x17 3x12}
      - {series: 'gregor_replica_truncated_records_total{job="good",instance="node1",state="committed"}', values: 0x30}
      - {series: 'gregor_replica_truncated_records_total{job="bad",instance="node1",state="unacknowledged"}', values: 0+1x30}
      - {series: 'gregor_replica_truncated_records_total{job="good",instance="node1",state="unacknowledged"}', values: 0+1x30}
    alert_rule_test:
      - alertname: GregorRecordsTruncated
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, state: committed, severity: critical}
            exp_annotations: {summary: "node1 has removed records that were or may have been acknowledged.", runbook: "docs/guide/troubleshooting.md#replication"}
  - name: GregorLogDropped
    interval: 1m
    input_series:
      - {series: 'gregor_replica_dropped_logs_total{job="bad",instance="node1"}', values: 0x17 1x12}
      - {series: 'gregor_replica_dropped_logs_total{job="good",instance="node1"}', values: 5x14 0x15}
    alert_rule_test:
      - alertname: GregorLogDropped
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, severity: warning}
            exp_annotations: {summary: "node1 has dropped the log of a replica.", runbook: "docs/guide/troubleshooting.md#replication"}
  - name: GregorGroupBehind
    interval: 1m
    input_series:
      - {series: 'gregor_consumergroup_lag_seconds{job="bad",instance="node1",consumergroup="billing",topic="orders",partition="0"}', values: 1000+60x30}
      - {series: 'gregor_consumergroup_lag_seconds{job="good",instance="node1",consumergroup="gregor-mirror",topic="orders",partition="0"}', values: 1000+60x30}
      - {series: 'gregor_consumergroup_lag_seconds{job="good",instance="node1",consumergroup="billing",topic="orders",partition="0"}', values: 800x30}
    alert_rule_test:
      - alertname: GregorGroupBehind
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, consumergroup: billing, topic: orders, severity: warning}
            exp_annotations: {summary: "The group billing is more than 15 minutes behind in orders.", runbook: "docs/guide/troubleshooting.md#groups-and-queues"}
  - name: GregorGroupMissedRecords
    interval: 1m
    input_series:
      - {series: 'gregor_consumergroup_deleted_records{job="bad",instance="node1",consumergroup="billing",topic="orders"}', values: 0 40 0x30}
      - {series: 'gregor_consumergroup_deleted_records{job="good",instance="node1",consumergroup="billing",topic="orders"}', values: 0x30}
    alert_rule_test:
      - alertname: GregorGroupMissedRecords
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, consumergroup: billing, topic: orders, severity: warning}
            exp_annotations: {summary: "Records of orders were deleted before the group billing committed them.", runbook: "docs/guide/troubleshooting.md#groups-and-queues"}
  - name: GregorQueueBehind
    interval: 1m
    input_series:
      - {series: 'gregor_sharegroup_oldest_unacknowledged_seconds{job="bad",instance="node1",sharegroup="senders",topic="mails",partition="0"}', values: 1000+60x30}
      - {series: 'gregor_sharegroup_oldest_unacknowledged_seconds{job="good",instance="node1",sharegroup="senders",topic="mails",partition="0"}', values: 800x30}
      - {series: 'gregor_sharegroup_oldest_unacknowledged_seconds{job="good",instance="node1",sharegroup="paused",topic="mails",partition="0"}', values: 1000+60x30}
      - {series: 'gregor_sharegroup_paused{job="good",instance="node2",sharegroup="paused"}', values: 1x30}
      - {series: 'gregor_sharegroup_paused{job="bad",instance="node2",sharegroup="senders"}', values: 0x30}
    alert_rule_test:
      - alertname: GregorQueueBehind
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, sharegroup: senders, topic: mails, severity: warning}
            exp_annotations: {summary: "The share group senders has not finished a record of mails for 15 minutes.", runbook: "docs/guide/troubleshooting.md#groups-and-queues"}
  - name: GregorQueueHasNoMembers
    interval: 1m
    input_series:
      - {series: 'gregor_sharegroup_lag{job="bad",instance="node1",sharegroup="senders",topic="mails",partition="0"}', values: 50x30}
      - {series: 'gregor_sharegroup_lag{job="good",instance="node1",sharegroup="senders",topic="mails",partition="0"}', values: 50x30}
      - {series: 'gregor_sharegroup_acquired{job="bad",instance="node1",sharegroup="senders",topic="mails",partition="0"}', values: 5x2 stale}
      - {series: 'gregor_sharegroup_acquired{job="good",instance="node1",sharegroup="senders",topic="mails",partition="0"}', values: 5x30}
      - {series: 'gregor_sharegroup_lag{job="good",instance="node1",sharegroup="paused",topic="mails",partition="0"}', values: 50x30}
      - {series: 'gregor_sharegroup_paused{job="good",instance="node2",sharegroup="paused"}', values: 1x30}
    alert_rule_test:
      - alertname: GregorQueueHasNoMembers
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, sharegroup: senders, topic: mails, severity: warning}
            exp_annotations: {summary: "No member of the share group senders reads the records of mails.", runbook: "docs/guide/troubleshooting.md#groups-and-queues"}
  - name: GregorQueueJobsKeepFailing
    interval: 1m
    input_series:
      - {series: 'gregor_sharegroup_failing_jobs{job="bad",instance="node1",sharegroup="senders"}', values: 0 3x9}
      - {series: 'gregor_sharegroup_failing_jobs{job="bad",instance="node2",sharegroup="senders"}', values: 0 2x9}
      - {series: 'gregor_sharegroup_failing_jobs{job="good",instance="node1",sharegroup="senders"}', values: 1x10}
      - {series: 'gregor_sharegroup_failing_jobs{job="good",instance="node1",sharegroup="paused"}', values: 400x10}
      - {series: 'gregor_sharegroup_paused{job="good",instance="node1",sharegroup="paused"}', values: 1x10}
    alert_rule_test:
      - alertname: GregorQueueJobsKeepFailing
        eval_time: 2m
        exp_alerts:
          - exp_labels: {job: bad, sharegroup: senders, severity: critical}
            exp_annotations: {summary: "Most jobs of the share group senders keep failing. Stop that with gregor share pause.", runbook: "docs/guide/troubleshooting.md#groups-and-queues"}
  - name: GregorQueueStaysPaused
    interval: 1m
    input_series:
      - {series: 'gregor_sharegroup_paused{job="bad",instance="node1",sharegroup="senders"}', values: 1x30 stale}
      - {series: 'gregor_sharegroup_paused{job="bad",instance="node2",sharegroup="senders"}', values: 1x70}
      - {series: 'gregor_sharegroup_paused{job="good",instance="node1",sharegroup="senders"}', values: 1x50 0x20}
    alert_rule_test:
      - alertname: GregorQueueStaysPaused
        eval_time: 65m
        exp_alerts:
          - exp_labels: {job: bad, sharegroup: senders, severity: warning}
            exp_annotations: {summary: "The share group senders has been paused for an hour.", runbook: "docs/guide/troubleshooting.md#groups-and-queues"}
  - name: GregorQueueHoldsRecordsBack
    interval: 1m
    input_series:
      - {series: 'gregor_sharegroup_held_bytes{job="bad",instance="node1",sharegroup="senders",topic="mails",reason="jobs"}', values: 2000000000x30}
      - {series: 'gregor_sharegroup_held_bytes{job="good",instance="node1",sharegroup="senders",topic="mails",reason="jobs"}', values: 5000x30}
    alert_rule_test:
      - alertname: GregorQueueHoldsRecordsBack
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, sharegroup: senders, topic: mails, reason: jobs, severity: warning}
            exp_annotations: {summary: "Over 1 GiB of mails exceed retention.ms, and are kept: jobs senders", runbook: "docs/guide/troubleshooting.md#groups-and-queues"}
  - name: GregorDeadLettersWait
    interval: 1m
    input_series:
      - {series: 'gregor_sharegroup_dead_letters_waiting{job="bad",instance="node1",sharegroup="senders",topic="mails",partition="0"}', values: 1x30}
      - {series: 'gregor_sharegroup_dead_letters_waiting{job="good",instance="node1",sharegroup="senders",topic="mails",partition="0"}', values: 0x30}
    alert_rule_test:
      - alertname: GregorDeadLettersWait
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, sharegroup: senders, severity: warning}
            exp_annotations: {summary: "The share group senders cannot write its dead letters.", runbook: "docs/guide/troubleshooting.md#groups-and-queues"}
  - name: GregorDeadLettersUnsent
    interval: 1m
    input_series:
      - {series: 'gregor_sharegroup_dead_letters_unsent{job="bad",instance="node1",sharegroup="senders",topic="mails",partition="0"}', values: 400x30}
      - {series: 'gregor_sharegroup_dead_letters_unsent{job="good",instance="node1",sharegroup="senders",topic="mails",partition="0"}', values: 400x10 stale}
    alert_rule_test:
      - alertname: GregorDeadLettersUnsent
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, sharegroup: senders, severity: warning}
            exp_annotations: {summary: "The share group senders has dead letters that nobody has redriven.", runbook: "docs/guide/troubleshooting.md#groups-and-queues"}
  - name: GregorDeadLettersLost
    interval: 1m
    input_series:
      - {series: 'gregor_sharegroup_dead_letters_lost_total{job="bad",instance="node1",sharegroup="senders",topic="mails",partition="0"}', values: 0x17 1x12}
      - {series: 'gregor_sharegroup_dead_letters_lost_total{job="good",instance="node1",sharegroup="senders",topic="mails",partition="0"}', values: 5x14 0x15}
    alert_rule_test:
      - alertname: GregorDeadLettersLost
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, sharegroup: senders, severity: critical}
            exp_annotations: {summary: "The share group senders has given up dead letters.", runbook: "docs/guide/troubleshooting.md#groups-and-queues"}
  - name: GregorRemoteStorageFails
    interval: 1m
    input_series:
      - {series: 'gregor_remote_failing_partitions{job="bad",instance="node1",activity="copy"}', values: 1x14 0x15}
      - {series: 'gregor_remote_failing_partitions{job="bad",instance="node2",activity="copy"}', values: 0x14 1x15}
      - {series: 'gregor_remote_failing_partitions{job="bad",instance="node1",activity="delete"}', values: 2x30}
      - {series: 'gregor_remote_failing_partitions{job="bad",instance="node1",activity="read"}', values: 1x2 0x2 1x2 0x2 1x2 0x2 1x2}
      - {series: 'gregor_remote_failing_partitions{job="good",instance="node1",activity="copy"}', values: 0x16 1x2 0x10}
    alert_rule_test:
      - alertname: GregorRemoteStorageFails
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, activity: copy, severity: warning}
            exp_annotations: {summary: "The activity copy fails in the tiered storage of bad.", runbook: "docs/guide/troubleshooting.md#tiered-storage"}
          - exp_labels: {job: bad, activity: delete, severity: warning}
            exp_annotations: {summary: "The activity delete fails in the tiered storage of bad.", runbook: "docs/guide/troubleshooting.md#tiered-storage"}
          - exp_labels: {job: bad, activity: read, severity: warning}
            exp_annotations: {summary: "The activity read fails in the tiered storage of bad.", runbook: "docs/guide/troubleshooting.md#tiered-storage"}
  - name: GregorRemoteCopiesBehind
    interval: 1m
    input_series:
      - {series: 'gregor_remote_oldest_uncopied_seconds{job="bad",instance="node1",topic="orders"}', values: 800+60x30}
      - {series: 'gregor_remote_oldest_uncopied_seconds{job="bad",instance="node1"}', values: 800+60x30}
      - {series: 'gregor_remote_oldest_uncopied_seconds{job="good",instance="node1",topic="orders"}', values: 0x18 86400x2 0x9}
    alert_rule_test:
      - alertname: GregorRemoteCopiesBehind
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, topic: orders, severity: warning}
            exp_annotations: {summary: "Segments of orders wait for their copy to tiered storage.", runbook: "docs/guide/troubleshooting.md#tiered-storage"}
  - name: GregorRemoteDeletesBehind
    interval: 1m
    input_series:
      - {series: 'kafka_server_brokertopicmetrics_remotedeletelagsegments{job="bad",instance="node1"}', values: 4x80}
      - {series: 'kafka_server_brokertopicmetrics_remotedeletelagsegments{job="good",instance="node1"}', values: 4x30 0 4x50}
    alert_rule_test:
      - alertname: GregorRemoteDeletesBehind
        eval_time: 70m
        exp_alerts:
          - exp_labels: {job: bad, severity: warning}
            exp_annotations: {summary: "Remote segments of bad wait for their deletion.", runbook: "docs/guide/troubleshooting.md#tiered-storage"}
  - name: GregorBackupStopped
    interval: 5m
    input_series:
      - {series: 'gregor_backup_last_complete_timestamp_seconds{job="bad",instance="old",place="a"}', values: 3600x72}
      - {series: 'gregor_backup_max_age_seconds{job="bad",instance="old",place="a"}', values: 10800x72}
      - {series: 'gregor_backup_last_complete_timestamp_seconds{job="bad",instance="never"}', values: 0x72}
      - {series: 'gregor_backup_max_age_seconds{job="bad",instance="never"}', values: 0x72}
      - {series: 'gregor_backup_last_complete_timestamp_seconds{job="bad",instance="gone",place="a"}', values: 0x6 stale}
      - {series: 'gregor_backup_max_age_seconds{job="bad",instance="gone",place="a"}', values: 86400x6 stale}
      - {series: 'gregor_backup_last_complete_timestamp_seconds{job="good",instance="node1",place="a"}', values: 0+300x72}
      - {series: 'gregor_backup_max_age_seconds{job="good",instance="node1",place="a"}', values: 10800x72}
      - {series: 'gregor_backup_last_complete_timestamp_seconds{job="good",instance="moved",place="a"}', values: 0x6 stale}
      - {series: 'gregor_backup_max_age_seconds{job="good",instance="moved",place="a"}', values: 10800x6 stale}
      - {series: 'gregor_backup_last_complete_timestamp_seconds{job="good",instance="moved",place="b"}', values: _x7 2100+300x65}
      - {series: 'gregor_backup_max_age_seconds{job="good",instance="moved",place="b"}', values: _x7 10800x65}
    alert_rule_test:
      - alertname: GregorBackupStopped
        eval_time: 5h
        exp_alerts:
          - exp_labels: {job: bad, instance: old, place: a, severity: warning}
            exp_annotations: {summary: "The backup of old has no recent run without gaps.", runbook: "docs/guide/troubleshooting.md#the-backup-has-stopped"}
          - exp_labels: {job: bad, instance: never, severity: warning}
            exp_annotations: {summary: "The backup of never has no recent run without gaps.", runbook: "docs/guide/troubleshooting.md#the-backup-has-stopped"}
          - exp_labels: {job: bad, instance: gone, severity: warning}
            exp_annotations: {summary: "The backup of gone has no recent run without gaps.", runbook: "docs/guide/troubleshooting.md#the-backup-has-stopped"}
  - name: the CronJob of the chart has stopped
    interval: 5m
    input_series:
      - {series: 'kube_cronjob_created{cronjob="failing-gregor-backup"}', values: 0x72}
      - {series: 'kube_cronjob_status_last_successful_time{cronjob="failing-gregor-backup"}', values: 600x72}
      - {series: 'kube_cronjob_status_last_schedule_time{cronjob="failing-gregor-backup"}', values: 0+300x72}
      - {series: 'kube_cronjob_next_schedule_time{cronjob="failing-gregor-backup"}', values: 3600+300x72}
      - {series: 'kube_cronjob_created{cronjob="never-gregor-backup"}', values: 0x72}
      - {series: 'kube_cronjob_status_last_schedule_time{cronjob="never-gregor-backup"}', values: 0+300x72}
      - {series: 'kube_cronjob_next_schedule_time{cronjob="never-gregor-backup"}', values: 3600+300x72}
      - {series: 'kube_cronjob_created{cronjob="hanging-gregor-backup"}', values: 0x72}
      - {series: 'kube_cronjob_status_last_successful_time{cronjob="hanging-gregor-backup"}', values: 600x72}
      - {series: 'kube_cronjob_status_last_schedule_time{cronjob="hanging-gregor-backup"}', values: 3600x72}
      - {series: 'kube_cronjob_next_schedule_time{cronjob="hanging-gregor-backup"}', values: 7200x72}
      - {series: 'kube_cronjob_created{cronjob="suspended-gregor-backup"}', values: 0x72}
      - {series: 'kube_cronjob_status_last_successful_time{cronjob="suspended-gregor-backup"}', values: 600x72}
      - {series: 'kube_cronjob_status_last_schedule_time{cronjob="suspended-gregor-backup"}', values: 0x72}
      - {series: 'kube_cronjob_created{cronjob="hourly-gregor-backup"}', values: 0x72}
      - {series: 'kube_cronjob_status_last_successful_time{cronjob="hourly-gregor-backup"}', values: 0+300x72}
      - {series: 'kube_cronjob_status_last_schedule_time{cronjob="hourly-gregor-backup"}', values: 0+300x72}
      - {series: 'kube_cronjob_next_schedule_time{cronjob="hourly-gregor-backup"}', values: 3600+300x72}
      - {series: 'kube_cronjob_created{cronjob="daily-gregor-backup"}', values: 0x72}
      - {series: 'kube_cronjob_status_last_successful_time{cronjob="daily-gregor-backup"}', values: 600x72}
      - {series: 'kube_cronjob_status_last_schedule_time{cronjob="daily-gregor-backup"}', values: 0x72}
      - {series: 'kube_cronjob_next_schedule_time{cronjob="daily-gregor-backup"}', values: 86400x72}
      - {series: 'kube_cronjob_created{cronjob="new-gregor-backup"}', values: 0x72}
      - {series: 'kube_cronjob_next_schedule_time{cronjob="new-gregor-backup"}', values: 86400x72}
      - {series: 'kube_cronjob_created{cronjob="uneven-gregor-backup"}', values: 0x72}
      - {series: 'kube_cronjob_status_last_successful_time{cronjob="uneven-gregor-backup"}', values: 600x72}
      - {series: 'kube_cronjob_status_last_schedule_time{cronjob="uneven-gregor-backup"}', values: 0x53 16200x18}
      - {series: 'kube_cronjob_next_schedule_time{cronjob="uneven-gregor-backup"}', values: 16200x53 19800x18}
      - {series: 'kube_cronjob_created{cronjob="postgres-backup"}', values: 0x72}
      - {series: 'kube_cronjob_status_last_schedule_time{cronjob="postgres-backup"}', values: 0+300x72}
      - {series: 'kube_cronjob_next_schedule_time{cronjob="postgres-backup"}', values: 3600+300x72}
    alert_rule_test:
      - {alertname: GregorBackupStopped, eval_time: 2h}
      - alertname: GregorBackupStopped
        eval_time: 5h
        exp_alerts:
          - exp_labels: {cronjob: failing-gregor-backup, severity: warning}
            exp_annotations: {summary: "The backup of failing-gregor-backup has no recent run without gaps.", runbook: "docs/guide/troubleshooting.md#the-backup-has-stopped"}
          - exp_labels: {cronjob: never-gregor-backup, severity: warning}
            exp_annotations: {summary: "The backup of never-gregor-backup has no recent run without gaps.", runbook: "docs/guide/troubleshooting.md#the-backup-has-stopped"}
          - exp_labels: {cronjob: hanging-gregor-backup, severity: warning}
            exp_annotations: {summary: "The backup of hanging-gregor-backup has no recent run without gaps.", runbook: "docs/guide/troubleshooting.md#the-backup-has-stopped"}
          - exp_labels: {cronjob: suspended-gregor-backup, severity: warning}
            exp_annotations: {summary: "The backup of suspended-gregor-backup has no recent run without gaps.", runbook: "docs/guide/troubleshooting.md#the-backup-has-stopped"}
  - name: a cluster without backups has no alert for them
    interval: 5m
    input_series:
      - {series: 'gregor_build_info{job="good",instance="node1"}', values: 1x72}
    alert_rule_test:
      - {alertname: GregorBackupStopped, eval_time: 5h}
  - name: GregorMirrorDown
    interval: 1m
    input_series:
      - {series: 'gregor_mirror_copied_bytes_total{job="bad",instance="a"}', values: 0x5 stale}
      - {series: 'up{job="never-gregor-mirror",instance="a"}', values: 0x30}
      - {series: 'gregor_mirror_copied_bytes_total{job="good",instance="a"}', values: 0x5 stale}
      - {series: 'gregor_mirror_copied_bytes_total{job="good",instance="b"}', values: _x7 0x23}
      - {series: 'up{job="other",instance="a"}', values: 0x30}
    alert_rule_test:
      - alertname: GregorMirrorDown
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: bad, severity: warning}
            exp_annotations: {summary: "The mirror bad does not run.", runbook: "docs/guide/troubleshooting.md#the-mirror-does-not-follow"}
          - exp_labels: {job: never-gregor-mirror, severity: warning}
            exp_annotations: {summary: "The mirror never-gregor-mirror does not run.", runbook: "docs/guide/troubleshooting.md#the-mirror-does-not-follow"}
  - name: GregorMirrorStopped
    interval: 1m
    input_series:
      - {series: 'gregor_mirror_topics{job="bad",state="stopped"}', values: 0x5 1x25}
      - {series: 'gregor_mirror_topics{job="good",state="orphaned"}', values: 1x30}
      - {series: 'gregor_mirror_topics{job="good",state="switching"}', values: 0x27 1x3}
    alert_rule_test:
      - alertname: GregorMirrorStopped
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: bad, state: stopped, severity: warning}
            exp_annotations: {summary: "The mirror bad has topics that are stopped.", runbook: "docs/guide/troubleshooting.md#the-mirror-does-not-follow"}
  - name: GregorMirrorBehind
    interval: 1m
    input_series:
      - {series: 'gregor_mirror_topics{job="bad",state="behind"}', values: 0x5 1x25}
      - {series: 'gregor_mirror_topics{job="good",state="behind"}', values: 0x27 1x3}
      - {series: 'gregor_mirror_topics{job="good",state="moved"}', values: 1x30}
    alert_rule_test:
      - alertname: GregorMirrorBehind
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: bad, severity: warning}
            exp_annotations: {summary: "The mirror bad does not keep up with its source.", runbook: "docs/guide/troubleshooting.md#the-mirror-does-not-follow"}
  - name: GregorMirrorOffsetsBehind
    interval: 1m
    input_series:
      - {series: 'gregor_mirror_topics{job="bad",state="offsets-behind"}', values: 0x5 1x25}
      - {series: 'gregor_mirror_topics{job="good",state="offsets-behind"}', values: 0x27 1x3}
      - {series: 'gregor_mirror_topics{job="good",state="moved"}', values: 1x30}
    alert_rule_test:
      - alertname: GregorMirrorOffsetsBehind
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: bad, severity: warning}
            exp_annotations: {summary: "The mirror bad does not copy the offsets of groups.", runbook: "docs/guide/troubleshooting.md#the-mirror-does-not-follow"}
  - name: GregorCertificateExpires
    interval: 1m
    input_series:
      - {series: 'gregor_tls_certificate_expiry_timestamp_seconds{job="bad",instance="node1",listener="CLIENTS"}', values: 1123200x30}
      - {series: 'gregor_tls_certificate_expiry_timestamp_seconds{job="good",instance="node1",listener="CLIENTS"}', values: 1296000x30}
    alert_rule_test:
      - alertname: GregorCertificateExpires
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, listener: CLIENTS, severity: warning}
            exp_annotations: {summary: "The certificate of CLIENTS on node1 ends within 14 days.", runbook: "docs/guide/troubleshooting.md#certificates-and-logins"}
  - name: GregorCompactionFails
    interval: 1m
    input_series:
      - {series: 'kafka_log_logcleanermanager_uncleanable_partitions_count{job="bad",instance="node1"}', values: 1x60}
      - {series: 'kafka_log_logcleanermanager_uncleanable_partitions_count{job="good",instance="node1"}', values: 0x60}
    alert_rule_test:
      - alertname: GregorCompactionFails
        eval_time: 40m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, severity: warning}
            exp_annotations: {summary: "node1 cannot compact a log, which grows.", runbook: "docs/guide/troubleshooting.md#background-work"}
  - name: GregorBackgroundWorkBehind
    interval: 1m
    input_series:
      - {series: 'gregor_background_overdue_seconds{job="bad",instance="node1",work="retention"}', values: 0+60x60}
      - {series: 'gregor_background_overdue_seconds{job="good",instance="node1",work="retention"}', values: 2x60}
    alert_rule_test:
      - alertname: GregorBackgroundWorkBehind
        eval_time: 40m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, work: retention, severity: warning}
            exp_annotations: {summary: "The retention work of node1 fails or hangs.", runbook: "docs/guide/troubleshooting.md#background-work"}
  - name: GregorBackgroundWorkFails
    interval: 1m
    input_series:
      - {series: 'gregor_background_failures_total{job="bad",instance="node1",work="move"}', values: 0x10 1x50}
      - {series: 'gregor_background_failures_total{job="good",instance="node1",work="move"}', values: 3x60}
    alert_rule_test:
      - alertname: GregorBackgroundWorkFails
        eval_time: 40m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, work: move, severity: warning}
            exp_annotations: {summary: "The move work of node1 has failed.", runbook: "docs/guide/troubleshooting.md#background-work"}
  - name: GregorCertificateRefused
    interval: 1m
    input_series:
      - {series: 'gregor_tls_certificate_refused{job="bad",instance="node1",listener="CLIENTS"}', values: 1x30}
      - {series: 'gregor_tls_certificate_refused{job="good",instance="node1",listener="CLIENTS"}', values: 0x30}
    alert_rule_test:
      - alertname: GregorCertificateRefused
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, listener: CLIENTS, severity: warning}
            exp_annotations: {summary: "node1 cannot use the new certificate of CLIENTS.", runbook: "docs/guide/troubleshooting.md#certificates-and-logins"}
  - name: GregorHandshakesFail
    interval: 1m
    input_series:
      - {series: 'gregor_tls_failed_handshakes{job="bad",instance="node1"}', values: 0+120x30}
      - {series: 'gregor_tls_failed_handshakes{job="good",instance="node1"}', values: 0+30x30}
    alert_rule_test:
      - alertname: GregorHandshakesFail
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, severity: warning}
            exp_annotations: {summary: "More than one TLS handshake a second fails on node1.", runbook: "docs/guide/troubleshooting.md#certificates-and-logins"}
  - name: GregorLoginsFail
    interval: 1m
    input_series:
      - {series: 'kafka_server_socket_server_metrics_failed_authentication_total{job="bad",instance="node1",listener="CLIENTS"}', values: 0+120x30}
      - {series: 'kafka_server_socket_server_metrics_failed_authentication_total{job="good",instance="node1",listener="CLIENTS"}', values: 0+30x30}
    alert_rule_test:
      - alertname: GregorLoginsFail
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, listener: CLIENTS, severity: warning}
            exp_annotations: {summary: "More than one login a second fails on the listener CLIENTS of bad.", runbook: "docs/guide/troubleshooting.md#certificates-and-logins"}
  - name: GregorRequestsDenied
    interval: 1m
    input_series:
      - {series: 'gregor_authorizer_decisions_total{job="bad",instance="node1",result="denied"}', values: 0+120x30}
      - {series: 'gregor_authorizer_decisions_total{job="good",instance="node1",result="denied"}', values: 0+30x30}
      - {series: 'gregor_authorizer_decisions_total{job="bad",instance="node1",result="allowed"}', values: 0+600x30}
      - {series: 'gregor_authorizer_decisions_total{job="good",instance="node1",result="allowed"}', values: 0+600x30}
    alert_rule_test:
      - alertname: GregorRequestsDenied
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: bad, severity: warning}
            exp_annotations: {summary: "bad denies more than one request a second.", runbook: "docs/guide/troubleshooting.md#certificates-and-logins"}
  # What increase() misses. Each alert ends after ten minutes.
  - name: a replaced pod has counted before its first scrape
    interval: 1m
    input_series:
      - {series: 'kafka_controller_kafkacontroller_metadataerrorcount{job="bad",instance="node1"}', values: _x30 3x30}
      - {series: 'gregor_controller_leaders_lost_total{job="bad",instance="node1"}', values: _x30 3x30}
      - {series: 'kafka_controller_controllerstats_uncleanleaderelections_total{job="bad",instance="node1"}', values: _x30 3x30}
      - {series: 'gregor_replica_truncated_records_total{job="bad",instance="node1",state="committed"}', values: _x30 3x30}
      - {series: 'gregor_replica_dropped_logs_total{job="bad",instance="node1"}', values: _x30 3x30}
      - {series: 'gregor_sharegroup_dead_letters_lost_total{job="bad",instance="node1",sharegroup="senders"}', values: _x30 3x30}
    alert_rule_test:
      - alertname: GregorMetadataErrors
        eval_time: 35m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, severity: warning}
            exp_annotations: {summary: "A decision of the controller node1 has failed.", runbook: "docs/guide/troubleshooting.md#controllers"}
      - {alertname: GregorMetadataErrors, eval_time: 45m}
      - alertname: GregorLeadersLost
        eval_time: 35m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, severity: warning}
            exp_annotations: {summary: "A failure has left partitions of bad without a leader.", runbook: "docs/guide/troubleshooting.md#a-partition-has-no-leader"}
      - {alertname: GregorLeadersLost, eval_time: 45m}
      - alertname: GregorUncleanElection
        eval_time: 35m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, severity: critical}
            exp_annotations: {summary: "A new leader in bad may be missing records.", runbook: "docs/guide/troubleshooting.md#replication"}
      - {alertname: GregorUncleanElection, eval_time: 45m}
      - alertname: GregorRecordsTruncated
        eval_time: 35m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, state: committed, severity: critical}
            exp_annotations: {summary: "node1 has removed records that were or may have been acknowledged.", runbook: "docs/guide/troubleshooting.md#replication"}
      - {alertname: GregorRecordsTruncated, eval_time: 45m}
      - alertname: GregorLogDropped
        eval_time: 35m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, severity: warning}
            exp_annotations: {summary: "node1 has dropped the log of a replica.", runbook: "docs/guide/troubleshooting.md#replication"}
      - {alertname: GregorLogDropped, eval_time: 45m}
      - alertname: GregorDeadLettersLost
        eval_time: 35m
        exp_alerts:
          - exp_labels: {job: bad, sharegroup: senders, severity: critical}
            exp_annotations: {summary: "The share group senders has given up dead letters.", runbook: "docs/guide/troubleshooting.md#groups-and-queues"}
      - {alertname: GregorDeadLettersLost, eval_time: 45m}
  - name: a series has one sample
    interval: 1m
    input_series:
      - {series: 'gregor_replica_truncated_records_total{job="bad",instance="node1",state="committed"}', values: _x30 3 stale}
    alert_rule_test:
      - alertname: GregorRecordsTruncated
        eval_time: 35m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, state: committed, severity: critical}
            exp_annotations: {summary: "node1 has removed records that were or may have been acknowledged.", runbook: "docs/guide/troubleshooting.md#replication"}
      - {alertname: GregorRecordsTruncated, eval_time: 45m}
  - name: a restarted process has counted as much as the one before
    interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{job="bad",instance="node1"}', values: 0x29 1790x30}
      - {series: 'kafka_controller_kafkacontroller_metadataerrorcount{job="bad",instance="node1"}', values: 3x60}
      - {series: 'gregor_controller_leaders_lost_total{job="bad",instance="node1"}', values: 3x60}
      - {series: 'kafka_controller_controllerstats_uncleanleaderelections_total{job="bad",instance="node1"}', values: 3x60}
      - {series: 'gregor_replica_truncated_records_total{job="bad",instance="node1",state="committed"}', values: 3x60}
      - {series: 'gregor_replica_dropped_logs_total{job="bad",instance="node1"}', values: 3x60}
      - {series: 'gregor_sharegroup_dead_letters_lost_total{job="bad",instance="node1",sharegroup="senders"}', values: 3x60}
    alert_rule_test:
      - alertname: GregorMetadataErrors
        eval_time: 35m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, severity: warning}
            exp_annotations: {summary: "A decision of the controller node1 has failed.", runbook: "docs/guide/troubleshooting.md#controllers"}
      - {alertname: GregorMetadataErrors, eval_time: 45m}
      - alertname: GregorLeadersLost
        eval_time: 35m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, severity: warning}
            exp_annotations: {summary: "A failure has left partitions of bad without a leader.", runbook: "docs/guide/troubleshooting.md#a-partition-has-no-leader"}
      - {alertname: GregorLeadersLost, eval_time: 45m}
      - alertname: GregorUncleanElection
        eval_time: 35m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, severity: critical}
            exp_annotations: {summary: "A new leader in bad may be missing records.", runbook: "docs/guide/troubleshooting.md#replication"}
      - {alertname: GregorUncleanElection, eval_time: 45m}
      - alertname: GregorRecordsTruncated
        eval_time: 35m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, state: committed, severity: critical}
            exp_annotations: {summary: "node1 has removed records that were or may have been acknowledged.", runbook: "docs/guide/troubleshooting.md#replication"}
      - {alertname: GregorRecordsTruncated, eval_time: 45m}
      - alertname: GregorLogDropped
        eval_time: 35m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, severity: warning}
            exp_annotations: {summary: "node1 has dropped the log of a replica.", runbook: "docs/guide/troubleshooting.md#replication"}
      - {alertname: GregorLogDropped, eval_time: 45m}
      - alertname: GregorDeadLettersLost
        eval_time: 35m
        exp_alerts:
          - exp_labels: {job: bad, sharegroup: senders, severity: critical}
            exp_annotations: {summary: "The share group senders has given up dead letters.", runbook: "docs/guide/troubleshooting.md#groups-and-queues"}
      - {alertname: GregorDeadLettersLost, eval_time: 45m}
  - name: a counter has grown while scrapes failed
    interval: 1m
    input_series:
      - {series: 'gregor_replica_truncated_records_total{job="bad",instance="node1",state="committed"}', values: 3x10 stale _x18 4x30}
    alert_rule_test:
      - alertname: GregorRecordsTruncated
        eval_time: 35m
        exp_alerts:
          - exp_labels: {job: bad, instance: node1, state: committed, severity: critical}
            exp_annotations: {summary: "node1 has removed records that were or may have been acknowledged.", runbook: "docs/guide/troubleshooting.md#replication"}
      - {alertname: GregorRecordsTruncated, eval_time: 45m}
  - name: an old count stays quiet after failed scrapes
    interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{job="good",instance="node1"}', values: 0x60}
      - {series: 'kafka_controller_kafkacontroller_metadataerrorcount{job="good",instance="node1"}', values: 3x20 stale _x8 3x30}
      - {series: 'gregor_controller_leaders_lost_total{job="good",instance="node1"}', values: 3x20 stale _x8 3x30}
      - {series: 'kafka_controller_controllerstats_uncleanleaderelections_total{job="good",instance="node1"}', values: 3x20 stale _x8 3x30}
      - {series: 'gregor_replica_truncated_records_total{job="good",instance="node1",state="committed"}', values: 3x20 stale _x8 3x30}
      - {series: 'gregor_replica_dropped_logs_total{job="good",instance="node1"}', values: 3x20 stale _x8 3x30}
      - {series: 'gregor_sharegroup_dead_letters_lost_total{job="good",instance="node1",sharegroup="senders"}', values: 3x20 stale _x8 3x30}
    alert_rule_test:
      - {alertname: GregorMetadataErrors, eval_time: 35m}
      - {alertname: GregorLeadersLost, eval_time: 35m}
      - {alertname: GregorUncleanElection, eval_time: 35m}
      - {alertname: GregorRecordsTruncated, eval_time: 35m}
      - {alertname: GregorLogDropped, eval_time: 35m}
      - {alertname: GregorDeadLettersLost, eval_time: 35m}
