//! Requests of every API that is open to tenants, in an order in which most of them succeed.

use records::BatchBuilder;
use wire::consumer_protocol::ConsumerProtocolSubscription;
use wire::messages::*;
use wire::{Bytes, Records, Request, Str, Uuid, Writer};

/// The names that the requests use.
pub(super) struct Names {
    /// Begins every name.
    pub(super) prefix: &'static str,
    pub(super) topic_id: Uuid,
    /// That of the transactional id, at epoch 0.
    pub(super) producer_id: i64,
}

impl Names {
    pub(super) fn of(&self, name: &str) -> Str {
        Str::from(format!("{}{name}", self.prefix))
    }
}

fn one<T: Default>(fill: impl FnOnce(&mut T)) -> T {
    let mut value = T::default();
    fill(&mut value);
    value
}

fn add<T: Default>(list: &mut Vec<T>, fill: impl FnOnce(&mut T)) {
    list.push(one(fill));
}

/// Makes requests from their types and what is set in them.
macro_rules! requests {
    ($($request:ident |$r:pat_param| $fill:expr;)*) => {
        vec![$(Request::from(one(|$r: &mut $request| { $fill; })),)*]
    };
}

/// Adds the topic `t` with a default partition to a list.
macro_rules! topic {
    ($list:expr, $($field:ident = $value:expr),+; $partitions:ident) => {
        add(&mut $list, |topic| {
            $(topic.$field = $value.clone();)+
            topic.$partitions.push(Default::default());
        })
    };
}

/// What leaves topics, groups, transactions, users, ACLs and quotas behind, or reads them.
pub(super) fn lasting(names: &Names) -> Vec<Request> {
    let parts = [records, groups, other_groups, transactions, settings, security];
    parts.into_iter().flat_map(|part| part(names)).collect()
}

fn records(names: &Names) -> Vec<Request> {
    let (t, id) = (names.of("t"), names.topic_id);
    let mut batch = BatchBuilder::new(0);
    // A tenant that uses another's prefix creates a topic of its own, and reads these back.
    let value = if names.prefix.is_empty() { b"value" } else { b"other" };
    batch.push_key_value(-1, None, Some(value));
    let batch = Some(Records::Bytes(batch.build()));
    requests! {
        ApiVersionsRequest |r| (r.client_software_name, r.client_software_version) = ("a".into(), "1".into());
        SaslHandshakeRequest |_| {};
        SaslAuthenticateRequest |_| {};
        GetTelemetrySubscriptionsRequest |_| {};
        PushTelemetryRequest |_| {};
        DescribeClusterRequest |_| {};
        CreateTopicsRequest |r| for name in ["t", "new", "in valid"] {
            add(&mut r.topics, |it| {
                (it.name, it.num_partitions, it.replication_factor) = (names.of(name), 2, 1);
            });
        };
        CreatePartitionsRequest |r| {
            r.timeout_ms = 10_000;
            add(&mut r.topics, |it| (it.name, it.count, it.assignments) = (names.of("new"), 1, None));
        };
        MetadataRequest |r| r.topics = None;
        MetadataRequest |r| add(r.topics.get_or_insert_default(), |it| it.name = Some(t.clone()));
        MetadataRequest |r| add(r.topics.get_or_insert_default(), |it| it.topic_id = id);
        DescribeTopicPartitionsRequest |r| r.response_partition_limit = 1;
        DescribeTopicPartitionsRequest |r| add(&mut r.topics, |it| it.name = t.clone());
        ProduceRequest |r| {
            r.acks = 1;
            topic!(r.topic_data, name = t, topic_id = id; partition_data);
            r.topic_data[0].partition_data[0].records = batch;
        };
        FetchRequest |r| {
            topic!(r.topics, topic = t, topic_id = id; partitions);
            r.topics[0].partitions[0].partition_max_bytes = 100;
        };
        ListOffsetsRequest |r| topic!(r.topics, name = t; partitions);
        OffsetForLeaderEpochRequest |r| topic!(r.topics, topic = t; partitions);
        DescribeProducersRequest |r| topic!(r.topics, name = t; partition_indexes);
        DescribeLogDirsRequest |r| r.topics = None;
        ListPartitionReassignmentsRequest |_| {};
    }
}

