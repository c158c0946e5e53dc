# Alert rules for the operator. rules.yml, for the nodes, is a copy of deploy/prometheus/rules.yml.
groups:
  - name: ottla-operator
    rules:
      - alert: OperatorDown
        expr: absent(up{job="ottla-operator"} == 1)
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "The Ottla operator is not running, so deleted Kafka pods are not replaced"}
      - alert: ResourcesNotReady
        expr: max by (namespace, kind) (ottla_operator_resources{ready="false"}) > 0
        for: 30m
        labels: {severity: warning}
        annotations: {summary: "{{ $value }} resources of kind {{ $labels.kind }} are not ready"}
