//! Dispatches requests: the only place that maps APIs to handlers.

use requests::Operation::{Alter, ClusterAction, Describe};
use requests::{
    RequestContext, acls, anyone, delegation_tokens, each_item, on_cluster, on_own_cluster,
    sasl_apis,
};
use wire::{ApiKey, Request, Response};

use crate::handle::Handle;

/// Lists every API that a controller listener serves, with its handler and required permissions.
/// Versions are those of the API's definition.
///
/// An API that is not in this table is neither advertised nor served (kafka-apis 11).
macro_rules! served {
    (
        ($controller:ident, $context:ident, $request:ident)
        here { $($api:ident => $answer:expr, $rights:expr;)* }
        by_quorum { $($quorum:ident => $quorum_rights:expr;)* }
    ) => {
        /// The APIs that a controller listener serves.
        pub(crate) const SERVED: &[ApiKey] = &[$(ApiKey::$api,)* $(ApiKey::$quorum,)*];

        impl Handle {
            /// Authorizes and handles a request. Returns `None` if the API is not served or the
            /// quorum fails to handle it; the connection is then closed.
            pub async fn handle(
                &self,
                $context: &RequestContext,
                request: Request,
            ) -> Option<Response> {
                let recording = self.recording(request.api_key(), $context);
                let $controller = recording.as_ref().unwrap_or(self);
                match request {
                    $(Request::$api($request) => Some(match $rights(&$request, $context) {
                        Ok(()) => Response::$api($answer),
                        Err(denied) => Response::$api(denied),
                    }),)*
                    $(Request::$quorum(ref message) => match $quorum_rights(message, $context) {
                        Ok(()) => {
                            self.quorum().handle_request(&request, $context.version).await.ok()
                        }
                        Err(denied) => Some(Response::$quorum(denied)),
                    },)*
                    _ => None,
                }
            }
        }
    };
}

served! {
    (controller, context, request)
    here {
        SaslHandshake => sasl_apis::refuse_handshake(), anyone;
        SaslAuthenticate => sasl_apis::refuse_authenticate(), anyone;
        ApiVersions => controller.api_versions(context, &request), anyone;
        CreateTopics => controller.create_topics(context, request).await, each_item;
        DeleteTopics => controller.delete_topics(context, request).await, each_item;
        DescribeAcls =>
            acls::describe(context, &controller.metadata().load(), &request), on_cluster(Describe);
        CreateAcls => controller.create_acls(context, request).await, each_item;
        DeleteAcls => controller.delete_acls(context, request).await, each_item;
        DescribeConfigs => controller.describe_configs(context, &request), each_item;
        AlterConfigs => controller.alter_configs(context, request).await, each_item;
        CreatePartitions => controller.create_partitions(context, request).await, each_item;
        CreateDelegationToken =>
            controller.create_delegation_token(context, request).await, each_item;
        RenewDelegationToken =>
            controller.renew_delegation_token(context, request).await, each_item;
        ExpireDelegationToken =>
            controller.expire_delegation_token(context, request).await, each_item;
        DescribeDelegationToken => delegation_tokens::describe(
            context,
            &controller.metadata().load().delegation_tokens,
            controller.token_secrets().as_deref(),
            &request,
        ), each_item;
        ElectLeaders => controller.elect_leaders(context, request).await, on_cluster(Alter);
        IncrementalAlterConfigs =>
            controller.incremental_alter_configs(context, request).await, each_item;
        AlterPartitionReassignments =>
            controller.alter_partition_reassignments(context, request).await, on_cluster(Alter);
        ListPartitionReassignments =>
            controller.list_partition_reassignments(request), on_own_cluster(Describe);
        AlterClientQuotas => controller.alter_client_quotas(context, request).await, each_item;
        AlterUserScramCredentials =>
            controller.alter_user_scram_credentials(context, request).await, each_item;
        AlterPartition =>
            controller.alter_partition(context, request).await, on_cluster(ClusterAction);
        UpdateFeatures => controller.update_features(context, request).await, on_cluster(Alter);
        DescribeCluster => controller.describe_cluster(context, &request), on_cluster(Alter);
        BrokerRegistration =>
            controller.broker_registration(context, request).await, on_cluster(ClusterAction);
        BrokerHeartbeat => {
            let mut response = controller.broker_heartbeat(request).await;
            controller.history.hand_over(&mut response.unknown_tagged_fields);
            response
        }, on_cluster(ClusterAction);
        UnregisterBroker => controller.unregister_broker(request).await, on_cluster(Alter);
        Envelope => controller.envelope(context, request).await, on_cluster(ClusterAction);
        AllocateProducerIds =>
            controller.allocate_producer_ids(request).await, on_cluster(ClusterAction);
        ControllerRegistration =>
            controller.controller_registration(request).await, on_cluster(ClusterAction);
        AssignReplicasToDirs =>
            controller.assign_replicas_to_dirs(request).await, on_cluster(ClusterAction);
        UnregisterController =>
            controller.unregister_controller(request).await, on_cluster(Alter);
    }
    by_quorum {
        Fetch => on_cluster(ClusterAction);
        Vote => on_cluster(ClusterAction);
        BeginQuorumEpoch => on_cluster(ClusterAction);
        EndQuorumEpoch => on_cluster(ClusterAction);
        DescribeQuorum => on_cluster(Describe);
        FetchSnapshot => on_cluster(ClusterAction);
        AddRaftVoter => on_cluster(Alter);
        RemoveRaftVoter => on_cluster(Alter);
        UpdateRaftVoter => on_cluster(ClusterAction);
    }
}
