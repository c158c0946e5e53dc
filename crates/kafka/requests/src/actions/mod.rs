//! Describes admin requests for the audit log: what was to change, and with what result.
//!
//! The node that a client talks to records its actions. A description lists the fields that it
//! includes, so a secret in a new field stays out.

mod acls;
mod cluster;
mod configs;
mod event;
mod groups;
mod pending;
mod topics;
mod users;

use std::collections::BTreeMap;

use metadata::Image;
use serde_json::Value;
use sorting::CollectMap as _;
use web::audit::{Action, Outcome};
use wire::{ApiKey, ErrorCode, Request, Response, Str, Uuid};

pub(crate) use self::configs::masked;
pub(crate) use self::event::event;
pub(crate) use self::groups::{CommitRuns, RUN_RECORDED};
pub(crate) use self::pending::{Audited, Pending};
use crate::audit_events::AuditLog;
use crate::context::RequestContext;

/// Lists every API, so that a new one does not compile until it is described or exempted.
macro_rules! apis {
    (described { $($api:ident => $describe:path,)* } exempt { $($exempt:ident)* }) => {
        pub(crate) const fn is_described(api: ApiKey) -> bool {
            match api {
                $(ApiKey::$api)|* => true,
                $(ApiKey::$exempt)|* => false,
            }
        }

        fn describe(log: &Recorder<'_>, request: &Request, response: Option<&Response>) {
            match (request, response) {
                $((Request::$api(request), Some(Response::$api(response))) => {
                    $describe(log, request, Some(response));
                }
                (Request::$api(request), _) => $describe(log, request, None),)*
                _ => {}
            }
        }
    };
}

apis! {
    described {
        CreateTopics => topics::create,
        DeleteTopics => topics::delete,
        CreatePartitions => topics::create_partitions,
        DeleteRecords => topics::delete_records,
        WriteTxnMarkers => topics::write_markers,
        AlterConfigs => configs::replace,
        IncrementalAlterConfigs => configs::alter,
        CreateAcls => acls::create,
        DeleteAcls => acls::delete,
        AlterUserScramCredentials => users::alter_credentials,
        AlterClientQuotas => users::alter_quotas,
        CreateDelegationToken => users::create_token,
        RenewDelegationToken => users::renew_token,
        ExpireDelegationToken => users::expire_token,
        DeleteGroups => groups::delete,
        LeaveGroup => groups::remove_members,
        OffsetCommit => groups::commit_offsets,
        OffsetDelete => groups::delete_offsets,
        AlterShareGroupOffsets => groups::alter_share_offsets,
        DeleteShareGroupOffsets => groups::delete_share_offsets,
        AlterPartitionReassignments => cluster::reassign,
        AlterReplicaLogDirs => cluster::alter_log_dirs,
        ElectLeaders => cluster::elect_leaders,
        UpdateFeatures => cluster::update_features,
        UnregisterBroker => cluster::unregister_broker,
        UnregisterController => cluster::unregister_controller,
        AddRaftVoter => cluster::add_voter,
        RemoveRaftVoter => cluster::remove_voter,
    }
    exempt {
        // These change nothing.
        ApiVersions Metadata Fetch ListOffsets OffsetFetch FindCoordinator OffsetForLeaderEpoch
        ListGroups ListTransactions ListConfigResources ListPartitionReassignments DescribeAcls
        DescribeGroups DescribeConfigs DescribeLogDirs DescribeDelegationToken DescribeClientQuotas
        DescribeUserScramCredentials DescribeCluster DescribeProducers DescribeTransactions
        DescribeQuorum DescribeTopicPartitions DescribeShareGroupOffsets ConsumerGroupDescribe
        ShareGroupDescribe StreamsGroupDescribe
        // The traffic of applications.
        SaslHandshake SaslAuthenticate Produce InitProducerId AddPartitionsToTxn AddOffsetsToTxn
        EndTxn TxnOffsetCommit JoinGroup SyncGroup Heartbeat ConsumerGroupHeartbeat
        ShareGroupHeartbeat ShareFetch ShareAcknowledge StreamsGroupHeartbeat
        StreamsGroupTopologyDescriptionUpdate GetTelemetrySubscriptions PushTelemetry
        // The traffic between nodes.
        Vote BeginQuorumEpoch EndQuorumEpoch FetchSnapshot UpdateRaftVoter Envelope AlterPartition
        BrokerRegistration BrokerHeartbeat ControllerRegistration AllocateProducerIds
        AssignReplicasToDirs InitializeShareGroupState ReadShareGroupState WriteShareGroupState
        DeleteShareGroupState ReadShareGroupStateSummary
    }
}