fn groups(names: &Names) -> Vec<Request> {
    let (t, id, g) = (names.of("t"), names.topic_id, names.of("g"));
    let (classic, instance) = (names.of("classic"), Some(Str::from("instance")));
    let mut subscription = Writer::contiguous();
    subscription.i16(0);
    let topics = one(|it: &mut ConsumerProtocolSubscription| it.topics = vec![t.clone()]);
    topics.encode(&mut subscription, 0).expect("a subscription");
    let subscription: Bytes = subscription.into_bytes();
    requests! {
        FindCoordinatorRequest |r| r.key = g.clone();
        FindCoordinatorRequest |r| r.coordinator_keys = vec![g.clone()];
        OffsetCommitRequest |r| {
            r.group_id = g.clone();
            topic!(r.topics, name = t, topic_id = id; partitions);
        };
        OffsetFetchRequest |r| (r.group_id, r.topics) = (g.clone(), None);
        OffsetFetchRequest |r| add(&mut r.groups, |it| (it.group_id, it.topics) = (g.clone(), None));
        JoinGroupRequest |r| {
            (r.group_id, r.group_instance_id) = (classic.clone(), instance.clone());
            (r.protocol_type, r.session_timeout_ms) = ("consumer".into(), 1_000_000);
            r.rebalance_timeout_ms = 20_000;
            add(&mut r.protocols, |it| (it.name, it.metadata) = ("range".into(), subscription));
        };
        // The group's member is subscribed to the topic.
        OffsetDeleteRequest |r| {
            r.group_id = classic.clone();
            topic!(r.topics, name = t; partitions);
        };
        SyncGroupRequest |r| r.group_id = classic.clone();
        HeartbeatRequest |r| r.group_id = classic.clone();
        LeaveGroupRequest |r| r.group_id = classic.clone();
        DescribeGroupsRequest |r| r.groups = vec![classic.clone(), names.of("unknown")];
        ListGroupsRequest |_| {};
    }
}

fn other_groups(names: &Names) -> Vec<Request> {
    let (t, id, member) = (names.of("t"), names.topic_id, Str::from("m"));
    let (consumer, share, streams) = (names.of("consumer"), names.of("share"), names.of("streams"));
    requests! {
        ConsumerGroupHeartbeatRequest |r| {
            (r.group_id, r.member_id) = (consumer.clone(), member.clone());
            (r.rebalance_timeout_ms, r.topic_partitions) = (1_000, Some(Vec::new()));
            r.subscribed_topic_names = Some(vec![t.clone()]);
        };
        ConsumerGroupDescribeRequest |r| r.group_ids = vec![consumer.clone(), names.of("g")];
        AlterShareGroupOffsetsRequest |r| {
            r.group_id = share.clone();
            topic!(r.topics, topic_name = t; partitions);
        };
        ShareGroupHeartbeatRequest |r| {
            (r.group_id, r.member_id) = (share.clone(), member.clone());
            r.subscribed_topic_names = Some(vec![t.clone()]);
        };
        ShareFetchRequest |r| {
            (r.group_id, r.member_id) = (Some(share.clone()), Some(member.clone()));
            (r.max_records, r.batch_size) = (1, 1);
            topic!(r.topics, topic_id = id; partitions);
        };
        ShareAcknowledgeRequest |r| {
            (r.group_id, r.member_id) = (Some(share.clone()), Some(member.clone()));
            r.share_session_epoch = -1;
        };
        ShareGroupDescribeRequest |r| r.group_ids = vec![share.clone()];
        DescribeShareGroupOffsetsRequest |r| {
            add(&mut r.groups, |it| (it.group_id, it.topics) = (share.clone(), None));
        };
        StreamsGroupHeartbeatRequest |r| {
            (r.group_id, r.member_id) = (streams.clone(), member.clone());
            (r.rebalance_timeout_ms, r.process_id) = (1_000, Some("process".into()));
            (r.active_tasks, r.standby_tasks) = (Some(Vec::new()), Some(Vec::new()));
            r.warmup_tasks = Some(Vec::new());
            add(&mut r.topology.get_or_insert_default().subtopologies, |it| {
                (it.subtopology_id, it.source_topics) = ("0".into(), vec![t.clone()]);
                add(&mut it.state_changelog_topics, |it| it.name = names.of("changelog"));
            });
        };
        StreamsGroupTopologyDescriptionUpdateRequest |r| {
            (r.group_id, r.member_id) = (streams.clone(), member.clone());
            add(&mut r.topology_description.subtopologies, |part| {
                add(&mut part.nodes, |it| (it.node_type, it.source_topics) = (1, vec![t.clone()]));
                add(&mut part.nodes, |it| (it.node_type, it.sink_topic) = (3, Some(t.clone())));
            });
        };
        StreamsGroupDescribeRequest |r| {
            (r.group_ids, r.include_topology_description) = (vec![streams.clone()], true);
        };
    }
}

