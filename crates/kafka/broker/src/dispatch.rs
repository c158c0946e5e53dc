//! Request routing: the only place that maps APIs to handlers.

use net::Call;
use requests::Operation::{
    ClusterAction, Delete, Describe, DescribeConfigs, IdempotentWrite, Read, TwoPhaseCommit, Write,
};
use requests::Resource::{AnyTopic, Cluster, Group, TransactionalId};
use requests::{Received, anyone, each_item, on_own_cluster};
use wire::messages::InitProducerIdResponse;
use wire::{ApiKey, ErrorResponse};

use crate::handlers::*;
use crate::request::Request;

/// Lists every API the broker serves, with its handler and required permissions. Versions come from
/// the API's definition. Forwarded APIs list no permissions: the controller authorizes the client.
///
/// An API missing from this table is neither advertised nor served: the connection is closed, as
/// Apache Kafka does for an unknown API key (kafka-apis 11).
macro_rules! served {
    (
        here_at_once { $($prompt:ident => $handle_promptly:path, $prompt_rights:expr;)* }
        here { $($api:ident => $handle:path, $rights:expr;)* }
        by_controller { $($forwarded:ident,)* }
    ) => {
        /// The APIs served on a broker listener.
        pub(crate) const SERVED: &[ApiKey] = &[
            $(ApiKey::$prompt,)* $(ApiKey::$api,)* $(ApiKey::$forwarded,)*
        ];

        #[allow(clippy::result_large_err, reason = "the error is the response, moved once")]
        fn route(received: Received, request: Request) -> Call {
            match received.api() {
                $(ApiKey::$prompt => {
                    received.answer_soon(request, $prompt_rights, $handle_promptly)
                })*
                $(ApiKey::$api => received.answer(request, $rights, $handle),)*
                $(ApiKey::$forwarded)|* => {
                    Call::pending(received.pass_on(request.passed_on(), async move |context, message| {
                        crate::deletion_guard::forward(&request, message, context).await.map(Some)
                    }))
                }
                _ => received.not_served().into(),
            }
        }
    };
}

served! {
    here_at_once {
        Produce => produce::handle, each_item;
        Fetch => fetch::handle, each_item;
    }
    here {
        ListOffsets => list_offsets::handle, each_item;
        Metadata => metadata::handle, each_item;
        OffsetCommit => offset_commit::handle, each_item;
        OffsetFetch => offset_fetch::handle, each_item;
        FindCoordinator => find_coordinator::handle, each_item;
        JoinGroup => join_group::handle, |r, by| by.needs(Read, Group(&r.group_id));
        Heartbeat => heartbeat::handle, |r, by| by.needs(Read, Group(&r.group_id));
        LeaveGroup => leave_group::handle, |r, by| by.needs(Read, Group(&r.group_id));
        SyncGroup => sync_group::handle, |r, by| by.needs(Read, Group(&r.group_id));
        DescribeGroups => describe_groups::handle, each_item;
        ListGroups => list_groups::handle, each_item;
        SaslHandshake => sasl::handshake, anyone;
        ApiVersions => api_versions::handle, anyone;
        DeleteRecords => delete_records::handle, each_item;
        InitProducerId => init_producer_id::handle, |r, by| match &r.transactional_id {
            Some(id) => {
                by.needs(Write, TransactionalId(id))?;
                if r.enable2_pc { by.needs(TwoPhaseCommit, TransactionalId(id)) } else { Ok(()) }
            }
            None if by.may_on_own_cluster_unlogged(IdempotentWrite) => Ok(()),
            None if by.may(Write, AnyTopic) => Ok(()),
            None => Err(InitProducerIdResponse::of_error(Cluster.denied())),
        };
        OffsetForLeaderEpoch => offset_for_leader_epoch::handle, each_item;
        // Versions before 4 come from clients, which are authorized per topic.
        AddPartitionsToTxn => add_partitions_to_txn::handle, |_, by| match by.version {
            ..4 => Ok(()),
            _ => by.needs(ClusterAction, Cluster),
        };
        AddOffsetsToTxn => add_offsets_to_txn::handle, |r, by| {
            by.needs(Write, TransactionalId(&r.transactional_id))?;
            by.needs(Read, Group(&r.group_id))
        };
        EndTxn => end_txn::handle, |r, by| by.needs(Write, TransactionalId(&r.transactional_id));
        WriteTxnMarkers => write_txn_markers::handle, each_item;
        TxnOffsetCommit => txn_offset_commit::handle, each_item;
        DescribeAcls => describe_acls::handle, on_own_cluster(Describe);
        DescribeConfigs => describe_configs::handle, each_item;
        AlterConfigs => alter_configs::handle, each_item;
        AlterReplicaLogDirs => alter_replica_log_dirs::handle, each_item;
        SaslAuthenticate => sasl::authenticate, anyone;
        DescribeLogDirs => describe_log_dirs::handle, on_own_cluster(Describe);
        DescribeDelegationToken => describe_delegation_token::handle, each_item;
        DeleteGroups => delete_groups::handle, each_item;
        OffsetDelete => offset_delete::handle, |r, by| by.needs(Delete, Group(&r.group_id));
        DescribeClientQuotas => describe_client_quotas::handle, on_own_cluster(DescribeConfigs);
        DescribeUserScramCredentials =>
            describe_user_scram_credentials::handle, on_own_cluster(Describe);
        DescribeCluster => describe_cluster::handle, anyone;
        DescribeProducers => describe_producers::handle, each_item;
        DescribeTransactions => describe_transactions::handle, each_item;
        ListTransactions => list_transactions::handle, each_item;
        ConsumerGroupHeartbeat => consumer_group_heartbeat::handle,
            |r, by| by.needs(Read, Group(&r.group_id));
        ConsumerGroupDescribe => consumer_group_describe::handle, each_item;
        IncrementalAlterConfigs => incremental_alter_configs::handle, each_item;
        GetTelemetrySubscriptions => get_telemetry_subscriptions::handle, anyone;
        PushTelemetry => push_telemetry::handle, anyone;
        ListConfigResources => list_config_resources::handle, on_own_cluster(DescribeConfigs);
        DescribeTopicPartitions => describe_topic_partitions::handle, each_item;
        ShareGroupHeartbeat => share_group_heartbeat::handle,
            |r, by| by.needs(Read, Group(&r.group_id));
        ShareGroupDescribe => share_group_describe::handle, each_item;
        ShareFetch => share_fetch::handle,
            |r, by| by.needs(Read, Group(r.group_id.as_deref().unwrap_or_default()));
        ShareAcknowledge => share_acknowledge::handle, share_acknowledge::authorize;
        InitializeShareGroupState => initialize_share_group_state::handle, each_item;
        ReadShareGroupState => read_share_group_state::handle, each_item;
        WriteShareGroupState => write_share_group_state::handle, each_item;
        DeleteShareGroupState => delete_share_group_state::handle, each_item;
        ReadShareGroupStateSummary => read_share_group_state_summary::handle, each_item;
        StreamsGroupHeartbeat => streams_group_heartbeat::handle,
            |r, by| by.needs(Read, Group(&r.group_id));
        StreamsGroupDescribe => streams_group_describe::handle, each_item;
        DescribeShareGroupOffsets => describe_share_group_offsets::handle, each_item;
        AlterShareGroupOffsets => alter_share_group_offsets::handle,
            |r, by| by.needs(Read, Group(&r.group_id));
        DeleteShareGroupOffsets => delete_share_group_offsets::handle,
            |r, by| by.needs(Delete, Group(&r.group_id));
        StreamsGroupTopologyDescriptionUpdate => streams_group_topology_description_update::handle,
            |r, by| by.needs(Read, Group(&r.group_id));
    }
    by_controller {
        CreateTopics,
        DeleteTopics,
        CreateAcls,
        DeleteAcls,
        CreatePartitions,
        CreateDelegationToken,
        RenewDelegationToken,
        ExpireDelegationToken,
        ElectLeaders,
        AlterPartitionReassignments,
        ListPartitionReassignments,
        AlterClientQuotas,
        AlterUserScramCredentials,
        DescribeQuorum,
        UpdateFeatures,
        UnregisterBroker,
        AddRaftVoter,
        RemoveRaftVoter,
        UnregisterController,
    }
}

