apiVersion: v2
name: walrus
description: A Kafka-compatible distributed log
type: application
version: 0.6.1
appVersion: 0.6.1
kubeVersion: ">=1.32.0-0"
