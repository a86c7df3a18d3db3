# Each feature of a rule, for beans that both servers have.
lowercaseOutputName: true
lowercaseOutputLabelNames: true
excludeObjectNames: ["java*:*", "kafka.log:name=RetentionSizeInPercent,*"]
rules:
  - pattern: 'kafka.server<type=(BrokerTopicMetrics), name=(\w+In|BytesOut)PerSec, (topic)=(orders)><>Count'
    name: kafka_$1_$2_total
    type: COUNTER
    help: Meter $2
    labels: {$3: $4, Empty: "", Fixed: 'a "b"'}
  - pattern: 'name=(Isr\w+|Unclean\w+)PerSec><>Count'
    name: without_ending_$1
    type: COUNTER
  - pattern: 'name=BytesInPerSec><>(\w+_rate)'
    name: bytes_in_$1
    attrNameSnakeCase: true
    type: GAUGE
  - pattern: 'kafka.log<type=Log, name=(?<what>\w+), topic=orders, partition=(\d+)><>Value'
    name: log.${what}__kilo
    valueFactor: 0.001
    cache: true
    labels: {Partition: $2}
  - pattern: 'name=RequestsPerSec, request=Produce, version=(\d+)><>Count'
    name: produce_requests
    labels: {version: $1}
  - pattern: 'name=TotalTimeMs, request=Produce><>(\d+)thPercentile'
    name: produce_time
    type: GAUGE
    labels: {quantile: 0.$1}
  - pattern: 'name=TotalTimeMs, request=Produce><>(Mean|Max):'
    name: produce_time_$1
  - pattern: 'type=raft-metrics><>current-state: ([a-z]+)'
    name: quorum_state
    value: 1
    labels: {state: $1}
  - pattern: 'name=BrokerState><>Value: 3$'
    name: running_total
    type: GAUGE
  - pattern: 'name=ClusterId><>Value'
    name: text_is_left_out
  - pattern: 'name=(UnderReplicatedPartitions|OfflineReplicaCount)><>Value'
    name: equal_labels
  - pattern: 'type=KafkaController, name=(Active|Global|Offline|Fenced)\w+><>Value'
  - pattern: 'type=(LogCleaner|LogCleanerManager), name=(DeadThreadCount|max-dirty-percent)><>Value'
    name: $1_$2
