apiVersion: v2
name: walrus
description: A Kafka-compatible distributed log
type: application
version: 0.9.0
appVersion: 0.9.0
kubeVersion: ">=1.32.0-0"
