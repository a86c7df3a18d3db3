# Alerts for gregor. All nodes of a cluster must have the same label job, and other clusters another.
# The annotation runbook names the fix: a page of the source tree, which the packages install in /usr/share/doc/gregor.
#
# increase() misses what a process counts before its first scrape. So a rule for a rare event has three parts: the counter
# has grown, it differs from the last value of its series or is new, or it is above 0 in a process that has just started.
groups:
  - name: gregor-nodes
    rules:
      # The second part leaves out the jobs of other programs.
      - alert: GregorNodeDown
        expr: up == 0 and on (job) last_over_time(gregor_build_info[1d])
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}."
          runbook: docs/guide/troubleshooting.md#the-node-does-not-start
      # A target that service discovery has dropped has no series up. After a day, only the loss of all clusters is reported.
      - alert: GregorTargetsGone
        expr: |
          group by (job) (last_over_time(gregor_build_info[1d])) unless on (job) up
          or absent(last_over_time(gregor_build_info[1d]))
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus finds no node of {{ or $labels.job `gregor` }}."
          runbook: docs/guide/troubleshooting.md#no-metrics
      - alert: GregorNodeRestartsOften
        expr: changes(process_start_time_seconds[15m]) > 2 and on (job, instance) gregor_build_info
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has restarted more than twice in 15 minutes."
          runbook: docs/guide/troubleshooting.md#the-node-does-not-start
      - alert: GregorBrokerFenced
        expr: max by (job) (kafka_controller_kafkacontroller_fencedbrokercount) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A broker of {{ $labels.job }} is down."
          runbook: docs/guide/troubleshooting.md#the-node-does-not-start
      - alert: GregorDiskFailed
        expr: kafka_log_logmanager_offlinelogdirectorycount > 0
        labels: {severity: critical}
        annotations:
          summary: "A log directory of {{ $labels.instance }} has failed."
          runbook: docs/guide/troubleshooting.md#disks
      - alert: GregorDiskNearlyFull
        expr: gregor_log_directory_free_bytes < 0.1 * gregor_log_directory_total_bytes
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Less than 10 % of {{ $labels.directory }} on {{ $labels.instance }} is free."
          runbook: docs/guide/troubleshooting.md#disks
      # The rule compares the least free space of successive hours, because retention frees space in steps. It takes the
      # slowest loss of the last two hours, which a reassignment of up to an hour does not change. The second part needs three
      # hours of history, and a disk that is fuller than in the day before those, as it is not after a daily deletion.
      - alert: GregorDiskFillsUp
        expr: |
          min_over_time(gregor_log_directory_free_bytes[1h]) < 24 * min_over_time((
            min_over_time(gregor_log_directory_free_bytes[1h] offset 1h) - min_over_time(gregor_log_directory_free_bytes[1h])
          )[2h:5m])
          and min_over_time(gregor_log_directory_free_bytes[1h])
            < min_over_time(gregor_log_directory_free_bytes[1d] offset 3h) - 0.01 * gregor_log_directory_total_bytes
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "At its present pace, {{ $labels.directory }} on {{ $labels.instance }} is full within a day."
          runbook: docs/guide/troubleshooting.md#disks
      - alert: GregorDiskFull
        expr: gregor_log_directories_full > 0
        labels: {severity: critical}
        annotations:
          summary: "A log directory of {{ $labels.instance }} is full, and refuses records."
          runbook: docs/guide/troubleshooting.md#disks
      - alert: GregorClientStateGrows
        expr: gregor_client_state_bytes > 0.5 * (gregor_client_state_limit_bytes > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.table }} on {{ $labels.instance }} take more than half of their memory."
          runbook: docs/guide/troubleshooting.md#too-many-producers-or-groups
      - alert: GregorClientStateRefused
        expr: increase(gregor_client_state_refusals_total[10m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses new {{ $labels.table }} of an application."
          runbook: docs/guide/troubleshooting.md#too-many-producers-or-groups
      - alert: GregorBrokerImpaired
        expr: gregor_broker_impaired > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is impaired: {{ $labels.cause }}."
          runbook: docs/guide/troubleshooting.md#one-slow-broker
      # An impaired broker can delay the writes on all others, and has its own alert.
      - alert: GregorProduceSlow
        expr: >-
          kafka_network_requestmetrics_totaltimems{request="Produce",quantile="0.99"} > 1000
          unless on (job) gregor_broker_impaired > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "More than 1 % of the Produce requests on {{ $labels.instance }} take over a second."
          runbook: docs/guide/troubleshooting.md#slowness
  - name: gregor-controllers
    rules:
      # The second part holds if only brokers answer.
      - alert: GregorNoActiveController
        expr: |
          sum by (job) (kafka_controller_kafkacontroller_activecontrollercount) != 1
          or group by (job) (gregor_build_info) unless group by (job) (kafka_controller_kafkacontroller_activecontrollercount)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} does not have exactly one active controller."
          runbook: docs/guide/troubleshooting.md#controllers
      # Only voters are followers. This also holds if the target of the missing controller is gone.
      - alert: GregorControllerMissing
        expr: |
          count by (job) (kafka_server_raftmetrics_current_state{current_state=~"leader|follower"})
          < max by (job) (kafka_server_raftmetrics_number_of_voters)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "A voter of {{ $labels.job }} is down, or takes no part in the quorum."
          runbook: docs/guide/troubleshooting.md#controllers
      - alert: GregorControllerWithoutVote
        expr: |
          group by (job, instance) (kafka_server_raftmetrics_current_state{current_state="observer"})
          and on (job, instance) kafka_controller_kafkacontroller_activecontrollercount
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The controller {{ $labels.instance }} is not a voter."
          runbook: docs/guide/troubleshooting.md#controllers
      - alert: GregorElectionDoesNotEnd
        expr: group by (job, instance) (kafka_server_raftmetrics_current_state{current_state=~"candidate|prospective.*|unattached.*"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} knows no leader of the quorum."
          runbook: docs/guide/troubleshooting.md#controllers
      - alert: GregorMetadataOld
        expr: kafka_server_brokermetadatametrics_last_applied_record_lag_ms > 60000
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has applied no metadata for minutes."
          runbook: docs/guide/troubleshooting.md#controllers
      - alert: GregorMetadataErrors
        expr: |
          increase(kafka_controller_kafkacontroller_metadataerrorcount[10m]) > 0
          or max_over_time(kafka_controller_kafkacontroller_metadataerrorcount[10m]) > 0
            unless max_over_time(kafka_controller_kafkacontroller_metadataerrorcount[10m])
              == last_over_time(kafka_controller_kafkacontroller_metadataerrorcount[1h] offset 10m)
          or kafka_controller_kafkacontroller_metadataerrorcount > 0 and on (job, instance) time() - process_start_time_seconds < 600
        labels: {severity: warning}
        annotations:
          summary: "A decision of the controller {{ $labels.instance }} has failed."
          runbook: docs/guide/troubleshooting.md#controllers
  - name: gregor-partitions
    rules:
      - alert: GregorPartitionsOffline
        expr: max by (job) (kafka_controller_kafkacontroller_offlinepartitionscount) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Partitions of {{ $labels.job }} have no leader."
          runbook: docs/guide/troubleshooting.md#a-partition-has-no-leader
      - alert: GregorLeadersLost
        expr: |
          increase(gregor_controller_leaders_lost_total[10m]) > 0
          or max_over_time(gregor_controller_leaders_lost_total[10m]) > 0
            unless max_over_time(gregor_controller_leaders_lost_total[10m])
              == last_over_time(gregor_controller_leaders_lost_total[1h] offset 10m)
          or gregor_controller_leaders_lost_total > 0 and on (job, instance) time() - process_start_time_seconds < 600
        labels: {severity: warning}
        annotations:
          summary: "A failure has left partitions of {{ $labels.job }} without a leader."
          runbook: docs/guide/troubleshooting.md#a-partition-has-no-leader
      - alert: GregorUnderMinISR
        expr: sum by (job) (kafka_server_replicamanager_underminisrpartitioncount) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Partitions of {{ $labels.job }} refuse records with acks=all."
          runbook: docs/guide/troubleshooting.md#a-partition-has-no-leader
      - alert: GregorRackAtRisk
        # A controller that is cut off has old metadata, so all controllers must agree.
        expr: min by (job, rack) (sum without (cause) (gregor_rack_loss_partitions{cause=~"placement|cordon"})) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The loss of rack {{ $labels.rack }} would stop partitions of {{ $labels.job }}."
          runbook: docs/guide/troubleshooting.md#replication
      - alert: GregorUnderReplicated
        expr: sum by (job) (kafka_server_replicamanager_underreplicatedpartitions) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Replicas of {{ $labels.job }} are not in sync."
          runbook: docs/guide/troubleshooting.md#replication
      - alert: GregorFollowerCannotFetch
        expr: gregor_replica_failing_fetchers > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach the leader of some partitions."
          runbook: docs/guide/troubleshooting.md#replication
      - alert: GregorUncleanElection
        expr: |
          increase(kafka_controller_controllerstats_uncleanleaderelections_total[10m]) > 0
          or max_over_time(kafka_controller_controllerstats_uncleanleaderelections_total[10m]) > 0
            unless max_over_time(kafka_controller_controllerstats_uncleanleaderelections_total[10m])
              == last_over_time(kafka_controller_controllerstats_uncleanleaderelections_total[1h] offset 10m)
          or kafka_controller_controllerstats_uncleanleaderelections_total > 0 and on (job, instance) time() - process_start_time_seconds < 600
        labels: {severity: critical}
        annotations:
          summary: "A new leader in {{ $labels.job }} may be missing records."
          runbook: docs/guide/troubleshooting.md#replication
      - alert: GregorRecordsTruncated
        expr: |
          increase(gregor_replica_truncated_records_total{state!="unacknowledged"}[10m]) > 0
          or max_over_time(gregor_replica_truncated_records_total{state!="unacknowledged"}[10m]) > 0
            unless max_over_time(gregor_replica_truncated_records_total{state!="unacknowledged"}[10m])
              == last_over_time(gregor_replica_truncated_records_total{state!="unacknowledged"}[1h] offset 10m)
          or gregor_replica_truncated_records_total{state!="unacknowledged"} > 0 and on (job, instance) time() - process_start_time_seconds < 600
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has removed records that were or may have been acknowledged."
          runbook: docs/guide/troubleshooting.md#replication
      - alert: GregorLogDropped
        expr: |
          increase(gregor_replica_dropped_logs_total[10m]) > 0
          or max_over_time(gregor_replica_dropped_logs_total[10m]) > 0
            unless max_over_time(gregor_replica_dropped_logs_total[10m])
              == last_over_time(gregor_replica_dropped_logs_total[1h] offset 10m)
          or gregor_replica_dropped_logs_total > 0 and on (job, instance) time() - process_start_time_seconds < 600
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has dropped the log of a replica."
          runbook: docs/guide/troubleshooting.md#replication
  - name: gregor-background
    rules:
      - alert: GregorCompactionFails
        expr: sum by (job, instance) (kafka_log_logcleanermanager_uncleanable_partitions_count) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot compact a log, which grows."
          runbook: docs/guide/troubleshooting.md#background-work
      - alert: GregorBackgroundWorkBehind
        expr: gregor_background_overdue_seconds > 900
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.work }} work of {{ $labels.instance }} fails or hangs."
          runbook: docs/guide/troubleshooting.md#background-work
      # A move or a scrub that has failed is not repeated, so it is never overdue.
      - alert: GregorBackgroundWorkFails
        expr: increase(gregor_background_failures_total{work=~"move|scrub"}[1h]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.work }} work of {{ $labels.instance }} has failed."
          runbook: docs/guide/troubleshooting.md#background-work
  - name: gregor-consumers
    rules:
      # A scrape of a large cluster has only some of the ages, so the rule takes the largest of several scrapes.
      # The group gregor-mirror holds the reports of a mirror, and reads nothing.
      - alert: GregorGroupBehind
        expr: max by (job, consumergroup, topic) (max_over_time(gregor_consumergroup_lag_seconds{consumergroup!="gregor-mirror"}[5m])) > 900
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The group {{ $labels.consumergroup }} is more than 15 minutes behind in {{ $labels.topic }}."
          runbook: docs/guide/troubleshooting.md#groups-and-queues
      # The gauge returns to 0 with the group's next commit, so the rule keeps the gap visible for an hour.
      - alert: GregorGroupMissedRecords
        expr: max by (job, consumergroup, topic) (max_over_time(gregor_consumergroup_deleted_records{consumergroup!="gregor-mirror"}[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Records of {{ $labels.topic }} were deleted before the group {{ $labels.consumergroup }} committed them."
          runbook: docs/guide/troubleshooting.md#groups-and-queues
      - alert: GregorQueueBehind
        expr: |
          max by (job, sharegroup, topic) (gregor_sharegroup_oldest_unacknowledged_seconds) > 900
          unless on (job, sharegroup) gregor_sharegroup_paused == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The share group {{ $labels.sharegroup }} has not finished a record of {{ $labels.topic }} for 15 minutes."
          runbook: docs/guide/troubleshooting.md#groups-and-queues
      # A share group without members has a lag, but no series of locks.
      - alert: GregorQueueHasNoMembers
        expr: |
          sum by (job, sharegroup, topic) (gregor_sharegroup_lag) > 0 unless on (job, sharegroup, topic) gregor_sharegroup_acquired
          unless on (job, sharegroup) gregor_sharegroup_paused == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "No member of the share group {{ $labels.sharegroup }} reads the records of {{ $labels.topic }}."
          runbook: docs/guide/troubleshooting.md#groups-and-queues
      # By default the first retry fails after 30 s, and the first job is given up after 7.5 minutes.
      - alert: GregorQueueJobsKeepFailing
        expr: sum by (job, sharegroup) (gregor_sharegroup_failing_jobs) >= 5 unless on (job, sharegroup) gregor_sharegroup_paused == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Most jobs of the share group {{ $labels.sharegroup }} keep failing. Stop that with gregor share pause."
          runbook: docs/guide/troubleshooting.md#groups-and-queues
      - alert: GregorQueueStaysPaused
        expr: max by (job, sharegroup) (gregor_sharegroup_paused) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The share group {{ $labels.sharegroup }} has been paused for an hour."
          runbook: docs/guide/troubleshooting.md#groups-and-queues
      - alert: GregorQueueHoldsRecordsBack
        expr: sum by (job, sharegroup, topic, reason) (gregor_sharegroup_held_bytes) > 1024 * 1024 * 1024
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Over 1 GiB of {{ $labels.topic }} exceed retention.ms, and are kept: {{ $labels.reason }} {{ $labels.sharegroup }}"
          runbook: docs/guide/troubleshooting.md#groups-and-queues
      - alert: GregorDeadLettersWait
        expr: sum by (job, sharegroup) (gregor_sharegroup_dead_letters_waiting) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The share group {{ $labels.sharegroup }} cannot write its dead letters."
          runbook: docs/guide/troubleshooting.md#groups-and-queues
      - alert: GregorDeadLettersUnsent
        expr: sum by (job, sharegroup) (gregor_sharegroup_dead_letters_unsent) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The share group {{ $labels.sharegroup }} has dead letters that nobody has redriven."
          runbook: docs/guide/troubleshooting.md#groups-and-queues
      - alert: GregorDeadLettersLost
        expr: |
          sum by (job, sharegroup) (
            increase(gregor_sharegroup_dead_letters_lost_total[10m]) > 0
            or max_over_time(gregor_sharegroup_dead_letters_lost_total[10m]) > 0
              unless max_over_time(gregor_sharegroup_dead_letters_lost_total[10m])
                == last_over_time(gregor_sharegroup_dead_letters_lost_total[1h] offset 10m)
            or gregor_sharegroup_dead_letters_lost_total > 0 and on (job, instance) time() - process_start_time_seconds < 600
          )
        labels: {severity: critical}
        annotations:
          summary: "The share group {{ $labels.sharegroup }} has given up dead letters."
          runbook: docs/guide/troubleshooting.md#groups-and-queues
  - name: gregor-tiered-storage
    rules:
      # A failure may be missing from some scrapes, and moves with the leader.
      - alert: GregorRemoteStorageFails
        expr: max by (job, activity) (max_over_time(gregor_remote_failing_partitions[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The activity {{ $labels.activity }} fails in the tiered storage of {{ $labels.job }}."
          runbook: docs/guide/troubleshooting.md#tiered-storage
      # Leave out the topics that delay their copies with remote.copy.lag.ms and remote.copy.lag.bytes.
      - alert: GregorRemoteCopiesBehind
        expr: max by (job, topic) (gregor_remote_oldest_uncopied_seconds{topic!=""}) > 900
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Segments of {{ $labels.topic }} wait for their copy to tiered storage."
          runbook: docs/guide/troubleshooting.md#tiered-storage
      - alert: GregorRemoteDeletesBehind
        expr: sum by (job) (kafka_server_brokertopicmetrics_remotedeletelagsegments{topic=""}) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Remote segments of {{ $labels.job }} wait for their deletion."
          runbook: docs/guide/troubleshooting.md#tiered-storage
  - name: gregor-backups
    rules:
      # The first two parts use the metrics of `gregor backup status`: the last run is too old, or they have vanished within a day.
      # The third uses those of kube-state-metrics for the chart's CronJob. It must succeed within its period and two hours.
      # The period is the longest of the last hours, because a schedule may be uneven. A suspended CronJob has none.
      - alert: GregorBackupStopped
        expr: |
          time() - gregor_backup_last_complete_timestamp_seconds > gregor_backup_max_age_seconds
          or (
            group by (job, instance) (last_over_time(gregor_backup_last_complete_timestamp_seconds[1d]))
            unless on (job, instance) gregor_backup_last_complete_timestamp_seconds
          )
          or time() - (kube_cronjob_status_last_successful_time or kube_cronjob_created) > 2 * 3600 + (
            max_over_time((
              kube_cronjob_next_schedule_time{cronjob=~".+-gregor-backup"} - (kube_cronjob_status_last_schedule_time or kube_cronjob_created)
            )[3h:5m])
            or 0 * kube_cronjob_created{cronjob=~".+-gregor-backup"}
          )
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The backup of {{ or $labels.cronjob $labels.instance $labels.job }} has no recent run without gaps."
          runbook: docs/guide/troubleshooting.md#the-backup-has-stopped
  - name: gregor-mirrors
    rules:
      # Its metrics have vanished within a day, or it has a target and has never served any.
      - alert: GregorMirrorDown
        expr: |
          group by (job) (last_over_time(gregor_mirror_copied_bytes_total[1d]) or up{job=~".*gregor-mirror"})
          unless on (job) gregor_mirror_copied_bytes_total
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The mirror {{ $labels.job }} does not run."
          runbook: docs/guide/troubleshooting.md#the-mirror-does-not-follow
      - alert: GregorMirrorStopped
        expr: max by (job, state) (gregor_mirror_topics{state=~"stopped|blocked|switching|split"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The mirror {{ $labels.job }} has topics that are {{ $labels.state }}."
          runbook: docs/guide/troubleshooting.md#the-mirror-does-not-follow
      - alert: GregorMirrorBehind
        expr: max by (job) (gregor_mirror_topics{state="behind"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The mirror {{ $labels.job }} does not keep up with its source."
          runbook: docs/guide/troubleshooting.md#the-mirror-does-not-follow
      - alert: GregorMirrorOffsetsBehind
        expr: min by (job) (gregor_mirror_topics{state="offsets-behind"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The mirror {{ $labels.job }} does not copy the offsets of groups."
          runbook: docs/guide/troubleshooting.md#the-mirror-does-not-follow
  - name: gregor-security
    rules:
      - alert: GregorCertificateExpires
        expr: gregor_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.listener }} on {{ $labels.instance }} ends within 14 days."
          runbook: docs/guide/troubleshooting.md#certificates-and-logins
      - alert: GregorCertificateRefused
        expr: gregor_tls_certificate_refused > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use the new certificate of {{ $labels.listener }}."
          runbook: docs/guide/troubleshooting.md#certificates-and-logins
      - alert: GregorHandshakesFail
        expr: rate(gregor_tls_failed_handshakes[5m]) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "More than one TLS handshake a second fails on {{ $labels.instance }}."
          runbook: docs/guide/troubleshooting.md#certificates-and-logins
      - alert: GregorLoginsFail
        expr: sum by (job, listener) (rate(kafka_server_socket_server_metrics_failed_authentication_total[5m])) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "More than one login a second fails on the listener {{ $labels.listener }} of {{ $labels.job }}."
          runbook: docs/guide/troubleshooting.md#certificates-and-logins
      - alert: GregorRequestsDenied
        expr: sum by (job) (rate(gregor_authorizer_decisions_total{result="denied"}[5m])) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} denies more than one request a second."
          runbook: docs/guide/troubleshooting.md#certificates-and-logins
