//! The labels and annotations that more than one kind uses.

/// The label of everything that the operator creates, with the value [`OPERATOR`].
pub const MANAGED_BY: &str = "app.kubernetes.io/managed-by";
pub const OPERATOR: &str = "ottla-operator";
/// The label that names the Kafka or KafkaConnect that an object belongs to.
pub const CLUSTER: &str = "strimzi.io/cluster";
/// The label with the kind of the resource that an object was created for.
pub const KIND: &str = "strimzi.io/kind";
/// The label that the pods of one component share, such as `C-kafka`.
pub const NAME: &str = "strimzi.io/name";
/// The label that gives a resource to this operator (`true`) or keeps it away (`false`).
pub const MANAGED: &str = "ottla.io/managed";
/// The label that lets connectors, queues and mirror links use a Secret, with the value `true`.
pub const SHARED: &str = "ottla.io/shared";

/// The annotation that names the resource that an object was created for.
pub const OWNER: &str = "ottla.io/owner";
/// The annotation with the hash of what was last applied.
pub const APPLIED: &str = "ottla.io/applied";
pub const PAUSE: &str = "strimzi.io/pause-reconciliation";