fn transactions(names: &Names) -> Vec<Request> {
    let (t, g, x, producer) = (names.of("t"), names.of("g"), names.of("x"), names.producer_id);
    requests! {
        InitProducerIdRequest |r| {
            (r.transactional_id, r.transaction_timeout_ms) = (Some(names.of("y")), 60_000);
        };
        AddPartitionsToTxnRequest |r| {
            (r.v3_and_below_transactional_id, r.v3_and_below_producer_id) = (x.clone(), producer);
            topic!(r.v3_and_below_topics, name = t; partitions);
        };
        AddOffsetsToTxnRequest |r| {
            (r.transactional_id, r.producer_id, r.group_id) = (x.clone(), producer, g.clone());
        };
        TxnOffsetCommitRequest |r| {
            (r.transactional_id, r.producer_id, r.group_id) = (x.clone(), producer, g.clone());
            topic!(r.topics, name = t, topic_id = names.topic_id; partitions);
        };
        DescribeTransactionsRequest |r| r.transactional_ids = vec![x.clone()];
        ListTransactionsRequest |_| {};
        ListTransactionsRequest |r| r.transactional_id_pattern = Some(x.clone());
    }
}

fn settings(names: &Names) -> Vec<Request> {
    let (t, g) = (names.of("t"), names.of("g"));
    let resources = [(2, t, "retention.ms"), (32, g, "share.record.lock.duration.ms")];
    requests! {
        AlterConfigsRequest |r| for (kind, name, key) in resources.clone() {
            add(&mut r.resources, |it| {
                (it.resource_type, it.resource_name) = (kind, name);
                add(&mut it.configs, |it| (it.name, it.value) = (key.into(), Some("59999".into())));
            });
        };
        IncrementalAlterConfigsRequest |r| add(&mut r.resources, |it| {
            (it.resource_type, it.resource_name) = (2, names.of("unknown"));
        });
        DescribeConfigsRequest |r| for (kind, name, key) in resources.clone() {
            add(&mut r.resources, |it| {
                (it.resource_type, it.resource_name) = (kind, name);
                it.configuration_keys = Some(vec![key.into()]);
            });
        };
        ListConfigResourcesRequest |r| r.resource_types = vec![2, 32];
    }
}

fn security(names: &Names) -> Vec<Request> {
    let user = Str::from(format!("{}u", names.prefix.replace('.', "/")));
    requests! {
        AlterUserScramCredentialsRequest |r| add(&mut r.upsertions, |it| {
            (it.name, it.mechanism, it.iterations) = (user.clone(), 1, 4_096);
        });
        DescribeUserScramCredentialsRequest |r| r.users = None;
        DescribeUserScramCredentialsRequest |r| {
            add(r.users.get_or_insert_default(), |it| it.name = names.of("unknown"));
        };
        CreateAclsRequest |r| add(&mut r.creations, |it| {
            (it.resource_type, it.resource_name) = (2, names.of("t"));
            (it.principal, it.host) = (format!("User:{user}").into(), "*".into());
            (it.operation, it.permission_type) = (3, 3);
        });
        DescribeAclsRequest |r| {
            (r.resource_type_filter, r.pattern_type_filter) = (1, 1);
            (r.resource_name_filter, r.principal_filter, r.host_filter) = (None, None, None);
            (r.operation, r.permission_type) = (1, 1);
        };
        AlterClientQuotasRequest |r| add(&mut r.entries, |it| {
            add(&mut it.entity, |it| (it.entity_type, it.entity_name) = ("user".into(), Some(user)));
            add(&mut it.ops, |it| (it.key, it.value) = ("producer_byte_rate".into(), 1e6));
        });
        DescribeClientQuotasRequest |_| {};
    }
}

/// What ends or deletes those things.
pub(super) fn destructive(names: &Names) -> Vec<Request> {
    let (t, id) = (names.of("t"), names.topic_id);
    requests! {
        EndTxnRequest |r| (r.transactional_id, r.producer_id) = (names.of("x"), names.producer_id);
        DeleteShareGroupOffsetsRequest |r| {
            r.group_id = names.of("share");
            add(&mut r.topics, |it| it.topic_name = t.clone());
        };
        DeleteGroupsRequest |r| r.groups_names = vec![names.of("g")];
        DeleteRecordsRequest |r| {
            topic!(r.topics, name = t; partitions);
            r.topics[0].partitions[0].offset = 1;
        };
        DeleteAclsRequest |r| add(&mut r.filters, |it| {
            (it.resource_type_filter, it.pattern_type_filter) = (1, 1);
            (it.resource_name_filter, it.principal_filter, it.host_filter) = (None, None, None);
            (it.operation, it.permission_type) = (1, 1);
        });
        DeleteTopicsRequest |r| {
            (r.timeout_ms, r.topic_names) = (10_000, vec![names.of("new")]);
            add(&mut r.topics, |it| it.topic_id = id);
        };
    }
}

/// What is open only so that its handler can reject each partition.
pub(super) fn of_operators(names: &Names) -> Vec<Request> {
    let t = names.of("t");
    requests! {
        WriteTxnMarkersRequest |r| add(&mut r.markers, |it| topic!(it.topics, name = t; partition_indexes));
        AlterReplicaLogDirsRequest |r| add(&mut r.dirs, |it| topic!(it.topics, name = t; partitions));
    }
}
