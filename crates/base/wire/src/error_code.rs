//! The table of Kafka's error codes.

use std::fmt;

/// The reaction of a client to an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// The client gives up: the error is final, or something else must change first.
    Fatal,
    /// The client tries again.
    Retry,
    /// The client fetches new metadata, then tries again.
    Refresh,
}

macro_rules! error_codes {
    ($($code:literal, $variant:ident, $name:literal, $remedy:ident, $text:literal,
       $advice:literal;)*) => {
        /// A Kafka error code (kafka-apis §7).
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(i16)]
        pub enum ErrorCode {
            $(
                #[doc = $text]
                $variant = $code,
            )*
        }

        impl ErrorCode {
            /// All errors, ordered by code.
            pub const ALL: &'static [Self] = &[$(Self::$variant,)*];

            /// Returns the error with this code. `None` means a code of a later release, which
            /// clients treat like [`ErrorCode::UnknownServerError`].
            pub const fn from_code(code: i16) -> Option<Self> {
                Some(match code {
                    $($code => Self::$variant,)*
                    _ => return None,
                })
            }

            /// Returns Kafka's name, such as `UNKNOWN_TOPIC_OR_PARTITION`.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }

            /// Returns the standard text, for errors without a more precise one.
            pub const fn text(self) -> &'static str {
                match self {
                    $(Self::$variant => $text,)*
                }
            }

            /// Returns what a user can do about the error.
            pub const fn advice(self) -> &'static str {
                match self {
                    $(Self::$variant => $advice,)*
                }
            }

            /// Returns how a client reacts to the error.
            pub const fn remedy(self) -> Remedy {
                match self {
                    $(Self::$variant => Remedy::$remedy,)*
                }
            }
        }
    };
}

