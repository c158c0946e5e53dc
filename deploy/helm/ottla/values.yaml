# The image of brokers, controllers, Connect workers and backup jobs. `cargo xtask image` builds both images; no
# registry has them, so load them into your nodes or push them and set the repositories.
image:
  repository: ottla
  tag: "" # The chart's appVersion, if empty.
  pullPolicy: IfNotPresent # For both images.
  pullSecrets: [] # Names of Secrets, which have to exist in each namespace that runs pods.

# The operator always watches the release's namespace, and these too. They have to exist.
watchNamespaces: []
watchAnyNamespace: false
clusterDomain: cluster.local

operator:
  image:
    repository: ottla-operator
    tag: "" # The chart's appVersion, if empty.
  replicas: 1 # One is the leader; others stand by.
  logLevel: info
  logFormat: text
  resyncSeconds: 0 # If positive, how often to revert changes that were made directly in Kafka.
  resources:
    requests: {cpu: 10m, memory: 64Mi}
    limits: {memory: 512Mi}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""

crds:
  install: true # Definitions that exist and belong to Strimzi or another release are never changed.

rbac:
  create: true
  readNodes: true # A ClusterRole to get Nodes, which only racks and nodeport listeners need.
  # With watchNamespaces: a ClusterRole, confined to them by an admission policy, without which finalizers would block
  # the deletion of such a namespace.
  removeFinalizers: true

# A Kafka cluster in the release's namespace. It stays when the release is uninstalled or the plan is set to none.
cluster:
  plan: none # none, standard (one node) or ha (three, self-balancing). Changing standard to ha causes no downtime.
  name: my-cluster
  poolName: node # Of its KafkaNodePool. Pods are named NAME-POOL-ID.
  replicas: 0 # If positive, the number of nodes instead of the plan's.
  storage:
    size: 10Gi
    class: "" # The default StorageClass, if empty.
    deleteClaim: false
  resources: {} # A node requests 100m of CPU and 256Mi of memory, unless this says otherwise.
  # Strimzi's listeners, such as {name: plain, port: 9092, type: internal, tls: false}. Without any, an existing cluster
  # keeps its own. A new one gets SCRAM on port 9092 and with TLS on 9093, ACLs, and the super user NAME-admin.
  listeners: []
  config: {} # Broker settings. Replication factors and min.insync.replicas follow the number of nodes.
  # For TLS, set spec.ottla.NAME.tls below.
  services: {console: false, schemaRegistry: false, restProxy: false, sql: false, amqp: false, iceberg: false}
  spec: {} # Merged into the spec of the Kafka, such as {kafka: {authorization: {type: simple}}}.

# Resources of the Prometheus Operator, whose CRDs have to be installed.
monitoring:
  podMonitors: false # If the cluster has logins, they log in as the user NAME-metrics, which may only describe.
  rules: false
  labels: {} # What your Prometheus selects monitors and rules by.
  interval: 30s
