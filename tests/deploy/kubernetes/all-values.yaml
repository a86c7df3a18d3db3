# For check_all_values in rendered.sh.
fullnameOverride: events
commonLabels: {team: data}
podLabels: {tier: backend}
podAnnotations: {mesh: "yes"}
priorityClassName: high
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: disk, operator: Exists}]}]}
brokers: {topologySpreadConstraints: [{topologyKey: rack}]}
controllers: {replicas: 3}
racks: {enabled: true}
tls: {secret: tls}
auth: {secret: users, superUsers: [ann@example.com, "Group:/ops"]}
external: {enabled: true, type: LoadBalancer, host: kafka-%d.example.com, loadBalancerSourceRanges: [10.0.0.0/8]}
metrics: {secret: scraper}
config: {gregor.http.ssl.enable: true}
serviceMonitor: {enabled: true, endpoint: {interval: 15s, relabelings: [{targetLabel: team, replacement: data}]}}
serviceAccount: {create: true}
extraEnv: [{name: EXTRA, value: "1"}]
extraEnvFrom: [{configMapRef: {name: extra}}]
extraVolumes: [{name: extra, emptyDir: {}}]
extraVolumeMounts: [{name: extra, mountPath: /mnt/extra}]
jobs: {annotations: {job: "yes"}, podAnnotations: {mesh: "no"}}
tieredStorage: {url: "s3://bucket/prefix", secret: store}
backup: {url: "s3://vault/kafka", secret: vault, schedule: "5 3 * * *", suspend: true, keep: 30d, resources: {limits: {memory: 2Gi}}}
console: {enabled: true, readOnly: true, tlsSecret: https, allowedHosts: [console.example.com]}
topics:
  - {name: orders, partitions: 12, config: {retention.ms: 86400000, cleanup.policy: "compact,delete"}}
acls:
  - {principal: "User:CN=O'Neil, O=Shop", operations: [write, describe], transactionalId: $HOME *, prefixed: true}
  - {principal: "User:bob", operations: [alter], cluster: true, permission: deny}