error_codes! {
    -1, UnknownServerError, "UNKNOWN_SERVER_ERROR", Fatal,
        "The server experienced an unexpected error when processing the request.",
        "Check the broker log at the time of the error for the cause.";
    0, None, "NONE", Fatal,
        "NONE",
        "No action is needed.";
    1, OffsetOutOfRange, "OFFSET_OUT_OF_RANGE", Fatal,
        "The requested offset is not within the range of offsets maintained by the server.",
        "The records were deleted, or the offset is beyond the log end. `auto.offset.reset` decides where the consumer resumes; you can also reset the group's offsets. If this happens often, `retention.ms` is too short for the group's lag.";
    2, CorruptMessage, "CORRUPT_MESSAGE", Retry,
        "This message has failed its CRC checksum, exceeds the valid size, has a null key for a compacted topic, or is otherwise corrupt.",
        "Clients retry. If the error persists, either a record without a key is being sent to a compacted topic, or data on disk is corrupt: the broker log names the file.";
    3, UnknownTopicOrPartition, "UNKNOWN_TOPIC_OR_PARTITION", Refresh,
        "This server does not host this topic-partition.",
        "Check the topic name, and create the topic if it does not exist. The error is transient right after a topic is created or deleted.";
    4, InvalidFetchSize, "INVALID_FETCH_SIZE", Fatal,
        "The requested fetch size is invalid.",
        "Set `fetch.max.bytes` and `max.partition.fetch.bytes` to positive values.";
    5, LeaderNotAvailable, "LEADER_NOT_AVAILABLE", Refresh,
        "There is no leader for this topic-partition as we are in the middle of a leadership election.",
        "Transient until a leader is elected. If the error persists, all replicas of the partition are offline: start one of their brokers.";
    6, NotLeaderOrFollower, "NOT_LEADER_OR_FOLLOWER", Refresh,
        "For requests intended only for the leader, this error indicates that the broker is not the current leader. For requests intended for any replica, this error indicates that the broker is not a replica of the topic partition.",
        "Clients discover the new leader automatically.";
    7, RequestTimedOut, "REQUEST_TIMED_OUT", Retry,
        "The request timed out.",
        "Clients retry. If the error persists, brokers are overloaded or followers are lagging; with acks=all, check for under-replicated partitions.";
    8, BrokerNotAvailable, "BROKER_NOT_AVAILABLE", Fatal,
        "The broker is not available.",
        "The broker is not currently in the cluster: start it, or specify another broker.";
    9, ReplicaNotAvailable, "REPLICA_NOT_AVAILABLE", Refresh,
        "The replica is not available for the requested topic-partition. Produce/Fetch requests and other requests intended only for the leader or follower return NOT_LEADER_OR_FOLLOWER if the broker is not a replica of the topic-partition.",
        "Transient until the replica is online. If the error persists, its broker or disk is down.";
    10, MessageTooLarge, "MESSAGE_TOO_LARGE", Fatal,
        "The request included a message larger than the max message size the server will accept.",
        "Send smaller records, compress them, or raise `max.message.bytes` of the topic (and `max.request.size` of the producer).";
    11, StaleControllerEpoch, "STALE_CONTROLLER_EPOCH", Fatal,
        "The controller moved to another broker.",
        "No action is needed: the request is retried on the new controller.";
    12, OffsetMetadataTooLarge, "OFFSET_METADATA_TOO_LARGE", Fatal,
        "The metadata field of the offset request was too large.",
        "Commit less metadata with the offset, or raise `offset.metadata.max.bytes`.";
    13, NetworkException, "NETWORK_EXCEPTION", Refresh,
        "The server disconnected before a response was received.",
        "Clients reconnect. If the error persists, check that the broker is running and that no proxy or firewall closes connections.";
    14, CoordinatorLoadInProgress, "COORDINATOR_LOAD_IN_PROGRESS", Retry,
        "The coordinator is loading and hence can't process requests.",
        "Transient until the coordinator has loaded its state.";
    15, CoordinatorNotAvailable, "COORDINATOR_NOT_AVAILABLE", Retry,
        "The coordinator is not available.",
        "Transient until the internal topic exists and has a leader. If the error persists, fewer brokers are running than `offsets.topic.replication.factor` or `transaction.state.log.replication.factor` requires.";
    16, NotCoordinator, "NOT_COORDINATOR", Retry,
        "This is not the correct coordinator.",
        "Clients discover the new coordinator automatically.";
    17, InvalidTopicException, "INVALID_TOPIC_EXCEPTION", Fatal,
        "The request attempted to perform an operation on an invalid topic.",
        "Use a topic name of up to 249 letters, digits, dots, hyphens and underscores. Clients cannot write to internal topics.";
    18, RecordListTooLarge, "RECORD_LIST_TOO_LARGE", Fatal,
        "The request included message batch larger than the configured segment size on the server.",
        "Set `batch.size` below the `segment.bytes` of the topic.";
    19, NotEnoughReplicas, "NOT_ENOUGH_REPLICAS", Retry,
        "Messages are rejected since there are fewer in-sync replicas than required.",
        "Bring the missing replicas back online, or lower `min.insync.replicas` if lower durability is acceptable.";
    20, NotEnoughReplicasAfterAppend, "NOT_ENOUGH_REPLICAS_AFTER_APPEND", Retry,
        "Messages are written to the log, but to fewer in-sync replicas than required.",
        "A retry without idempotence may duplicate the record. Bring the missing replicas back online, as for NOT_ENOUGH_REPLICAS.";
    21, InvalidRequiredAcks, "INVALID_REQUIRED_ACKS", Fatal,
        "Produce request specified an invalid value for required acks.",
        "Set `acks` to 0, 1 or all.";
    22, IllegalGeneration, "ILLEGAL_GENERATION", Fatal,
        "Specified group generation id is not valid.",
        "The group rebalanced without this member, which rejoins automatically. If this happens often, processing takes longer than `max.poll.interval.ms`.";
    23, InconsistentGroupProtocol, "INCONSISTENT_GROUP_PROTOCOL", Fatal,
        "The group member's supported protocols are incompatible with those of existing members or first group member tried to join with empty protocol type or empty protocol list.",
        "All members need an assignor in common: compare their `partition.assignment.strategy`.";
    24, InvalidGroupId, "INVALID_GROUP_ID", Fatal,
        "The group id is invalid.",
        "Set a non-empty `group.id` on the consumer.";
    25, UnknownMemberId, "UNKNOWN_MEMBER_ID", Fatal,
        "The coordinator is not aware of this member.",
        "The member rejoins automatically. If this happens often, raise `session.timeout.ms` or `max.poll.interval.ms`.";
    26, InvalidSessionTimeout, "INVALID_SESSION_TIMEOUT", Fatal,
        "The session timeout is not within the range allowed by the broker (as configured by group.min.session.timeout.ms and group.max.session.timeout.ms).",
        "Set `session.timeout.ms` within the range that the broker allows.";
    27, RebalanceInProgress, "REBALANCE_IN_PROGRESS", Fatal,
        "The group is rebalancing, so a rejoin is needed.",
        "The member rejoins automatically; commit offsets after the rebalance.";
    28, InvalidCommitOffsetSize, "INVALID_COMMIT_OFFSET_SIZE", Fatal,
        "The committing offset data size is not valid.",
        "Commit fewer offsets or less metadata at a time.";
    29, TopicAuthorizationFailed, "TOPIC_AUTHORIZATION_FAILED", Fatal,
        "Topic authorization failed.",
        "`ottla why-denied USER OPERATION topic:NAME` names the missing ACL or the DENY.";
    30, GroupAuthorizationFailed, "GROUP_AUTHORIZATION_FAILED", Fatal,
        "Group authorization failed.",
        "`ottla why-denied USER OPERATION group:NAME` names the missing ACL or the DENY.";
    31, ClusterAuthorizationFailed, "CLUSTER_AUTHORIZATION_FAILED", Fatal,
        "Cluster authorization failed.",
        "`ottla why-denied USER OPERATION cluster` names the missing ACL or the DENY.";
    32, InvalidTimestamp, "INVALID_TIMESTAMP", Fatal,
        "The timestamp of the message is out of acceptable range.",
        "Send a timestamp closer to the current time, or raise `message.timestamp.before.max.ms` and `message.timestamp.after.max.ms` of the topic.";
    33, UnsupportedSaslMechanism, "UNSUPPORTED_SASL_MECHANISM", Fatal,
        "The broker does not support the requested SASL mechanism.",
        "Set `sasl.mechanism` to one of the broker's `sasl.enabled.mechanisms`.";
    34, IllegalSaslState, "ILLEGAL_SASL_STATE", Fatal,
        "Request is not valid given the current SASL state.",
        "The client sent SASL requests out of order; use a released version of the client.";
    35, UnsupportedVersion, "UNSUPPORTED_VERSION", Fatal,
        "The version of API is not supported.",
        "The client and broker versions are incompatible: upgrade the older one.";
    36, TopicAlreadyExists, "TOPIC_ALREADY_EXISTS", Fatal,
        "Topic with this name already exists.",
        "Use the existing topic, or choose another name.";
    37, InvalidPartitions, "INVALID_PARTITIONS", Fatal,
        "Number of partitions is below 1.",
        "Specify at least one partition. When adding partitions, specify more than the current count.";
    38, InvalidReplicationFactor, "INVALID_REPLICATION_FACTOR", Fatal,
        "Replication factor is below 1 or larger than the number of available brokers.",
        "Use a replication factor between 1 and the number of running brokers.";
    39, InvalidReplicaAssignment, "INVALID_REPLICA_ASSIGNMENT", Fatal,
        "Replica assignment is invalid.",
        "List only existing brokers, without duplicates, and the same number of replicas for every partition.";
    40, InvalidConfig, "INVALID_CONFIG", Fatal,
        "Configuration is invalid.",
        "The error message names the setting and its valid values; `ottla config show TYPE NAME --all` lists the settings.";
    41, NotController, "NOT_CONTROLLER", Retry,
        "This is not the correct controller for this cluster.",
        "Clients discover the active controller automatically.";
    42, InvalidRequest, "INVALID_REQUEST", Fatal,
        "This most likely occurs because of a request being malformed by the client library or the message was sent to an incompatible broker. See the broker logs for more details.",
        "The error message says what is invalid. If a released client causes this, report it with the client version and the broker log.";
    43, UnsupportedForMessageFormat, "UNSUPPORTED_FOR_MESSAGE_FORMAT", Fatal,
        "The message format version on the broker does not support the request.",
        "Use a newer client.";
    44, PolicyViolation, "POLICY_VIOLATION", Fatal,
        "Request parameters do not satisfy the configured policy.",
        "Follow the policy that the error message names, or contact the cluster administrator.";
    45, OutOfOrderSequenceNumber, "OUT_OF_ORDER_SEQUENCE_NUMBER", Fatal,
        "The broker received an out of order sequence number.",
        "Earlier records may be missing. The producer bumps its epoch or must be recreated; check the broker log for data loss.";
    46, DuplicateSequenceNumber, "DUPLICATE_SEQUENCE_NUMBER", Fatal,
        "The broker received a duplicate sequence number.",
        "No action is needed: the record was already written.";
    47, InvalidProducerEpoch, "INVALID_PRODUCER_EPOCH", Fatal,
        "Producer attempted to produce with an old epoch.",
        "Another producer with the same `transactional.id` took over, or the transaction timed out. Close this producer.";
    48, InvalidTxnState, "INVALID_TXN_STATE", Fatal,
        "The producer attempted a transactional operation in an invalid state.",
        "Begin the transaction, send, then commit. The error message names the operation that was out of order.";
    49, InvalidProducerIdMapping, "INVALID_PRODUCER_ID_MAPPING", Fatal,
        "The producer attempted to use a producer id which is not currently assigned to its transactional id.",
        "The transactional ID expired after `transactional.id.expiration.ms`: recreate the producer.";
    50, InvalidTransactionTimeout, "INVALID_TRANSACTION_TIMEOUT", Fatal,
        "The transaction timeout is larger than the maximum value allowed by the broker (as configured by transaction.max.timeout.ms).",
        "Set `transaction.timeout.ms` to no more than the broker's `transaction.max.timeout.ms`.";
    51, ConcurrentTransactions, "CONCURRENT_TRANSACTIONS", Retry,
        "The producer attempted to update a transaction while another concurrent operation on the same transaction was ongoing.",
        "Transient until the previous transaction completes.";
    52, TransactionCoordinatorFenced, "TRANSACTION_COORDINATOR_FENCED", Fatal,
        "Indicates that the transaction coordinator sending a WriteTxnMarker is no longer the current coordinator for a given producer.",
        "No action is needed: the new coordinator takes over.";
    53, TransactionalIdAuthorizationFailed, "TRANSACTIONAL_ID_AUTHORIZATION_FAILED", Fatal,
        "Transactional Id authorization failed.",
        "`ottla why-denied USER OPERATION transactional-id:NAME` names the missing ACL or the DENY.";
    54, SecurityDisabled, "SECURITY_DISABLED", Fatal,
        "Security features are disabled.",
        "Set `authorizer.class.name` before using ACLs.";
    55, OperationNotAttempted, "OPERATION_NOT_ATTEMPTED", Fatal,
        "The broker did not attempt to execute this operation. This may happen for batched RPCs where some operations in the batch failed, causing the broker to respond without trying the rest.",
        "Another operation in the same request failed; fix it and retry.";
    56, KafkaStorageError, "KAFKA_STORAGE_ERROR", Refresh,
        "Disk error when trying to access log file on the disk.",
        "A disk of the broker has failed or is full; the broker log names the directory. Clients fail over to another leader if there is one.";
    57, LogDirNotFound, "LOG_DIR_NOT_FOUND", Fatal,
        "The user-specified log directory is not found in the broker config.",
        "Specify a directory from the broker's `log.dirs`.";
    58, SaslAuthenticationFailed, "SASL_AUTHENTICATION_FAILED", Fatal,
        "SASL Authentication failed.",
        "Check the username and password, and that the user exists for this SASL mechanism.";
    59, UnknownProducerId, "UNKNOWN_PRODUCER_ID", Fatal,
        "This exception is raised by the broker if it could not locate the producer metadata associated with the producerId in question. This could happen if, for instance, the producer's records were deleted because their retention time had elapsed. Once the last records of the producerId are removed, the producer's metadata is removed from the broker, and future appends by the producer will return this exception.",
        "The producer's records have been deleted; it bumps its epoch automatically.";
    60, ReassignmentInProgress, "REASSIGNMENT_IN_PROGRESS", Fatal,
        "A partition reassignment is in progress.",
        "Wait for the reassignment to finish, or cancel it: `kafka-reassign-partitions --cancel`.";
    61, DelegationTokenAuthDisabled, "DELEGATION_TOKEN_AUTH_DISABLED", Fatal,
        "Delegation Token feature is not enabled.",
        "Set `delegation.token.secret.key` on all brokers.";
    62, DelegationTokenNotFound, "DELEGATION_TOKEN_NOT_FOUND", Fatal,
        "Delegation Token is not found on server.",
        "The token has expired or never existed: create a new one.";
    63, DelegationTokenOwnerMismatch, "DELEGATION_TOKEN_OWNER_MISMATCH", Fatal,
        "Specified Principal is not valid Owner/Renewer.",
        "Authenticate as the token's owner or as one of its renewers.";
    64, DelegationTokenRequestNotAllowed, "DELEGATION_TOKEN_REQUEST_NOT_ALLOWED", Fatal,
        "Delegation Token requests are not allowed on PLAINTEXT/1-way SSL channels and on delegation token authenticated channels.",
        "Connect to a SASL or mTLS listener, and authenticate without a delegation token.";
    65, DelegationTokenAuthorizationFailed, "DELEGATION_TOKEN_AUTHORIZATION_FAILED", Fatal,
        "Delegation Token authorization failed.",
        "Grant the principal the required permission: `kafka-acls --add --delegation-token`.";
    66, DelegationTokenExpired, "DELEGATION_TOKEN_EXPIRED", Fatal,
        "Delegation Token is expired.",
        "Create a new token, and renew it before it expires.";
    67, InvalidPrincipalType, "INVALID_PRINCIPAL_TYPE", Fatal,
        "Supplied principalType is not supported.",
        "Use the principal type `User`.";
    68, NonEmptyGroup, "NON_EMPTY_GROUP", Fatal,
        "The group is not empty.",
        "Stop the members of the group first.";
    69, GroupIdNotFound, "GROUP_ID_NOT_FOUND", Fatal,
        "The group id does not exist.",
        "Check the group ID: `kafka-groups --list` lists all groups.";
    70, FetchSessionIdNotFound, "FETCH_SESSION_ID_NOT_FOUND", Retry,
        "The fetch session ID was not found.",
        "Clients open a new session automatically.";
    71, InvalidFetchSessionEpoch, "INVALID_FETCH_SESSION_EPOCH", Retry,
        "The fetch session epoch is invalid.",
        "Clients open a new session automatically.";
    72, ListenerNotFound, "LISTENER_NOT_FOUND", Refresh,
        "There is no listener on the leader broker that matches the listener on which metadata request was processed.",
        "Configure the listeners that clients use on every broker.";
    73, TopicDeletionDisabled, "TOPIC_DELETION_DISABLED", Fatal,
        "Topic deletion is disabled.",
        "Set `delete.topic.enable=true` on the brokers.";
    74, FencedLeaderEpoch, "FENCED_LEADER_EPOCH", Refresh,
        "The leader epoch in the request is older than the epoch on the broker.",
        "Clients refresh their metadata automatically.";
    75, UnknownLeaderEpoch, "UNKNOWN_LEADER_EPOCH", Retry,
        "The leader epoch in the request is newer than the epoch on the broker.",
        "Transient until the broker learns of the new leader epoch.";
    76, UnsupportedCompressionType, "UNSUPPORTED_COMPRESSION_TYPE", Fatal,
        "The requesting client does not support the compression type of given partition.",
        "Use another `compression.type`, or newer brokers.";
    77, StaleBrokerEpoch, "STALE_BROKER_EPOCH", Fatal,
        "Broker epoch has changed.",
        "The broker re-registers automatically.";
    78, OffsetNotAvailable, "OFFSET_NOT_AVAILABLE", Retry,
        "The leader high watermark has not caught up from a recent leader election so the offsets cannot be guaranteed to be monotonically increasing.",
        "Transient until the new leader's high watermark catches up.";
    79, MemberIdRequired, "MEMBER_ID_REQUIRED", Fatal,
        "The group member needs to have a valid member id before actually entering a consumer group.",
        "No action is needed: the client rejoins with the assigned member ID.";
    80, PreferredLeaderNotAvailable, "PREFERRED_LEADER_NOT_AVAILABLE", Refresh,
        "The preferred leader was not available.",
        "Start the broker of the preferred replica, and wait until it is in sync.";
    81, GroupMaxSizeReached, "GROUP_MAX_SIZE_REACHED", Fatal,
        "The group has reached its maximum size.",
        "Stop some members, or raise `group.max.size`.";
    82, FencedInstanceId, "FENCED_INSTANCE_ID", Fatal,
        "The broker rejected this static consumer since another consumer with the same group.instance.id has registered with a different member.id.",
        "Another member uses the same `group.instance.id`: give each member a unique one.";
    83, EligibleLeadersNotAvailable, "ELIGIBLE_LEADERS_NOT_AVAILABLE", Refresh,
        "Eligible topic partition leaders are not available.",
        "Start a broker that hosts an in-sync replica, or run an unclean leader election, which can lose records.";
    84, ElectionNotNeeded, "ELECTION_NOT_NEEDED", Refresh,
        "Leader election not needed for topic partition.",
        "No action is needed: the partition already has the requested leader.";
    85, NoReassignmentInProgress, "NO_REASSIGNMENT_IN_PROGRESS", Fatal,
        "No partition reassignment is in progress.",
        "No action is needed: there is no reassignment to cancel.";
    86, GroupSubscribedToTopic, "GROUP_SUBSCRIBED_TO_TOPIC", Fatal,
        "Deleting offsets of a topic is forbidden while the consumer group is actively subscribed to it.",
        "Stop the members that are subscribed to the topic first.";
    87, InvalidRecord, "INVALID_RECORD", Fatal,
        "This record has failed the validation on broker and hence will be rejected.",
        "The error message says what is invalid. For example, a compacted topic rejects records without a key.";
    88, UnstableOffsetCommit, "UNSTABLE_OFFSET_COMMIT", Retry,
        "There are unstable offsets that need to be cleared.",
        "Transient until the transaction that commits these offsets completes.";
    89, ThrottlingQuotaExceeded, "THROTTLING_QUOTA_EXCEEDED", Retry,
        "The throttling quota has been exceeded.",
        "Make fewer changes at a time, or raise the `controller_mutation_rate` quota.";
    90, ProducerFenced, "PRODUCER_FENCED", Fatal,
        "There is a newer producer with the same transactionalId which fences the current one.",
        "A newer producer with the same `transactional.id` took over: close this producer, and give each instance a unique transactional ID.";
    91, ResourceNotFound, "RESOURCE_NOT_FOUND", Fatal,
        "A request illegally referred to a resource that does not exist.",
        "Check the resource name.";
    92, DuplicateResource, "DUPLICATE_RESOURCE", Fatal,
        "A request illegally referred to the same resource twice.",
        "List each resource only once per request.";
    93, UnacceptableCredential, "UNACCEPTABLE_CREDENTIAL", Fatal,
        "Requested credential would not meet criteria for acceptability.",
        "Specify a non-empty username and 4,096 to 16,384 iterations.";
    94, InconsistentVoterSet, "INCONSISTENT_VOTER_SET", Fatal,
        "Indicates that the either the sender or recipient of a voter-only request is not one of the expected voters.",
        "Set the same `controller.quorum.voters` on all controllers.";
    95, InvalidUpdateVersion, "INVALID_UPDATE_VERSION", Fatal,
        "The given update version was invalid.",
        "Retry with a feature level above the current one.";
    96, FeatureUpdateFailed, "FEATURE_UPDATE_FAILED", Fatal,
        "Unable to update finalized features due to an unexpected server error.",
        "The error message names the feature. All nodes must support the level, and a downgrade may require `unsafe-downgrade`.";
    97, PrincipalDeserializationFailure, "PRINCIPAL_DESERIALIZATION_FAILURE", Fatal,
        "Request principal deserialization failed during forwarding. This indicates an internal error on the broker cluster security setup.",
        "Use the same `principal.builder.class` on all brokers.";
    98, SnapshotNotFound, "SNAPSHOT_NOT_FOUND", Fatal,
        "Requested snapshot was not found.",
        "The node fetches a newer snapshot automatically.";
    99, PositionOutOfRange, "POSITION_OUT_OF_RANGE", Fatal,
        "Requested position is not greater than or equal to zero, and less than the size of the snapshot.",
        "The node restarts the snapshot download automatically.";
    100, UnknownTopicId, "UNKNOWN_TOPIC_ID", Refresh,
        "This server does not host this topic ID.",
        "The topic was deleted or recreated; clients refresh their metadata automatically.";
    101, DuplicateBrokerRegistration, "DUPLICATE_BROKER_REGISTRATION", Fatal,
        "This broker ID is already in use.",
        "Another running broker has this `node.id`: give each broker a unique one, or wait until the old broker's session expires.";
    102, BrokerIdNotRegistered, "BROKER_ID_NOT_REGISTERED", Fatal,
        "The given broker ID was not registered.",
        "The broker registers automatically. If the error persists, it was unregistered and must be restarted.";
    103, InconsistentTopicId, "INCONSISTENT_TOPIC_ID", Refresh,
        "The log's topic ID did not match the topic ID in the request.",
        "The topic was recreated; clients refresh their metadata automatically.";
    104, InconsistentClusterId, "INCONSISTENT_CLUSTER_ID", Fatal,
        "The clusterId in the request does not match that found on the server.",
        "The node belongs to another cluster: check its addresses, and `cluster.id` in `meta.properties`.";
    105, TransactionalIdNotFound, "TRANSACTIONAL_ID_NOT_FOUND", Fatal,
        "The transactionalId could not be found.",
        "Check the transactional ID: `kafka-transactions list` lists all of them.";
    106, FetchSessionTopicIdError, "FETCH_SESSION_TOPIC_ID_ERROR", Retry,
        "The fetch session encountered inconsistent topic ID usage.",
        "Clients open a new session automatically.";
    107, IneligibleReplica, "INELIGIBLE_REPLICA", Fatal,
        "The new ISR contains at least one ineligible replica.",
        "No action is needed: the leader retries when the replica is eligible.";
    108, NewLeaderElected, "NEW_LEADER_ELECTED", Fatal,
        "The AlterPartition request successfully updated the partition state but the leader has changed.",
        "No action is needed: the new leader takes over.";
    109, OffsetMovedToTieredStorage, "OFFSET_MOVED_TO_TIERED_STORAGE", Fatal,
        "The requested offset is moved to tiered storage.",
        "No action is needed: the follower reads from tiered storage.";
    110, FencedMemberEpoch, "FENCED_MEMBER_EPOCH", Fatal,
        "The member epoch is fenced by the group coordinator. The member must abandon all its partitions and rejoin.",
        "The member rejoins automatically.";
    111, UnreleasedInstanceId, "UNRELEASED_INSTANCE_ID", Fatal,
        "The instance ID is still used by another member in the consumer group. That member must leave first.",
        "Stop the other member with this `group.instance.id`, or wait until its session has expired.";
    112, UnsupportedAssignor, "UNSUPPORTED_ASSIGNOR", Fatal,
        "The assignor or its version range is not supported by the consumer group.",
        "Set `group.remote.assignor` to one of the broker's `group.consumer.assignors`.";
    113, StaleMemberEpoch, "STALE_MEMBER_EPOCH", Fatal,
        "The member epoch is stale. The member must retry after receiving its updated member epoch via the ConsumerGroupHeartbeat API.",
        "The member receives its new epoch with the next heartbeat and retries the commit.";
    114, MismatchedEndpointType, "MISMATCHED_ENDPOINT_TYPE", Fatal,
        "The request was sent to an endpoint of the wrong type.",
        "Use `bootstrap.servers` for brokers and `bootstrap.controllers` for controllers.";
    115, UnsupportedEndpointType, "UNSUPPORTED_ENDPOINT_TYPE", Fatal,
        "This endpoint type is not supported yet.",
        "Send the request to a broker instead of a controller, or vice versa.";
    116, UnknownControllerId, "UNKNOWN_CONTROLLER_ID", Fatal,
        "This controller ID is not known.",
        "Specify a controller listed by `kafka-metadata-quorum describe --status`.";
    117, UnknownSubscriptionId, "UNKNOWN_SUBSCRIPTION_ID", Fatal,
        "Client sent a push telemetry request with an invalid or outdated subscription ID.",
        "Clients request their subscription again automatically.";
    118, TelemetryTooLarge, "TELEMETRY_TOO_LARGE", Fatal,
        "Client sent a push telemetry request larger than the maximum size the broker will accept.",
        "Subscribe to fewer metrics, or raise `telemetry.max.bytes`.";
    119, InvalidRegistration, "INVALID_REGISTRATION", Fatal,
        "The controller has considered the broker registration to be invalid.",
        "Compare the broker's listeners and features with those of the cluster; the controller log names the mismatch.";
    120, TransactionAbortable, "TRANSACTION_ABORTABLE", Fatal,
        "The server encountered an error with the transaction. The client can abort the transaction to continue using this transactional ID.",
        "Abort the transaction and retry it.";
    121, InvalidRecordState, "INVALID_RECORD_STATE", Fatal,
        "The record state is invalid. The acknowledgement of delivery could not be completed.",
        "The record was already acknowledged, or its acquisition lock expired: process records faster, or raise `group.share.record.lock.duration.ms`.";
    122, ShareSessionNotFound, "SHARE_SESSION_NOT_FOUND", Retry,
        "The share session was not found.",
        "Clients open a new session automatically.";
    123, InvalidShareSessionEpoch, "INVALID_SHARE_SESSION_EPOCH", Retry,
        "The share session epoch is invalid.",
        "Clients open a new session automatically.";
    124, FencedStateEpoch, "FENCED_STATE_EPOCH", Fatal,
        "The coordinator rejected the request because the state epoch did not match.",
        "No action is needed: the new leader of the share partition takes over.";
    125, InvalidVoterKey, "INVALID_VOTER_KEY", Fatal,
        "The voter key doesn't match the receiving replica's key.",
        "Check the controller's `directory.id` in its `meta.properties`.";
    126, DuplicateVoter, "DUPLICATE_VOTER", Fatal,
        "The voter is already part of the set of voters.",
        "No action is needed: the controller is already a voter.";
    127, VoterNotFound, "VOTER_NOT_FOUND", Fatal,
        "The voter is not part of the set of voters.",
        "Specify a voter listed by `kafka-metadata-quorum describe --replication`.";
    128, InvalidRegularExpression, "INVALID_REGULAR_EXPRESSION", Fatal,
        "The regular expression is not valid.",
        "Use RE2 syntax, which has no lookaround or backreferences.";
    129, RebootstrapRequired, "REBOOTSTRAP_REQUIRED", Fatal,
        "Client metadata is stale. The client should rebootstrap to obtain new metadata.",
        "Clients rebootstrap from `bootstrap.servers` automatically.";
    130, StreamsInvalidTopology, "STREAMS_INVALID_TOPOLOGY", Fatal,
        "The supplied topology is invalid.",
        "Fix the application's topology; the error message says what is invalid.";
    131, StreamsInvalidTopologyEpoch, "STREAMS_INVALID_TOPOLOGY_EPOCH", Fatal,
        "The supplied topology epoch is invalid.",
        "Run the same version of the application on all instances.";
    132, StreamsTopologyFenced, "STREAMS_TOPOLOGY_FENCED", Fatal,
        "The supplied topology epoch is outdated.",
        "A newer topology is in use: upgrade this instance.";
    133, ShareSessionLimitReached, "SHARE_SESSION_LIMIT_REACHED", Retry,
        "The limit of share sessions has been reached.",
        "Transient until other consumers close their sessions. If the error persists, raise `group.share.max.share.sessions`.";
    134, GroupDeletionFailed, "GROUP_DELETION_FAILED", Fatal,
        "DeleteGroups could not complete; see the error message on the per-group result for details.",
        "Remove the cause that the error message names, and delete the group again.";
    135, StreamsTopologyDescriptionUpdateFailed, "STREAMS_TOPOLOGY_DESCRIPTION_UPDATE_FAILED", Fatal,
        "The broker could not process the topology description update; see the error message for details.",
        "The application keeps running; only its topology cannot be described.";
    136, ControllerIdNotRegistered, "CONTROLLER_ID_NOT_REGISTERED", Fatal,
        "The given controller ID was not registered.",
        "Check the ID with `kafka-cluster list-endpoints --bootstrap-controller`.";
}

