//! The codes in the topology descriptions of streams groups (KIP-1331).

/// `NodeType` of a node that reads topics.
pub const SOURCE: i8 = 1;
/// `NodeType` of a node that processes records, perhaps with state stores.
pub const PROCESSOR: i8 = 2;
/// `NodeType` of a node that writes a topic.
pub const SINK: i8 = 3;

/// `TopologyDescriptionStatus` if the request did not ask for the description.
pub const NOT_REQUESTED: i8 = 0;
/// `TopologyDescriptionStatus` if the coordinator has no description.
pub const NOT_STORED: i8 = 1;
/// `TopologyDescriptionStatus` if Apache Kafka's plugin failed to read the description.
pub const ERROR: i8 = 2;
/// `TopologyDescriptionStatus` if the response has the description.
pub const AVAILABLE: i8 = 3;
