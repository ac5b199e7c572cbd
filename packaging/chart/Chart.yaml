apiVersion: v2
name: walrus
description: A Kafka-compatible distributed log
type: application
version: 0.6.2
appVersion: 0.6.2
kubeVersion: ">=1.32.0-0"