impl ErrorCode {
    /// Returns the number that stands in responses.
    pub const fn code(self) -> i16 {
        self as i16
    }

    /// Tells whether this is an error: every code except [`ErrorCode::None`] is.
    pub const fn is_error(self) -> bool {
        !matches!(self, Self::None)
    }

    /// Tells whether another attempt may succeed.
    pub const fn is_retriable(self) -> bool {
        !matches!(self.remedy(), Remedy::Fatal)
    }
}

impl From<ErrorCode> for i16 {
    fn from(error: ErrorCode) -> Self {
        error.code()
    }
}

impl From<i16> for ErrorCode {
    /// Clients treat an unknown code of a later release like [`ErrorCode::UnknownServerError`].
    fn from(code: i16) -> Self {
        Self::from_code(code).unwrap_or(Self::UnknownServerError)
    }
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_have_no_gap_and_names_follow_variants() {
        for (index, &error) in ErrorCode::ALL.iter().enumerate() {
            assert_eq!(error.code(), index as i16 - 1);
            assert_eq!(ErrorCode::from_code(error.code()), Some(error));
            let name = error.name().replace('_', "");
            assert!(name.eq_ignore_ascii_case(&format!("{error:?}")), "{error:?}");
        }
        assert_eq!(ErrorCode::ALL.len(), 138);
        assert_eq!(ErrorCode::from(999), ErrorCode::UnknownServerError);
    }

    #[test]
    fn remedies_are_kafkas() {
        // The lists are those of kafka-apis §7, last paragraph.
        let with = |remedy| -> Vec<i16> {
            let matching = ErrorCode::ALL.iter().filter(|error| error.remedy() == remedy);
            matching.map(|error| error.code()).collect()
        };
        assert_eq!(with(Remedy::Refresh), [3, 5, 6, 9, 13, 56, 72, 74, 80, 83, 84, 100, 103]);
        let retry = [2, 7, 14, 15, 16, 19, 20, 41, 51, 70, 71, 75, 78, 88, 89, 106, 122, 123, 133];
        assert_eq!(with(Remedy::Retry), retry);
    }
}
