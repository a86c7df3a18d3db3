apiVersion: v2
name: gregor
description: A Kafka broker and KRaft controller in one Go binary
type: application
version: 0.8.0
appVersion: dev # the default tag of the image
kubeVersion: ">=1.28.0-0" # for the label apps.kubernetes.io/pod-index
annotations:
  gregor/image: localhost/gregor # the default repository. Unlike values.yaml, it is not replaced by --reuse-values