/// Records the actions of one request.
struct Recorder<'a> {
    log: &'a AuditLog,
    context: &'a RequestContext,
    /// From before the request.
    image: &'a Image,
}

impl Recorder<'_> {
    /// `code` is the error code for this resource, if there is a response. Null details are left out.
    fn add(&self, name: &'static str, (kind, of): (&str, &str), details: Value, code: Option<i16>) {
        let mut details = if let Value::Object(all) = details { all } else { Default::default() };
        details.retain(|_, value| !value.is_null());
        let (resource, outcome) = (format!("{kind}:{of}"), outcome(code));
        self.log.kafka_action(self.context, Action { name, resource, details, outcome });
    }

    /// The name of a topic that a request names or identifies.
    fn topic(&self, name: &str, id: Uuid) -> Str {
        match self.image.topics.by_id(id) {
            Some(topic) => topic.name.clone(),
            None if name.is_empty() => id.to_string().into(),
            None => Str::copy_from(name),
        }
    }
}

pub(crate) fn outcome(code: Option<i16>) -> Outcome {
    use ErrorCode as E;
    match code.and_then(E::from_code) {
        None | Some(E::RequestTimedOut) => Outcome::Unknown,
        Some(E::None) => Outcome::Success,
        Some(
            error @ (E::TopicAuthorizationFailed
            | E::GroupAuthorizationFailed
            | E::ClusterAuthorizationFailed
            | E::DelegationTokenAuthorizationFailed
            | E::DelegationTokenOwnerMismatch),
        ) => Outcome::Denied(error.name().to_owned()),
        Some(error) => Outcome::Failure(error.name().to_owned()),
    }
}

/// The error codes of a response by resource.
struct Codes<K> {
    of_request: i16,
    each: BTreeMap<K, i16>,
}

impl<K: Ord> Codes<K> {
    fn of<'r, R, I: Iterator<Item = (K, i16)>>(
        response: Option<&'r R>,
        read: impl FnOnce(&'r R) -> (i16, I),
    ) -> Self {
        let (of_request, each) = response.map(read).unzip();
        Self { of_request: of_request.unwrap_or(0), each: each.into_iter().flatten().collect_map() }
    }

    fn get(&self, key: K) -> Option<i16> {
        if self.of_request == 0 { self.each.get(&key).copied() } else { Some(self.of_request) }
    }
}

/// Groups the parts of an action by their error code, so that a partial failure hides no success.
fn by_code<T>(parts: impl Iterator<Item = (Option<i16>, T)>) -> BTreeMap<Option<i16>, Vec<T>> {
    let mut groups = BTreeMap::<_, Vec<T>>::new();
    parts.for_each(|(code, part)| groups.entry(code).or_default().push(part));
    groups
}

/// Reads [`Codes`] by topic and partition. Responses differ only in the names of these fields.
macro_rules! partition_codes {
    ($topics:expr, $name:ident, $partitions:ident, $index:ident) => {
        $topics.iter().flat_map(|topic| {
            topic.$partitions.iter().map(|it| ((&topic.$name, it.$index), it.error_code))
        })
    };
}
use partition_codes;
