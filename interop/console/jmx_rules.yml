# Rules that use each feature of the JMX exporter, for test_jmx_exporter.py.
lowercaseOutputLabelNames: yes
whitelistObjectNames:
  - "kafka.log:type=Log,name=Log*Offset,topic=orders,*"
  - "kafka.cluster:topic=orders,type=Partition,name=ReplicasCount,partition=?"
  - "kafka.s*:type=BrokerTopicMetrics,name=MessagesInPerSec,topic=orders"
  - "kafka.network:type=RequestMetrics,name=TotalTimeMs,request=Produce"
  - "kafka.controller:type=KafkaController,name=Active*Count"
  - "kafka.server:type=raft-metrics"
blacklistObjectNames: ["kafka.log:partition=2,*"]
rules:
  - pattern: kafka.log<type=Log, name=(?<which>LogEnd)Offset, (\w+)=(.+), partition=(\d+)><>Value
    name: x-${which}..offset
    type: COUNTER
    valueFactor: 0.5
    labels: {"$2": "$3", Part-Number: "p$4", empty: ""}
  - pattern: 'name=LogStartOffset, .*partition=(\d)><>Value: (.*)'
    name: x_start_total
    type: GAUGE
    cache: true
    labels: {partition: "$1", seen: "$2"}
  - pattern: kafka.cluster<.*><>value
    attrNameSnakeCase: true
  - pattern: 'MessagesInPerSec.*<>Count: (\d+)'
    name: x_records_total
    type: COUNTER
    value: 1$1
  - pattern: MessagesInPerSec.*<>(\w+_rate)
    attrNameSnakeCase: true
    name: x_$1
    value: 7
  - pattern: 'TotalTimeMs.*<>(?!Count)(\w+):'
    name: x_time_info
    value: 1
    labels: {attribute: "$1"}
  - pattern: kafka.controller<
    name: x_twice
  - pattern: 'raft-metrics><>(current-state): (\w+)'
    name: x_state
    value: 1
    labels: {$1: "$2"}
  - pattern: 'raft-metrics><>current-leader: (.+)'
    name: x_leader
    labels: {text: "$1"}
