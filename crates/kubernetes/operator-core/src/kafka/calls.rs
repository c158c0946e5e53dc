//! What the controller of a Kafka asks its cluster.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::Call;
use crate::cluster::ClusterRef;
use crate::pki::Identity;

macro_rules! calls {
    ($($call:ident: $name:literal => $reply:ty;)*) => {$(
        impl Call for $call {
            const NAME: &'static str = $name;
            type Reply = $reply;
        }
    )*};
}

calls! {
    Describe: "kafka.describe" => Description;
    Configure: "kafka.configure" => ();
    AddVoter: "kafka.add-voter" => ();
    RemoveVoter: "kafka.remove-voter" => ();
    CheckRestart: "kafka.check-restart" => RestartVerdict;
    CheckEvictions: "kafka.check-evictions" => EvictionVerdict;
    Reassign: "kafka.reassign" => Progress;
    Release: "kafka.release" => ();
    Handshake: "kafka.handshake" => ();
}

#[derive(Serialize, Deserialize)]
pub struct Describe {
    pub cluster: ClusterRef,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Description {
    pub cluster_id: String,
    /// The level of the feature `metadata.version`.
    pub metadata_version: i16,
    /// The brokers that are registered and not fenced.
    pub brokers: BTreeSet<i32>,
    /// The active controller.
    pub leader: i32,
    pub voters: Vec<Replica>,
    pub observers: Vec<Replica>,
    /// Partitions without a leader, as `topic-index`.
    pub offline: Vec<String>,
    /// The highest replication factor, and a topic that has it.
    pub widest_topic: Option<(usize, String)>,
}

/// A replica of the metadata log.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Replica {
    pub id: i32,
    pub directory: String,
    pub is_caught_up: bool,
}

/// Changes the dynamic settings of all brokers. `None` removes one.
#[derive(Serialize, Deserialize)]
pub struct Configure {
    pub cluster: ClusterRef,
    pub changes: BTreeMap<String, Option<String>>,
}

#[derive(Serialize, Deserialize)]
pub struct AddVoter {
    pub cluster: ClusterRef,
    pub id: i32,
    pub directory: String,
    /// The name, host and port of its controller listener.
    pub endpoint: (String, String, u16),
}

#[derive(Serialize, Deserialize)]
pub struct RemoveVoter {
    pub cluster: ClusterRef,
    pub id: i32,
    pub directory: String,
}

/// Asks what `ottla cluster restart-safe` asks.
#[derive(Serialize, Deserialize)]
pub struct CheckRestart {
    pub cluster: ClusterRef,
    pub node: i32,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RestartVerdict {
    /// What has to change first.
    pub obstacle: Option<String>,
    /// A partition that has no other replica in sync, and would be lost with the node's volume.
    pub only_replica: Option<String>,
}

/// Asks whether any one of these nodes may stop.
#[derive(Serialize, Deserialize)]
pub struct CheckEvictions {
    pub cluster: ClusterRef,
    pub nodes: Vec<i32>,
    /// A hash of their pods' versions, so that no answer is used for a pod that has changed since.
    pub pods: String,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct EvictionVerdict {
    /// Why one of them may not stop.
    pub obstacle: Option<String>,
    /// A node that lags, and may stop.
    pub lagging: Option<i32>,
}

/// Takes the next step towards a goal.
#[derive(Serialize, Deserialize)]
pub struct Reassign {
    pub cluster: ClusterRef,
    pub goal: Goal,
    /// The brokers that may get replicas. Nothing moves unless all of them are up.
    pub brokers: BTreeSet<i32>,
    /// Bytes per second and broker.
    pub throttle: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Goal {
    /// Raises replication factors; none is lowered.
    Grow {
        /// Internal topics with their replication factor, and `min.insync.replicas` if they have
        /// their own.
        internal: BTreeMap<String, (usize, Option<usize>)>,
        /// The replication factor of the other topics, if theirs is raised too.
        others: Option<usize>,
        except: BTreeSet<String>,
    },
    /// Cordons these brokers and moves all their replicas away.
    Drain {
        nodes: BTreeSet<i32>,
        /// The replication factor that topics may be reduced to, if too few brokers remain.
        reduce_to: Option<usize>,
    },
    Balance,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Progress {
    /// The partitions that are moving or have yet to.
    pub remaining: usize,
    /// Why the goal is not reached although nothing may remain.
    pub obstacle: Option<String>,
    /// Topics that lose a replica, because too few brokers remain.
    pub reduced: Vec<String>,
    /// Set if nothing moves, because those topics would be reduced to this factor without consent.
    pub needs_consent: Option<usize>,
}

/// Removes the cordon of a broker, and with `unregister` the stopped broker itself.
#[derive(Serialize, Deserialize)]
pub struct Release {
    pub cluster: ClusterRef,
    pub node: i32,
    pub unregister: bool,
    /// The node has no role left, so its registration as a controller goes too.
    pub is_retired: bool,
}

/// Connects to a node with TLS, which shows what certificates it has loaded.
#[derive(Serialize, Deserialize)]
pub struct Handshake {
    pub address: String,
    pub identity: Identity,
    pub trusted: String,
}
