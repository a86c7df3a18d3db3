# The default format, and the old spelling of the lists.
whitelistObjectNames:
  - kafka.log:type=Log,topic=orders,*
  - kafka.cluster:type=Partition,topic=ord?rs,*
  - kafka.server:type=BrokerTopicMetrics,name=*InPerSec,topic=orders
  - kafka.server:type=ReplicaFetcherManager,name=MaxLag,*
blacklistObjectNames: ["*:name=RetentionSizeInPercent,*"]