/// The frequent APIs of services that keep the rules of [`net::Handler::is_brief`].
pub(crate) fn is_brief(api: ApiKey) -> bool {
    matches!(
        api,
        ApiKey::Produce
            | ApiKey::Fetch
            | ApiKey::ListOffsets
            | ApiKey::Metadata
            | ApiKey::OffsetCommit
            | ApiKey::OffsetFetch
            | ApiKey::FindCoordinator
            | ApiKey::Heartbeat
            | ApiKey::SaslHandshake
            | ApiKey::ApiVersions
            | ApiKey::AddPartitionsToTxn
            | ApiKey::AddOffsetsToTxn
            | ApiKey::EndTxn
            | ApiKey::TxnOffsetCommit
            | ApiKey::DescribeConfigs
            | ApiKey::SaslAuthenticate
            | ApiKey::DescribeCluster
            | ApiKey::ConsumerGroupHeartbeat
            | ApiKey::ShareGroupHeartbeat
            | ApiKey::ShareFetch
            | ApiKey::ShareAcknowledge
            | ApiKey::StreamsGroupHeartbeat
    )
}

/// Serves a request. The handler runs up to its first await either here or on the call's first
/// poll, in the connection's request order, which keeps appends in order.
pub(crate) fn serve(received: Received, request: Request) -> Call {
    // A transactional produce waits for its coordinator, so later requests must wait too.
    let waits_alone = received.api() == ApiKey::Produce
        && produce::names_transaction(received.version(), received.body());
    let is_unordered = matches!(received.api(), ApiKey::ShareFetch | ApiKey::ShareAcknowledge)
        && request.is_multiplexed();
    let received = received.audited(&request.broker.identity.audit, &request.image);
    let audit = &request.broker.identity.audit;
    if let Some(delay) = requests::AuditDelay::of(audit, received.api(), &request.context) {
        return delay.before(move || route(received, request));
    }
    match route(received, request) {
        Call::Pending(waiting) if waits_alone => Call::Exclusive(waiting),
        Call::Pending(waiting) if is_unordered => Call::Unordered(waiting),
        call => call,
    }
}

#[cfg(test)]
mod tests {
    use requests::Handled;

    use super::*;

    /// The size of the future that a handler returns.
    fn size_of_rest<A, B, R, F>(_: impl Fn(A, B) -> Handled<R, F>) -> usize {
        size_of::<F>()
    }

    #[test]
    fn what_waits_on_the_hot_path_takes_little_memory() {
        let sizes = [size_of_rest(produce::handle), size_of_rest(fetch::handle)];
        assert!(sizes.iter().all(|size| *size <= 1_200), "{sizes:?}");
    }
}
