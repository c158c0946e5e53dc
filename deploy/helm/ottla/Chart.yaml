apiVersion: v2
name: ottla
description: The Ottla operator, for Strimzi's custom resources, and optionally a Kafka cluster
type: application
version: 0.3.0
appVersion: 0.3.0
kubeVersion: ">=1.33.0-0"
keywords: [kafka, strimzi, operator]
