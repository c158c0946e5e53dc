# The custom resources, from which templates/crds.yaml makes the definitions and templates/rbac.yaml the rules.
#
# `spec` types only the fields whose mistakes are best rejected by `kubectl apply`. All others are kept, and the
# operator checks them and reports in the resource's conditions. Columns are [name, type, JSON path].
kafka.strimzi.io:
  versions: [v1, v1beta2] # The first is stored.
  categories: [strimzi, ottla]
  kinds:
    Kafka:
      plural: kafkas
      shortNames: [k]
      description: A Kafka cluster. Its nodes are described by KafkaNodePools.
      required: [kafka]
      spec:
        kafka: &open {type: object, x-kubernetes-preserve-unknown-fields: true}
      columns:
        - [Warnings, string, '.status.conditions[?(@.type=="Warning")].status']
        - [Kafka version, string, .status.kafkaVersion]
        - [Metadata version, string, .status.kafkaMetadataVersion]
    KafkaNodePool:
      plural: kafkanodepools
      shortNames: [knp]
      description: Nodes of a Kafka cluster that have the same roles, storage and resources.
      required: [replicas, roles, storage]
      spec:
        replicas: &count {type: integer, minimum: 0}
        roles: {type: array, minItems: 1, items: {type: string, enum: [controller, broker]}}
        storage: *open
      scale: &replicas
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.replicas
        labelSelectorPath: .status.labelSelector
      hasNoReadyColumn: true
      columns:
        - &cluster [Cluster, string, '.metadata.labels.strimzi\.io/cluster']
        - &desired [Desired replicas, integer, .spec.replicas]
        - [Roles, string, .status.roles]
        - [Node IDs, string, .status.nodeIds]
    KafkaTopic:
      plural: kafkatopics
      shortNames: [kt]
      description: A topic.
      spec:
        topicName: &text {type: string}
        partitions: &positive {type: integer, minimum: 1}
        replicas: {type: integer, minimum: 1, maximum: 32767}
        config: *open
      columns:
        - *cluster
        - [Partitions, integer, .spec.partitions]
        - [Replication factor, integer, .spec.replicas]
    KafkaUser:
      plural: kafkausers
      shortNames: [ku]
      description: A user with credentials, ACLs and quotas.
      spec: {authentication: *open, authorization: *open, quotas: *open}
      columns:
        - *cluster
        - [Authentication, string, .spec.authentication.type]
        - [Authorization, string, .spec.authorization.type]
    KafkaConnect:
      plural: kafkaconnects
      shortNames: [kc]
      description: A cluster of Kafka Connect workers.
      spec: {replicas: *count, bootstrapServers: *text, config: *open}
      scale: *replicas
      columns: [*desired]
    KafkaConnector:
      plural: kafkaconnectors
      shortNames: [kctr]
      description: A source or sink connector.
      spec:
        class: *text
        tasksMax: *positive
        state: {type: string, enum: [running, paused, stopped]}
        config: *open
      scale: {specReplicasPath: .spec.tasksMax, statusReplicasPath: .status.tasksMax}
      columns:
        - *cluster
        - [Connector class, string, .spec.class]
        - [Max tasks, integer, .spec.tasksMax]
    KafkaMirrorMaker2:
      plural: kafkamirrormaker2s
      shortNames: [kmm2]
      description: Mirroring of topics and consumer groups between clusters.
      spec: {replicas: *count, mirrors: &objects {type: array, items: *open}}
      scale: *replicas
      columns: [*desired]
    KafkaBridge:
      plural: kafkabridges
      shortNames: [kb]
      description: Strimzi's HTTP bridge. Ottla does not run it, and says so in the resource's status.
      spec: {replicas: *count}
      scale: *replicas
      columns: [*desired]
    KafkaRebalance:
      plural: kafkarebalances
      shortNames: [kr]
      description: A proposal to move partition replicas between brokers, and its execution.
      spec:
        mode: {type: string, enum: [full, add-brokers, remove-brokers, remove-disks]}
        brokers: {type: array, items: {type: integer}}
      hasNoReadyColumn: true
      columns:
        - *cluster
        - [Status, string, ".status.conditions[0].type"]
ottla.io:
  versions: [v1]
  categories: [ottla]
  kinds:
    KafkaBinding:
      plural: kafkabindings
      description: A Secret with the address, credentials and CA certificate of a cluster, for an application.
      required: [cluster]
      spec:
        cluster:
          type: object
          x-kubernetes-preserve-unknown-fields: true
          required: [name]
          properties: {name: *text, namespace: *text}
        listener: *text
        secretName: *text
        acls: *objects
      columns:
        - [Cluster, string, .spec.cluster.name]
        - [Secret, string, .status.secret]
    KafkaBindingPolicy:
      plural: kafkabindingpolicies
      description: Which namespaces may bind to a cluster, and with which permissions.
      required: [namespaces]
      spec:
        namespaces: {type: array, items: *text}
        acls: *objects
        quotas: *open
      columns:
        - *cluster
        - [Namespaces, string, .spec.namespaces]
    KafkaBackup:
      plural: kafkabackups
      description: A backup of a cluster to an object store or a volume, once or on a schedule.
      required: [url]
      spec: {url: *text, schedule: *text, suspend: &flag {type: boolean}, retention: *open}
      columns:
        - *cluster
        - [Schedule, string, .spec.schedule]
        - [Last backup, date, .status.lastSuccessfulTime]
    KafkaRestore:
      plural: kafkarestores
      description: A restore of a backup, or of some of its topics, into a cluster.
      required: [url]
      spec: {url: *text, topics: *objects, replicas: *positive, dryRun: *flag}
      columns:
        - *cluster
        - [Completed, date, .status.completionTime]
    KafkaMirrorLink:
      plural: kafkamirrorlinks
      description: A mirror link, which replicates another cluster into this one with the same offsets.
      required: [source]
      spec:
        name: *text
        source: *open
        state: {type: string, enum: [mirroring, paused, promoted, failedOver]}
        fence: *flag
        deletionPolicy: &policy {type: string, enum: [Retain, Delete]}
      columns:
        - *cluster
        - [Phase, string, .status.phase]
        - [Lag, integer, .status.lagRecords]
    KafkaQueue:
      plural: kafkaqueues
      description: A queue with its topic, dead letter topic and push subscription.
      spec:
        name: *text
        tenant: *text
        topic: *text
        partitions: *positive
        config: *open
        configFrom: *open
        deletionPolicy: *policy
      columns:
        - *cluster
        - &standby [Standby, string, '.status.conditions[?(@.type=="Standby")].status']
    KafkaTenant:
      plural: kafkatenants
      description: A virtual cluster with its own names, users, ACLs and limits.
      spec: {name: *text, admin: *open, config: *open, suspended: *flag, adopt: *flag, deletionPolicy: *policy}
      columns:
        - *cluster
        - [State, string, .status.state]
        - *standby
