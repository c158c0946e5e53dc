//! The permissions of every API (kafka-apis 1.2): what a client is refused without them, and that
//! nothing more is asked for.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::time::Duration;

use client_core::{Cluster, Connection};
use env::{Env, Sim};
use requests::Operation::{self, *};
use requests::Resource::{self, Cluster as TheCluster, Group, Topic, TransactionalId};
use wire::acl::{ALL, ALLOW, LITERAL};
use wire::messages::{create_acls_request::AclCreation, delete_acls_request::DeleteAclsFilter, *};
use wire::{ApiKey, ApiRequest, ErrorCode, Str, Uuid};

use crate::support::*;

const SETTINGS: &[(&str, &str)] = &[
    ("offsets.topic.replication.factor", "1"),
    ("transaction.state.log.replication.factor", "1"),
    ("transaction.state.log.min.isr", "1"),
    ("share.coordinator.state.topic.replication.factor", "1"),
    ("share.coordinator.state.topic.min.isr", "1"),
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("allow.everyone.if.no.acl.found", "true"),
];
const USER: Str = Str::from_static("User:ANONYMOUS");
const T: Str = Str::from_static("t");
const G: Str = Str::from_static("g");
const X: Str = Str::from_static("x");

/// What has no permissions of its own, or those of the owner of a token.
const OPEN: &[ApiKey] = &[
    ApiKey::ApiVersions,
    ApiKey::SaslHandshake,
    ApiKey::SaslAuthenticate,
    ApiKey::DescribeCluster,
    ApiKey::GetTelemetrySubscriptions,
    ApiKey::PushTelemetry,
    ApiKey::CreateDelegationToken,
    ApiKey::RenewDelegationToken,
    ApiKey::ExpireDelegationToken,
    ApiKey::DescribeDelegationToken,
];

/// Versions that name topics, and those that clients use.
fn version_of(api: ApiKey) -> i16 {
    match api {
        ApiKey::Produce => PRODUCE,
        ApiKey::Fetch => FETCH,
        ApiKey::OffsetCommit | ApiKey::OffsetFetch => 9,
        ApiKey::AddPartitionsToTxn => 3,
        ApiKey::TxnOffsetCommit => 5,
        _ => i16::MAX,
    }
}

/// Somebody who may do everything, and a guest who may do what is said.
struct World {
    env: Env,
    admin: Cluster,
    guest: Connection,
    guest_host: Str,
    asked: BTreeSet<ApiKey>,
}

impl World {
    async fn allow(&self, host: &Str, operation: i8, resource: Resource<'_>, name: &str) {
        let creation = AclCreation {
            resource_type: resource.type_code(),
            resource_name: Str::copy_from(name),
            resource_pattern_type: LITERAL,
            principal: USER,
            host: host.clone(),
            operation,
            permission_type: ALLOW,
            ..AclCreation::default()
        };
        let request = CreateAclsRequest { creations: vec![creation], ..Default::default() };
        let response = self.admin.call(&request).await.expect("an answer");
        assert_eq!(response.results[0].error_code, 0, "{response:?}");
        self.env.sleep(Duration::from_secs(1)).await;
    }

    async fn take_back(&self) {
        let filter = DeleteAclsFilter {
            resource_type_filter: 1,
            pattern_type_filter: 1,
            resource_name_filter: None,
            principal_filter: None,
            host_filter: Some(self.guest_host.clone()),
            operation: 1,
            permission_type: 1,
            ..DeleteAclsFilter::default()
        };
        let request = DeleteAclsRequest { filters: vec![filter], ..Default::default() };
        let response = self.admin.call(&request).await.expect("an answer");
        let result = &response.filter_results[0];
        assert_eq!((result.error_code, &result.error_message), (0, &None), "{response:?}");
        assert!(result.matching_acls.iter().all(|acl| acl.error_message.is_none()));
        self.env.sleep(Duration::from_secs(1)).await;
    }

    /// Sends a request with one right after the other. Without the first it is refused as the
    /// resource of that right says, and so on; with all of them it is not refused.
    async fn needs<R: ApiRequest + Default>(
        &mut self,
        rights: &[(Operation, Resource<'_>)],
        fill: impl FnOnce(&mut R),
    ) where
        R::Response: Debug,
    {
        let mut request = R::default();
        fill(&mut request);
        let version = self.guest.version(R::API, version_of(R::API)).expect("a version");
        for (operation, resource) in rights {
            let response = self.guest.call_version(&request, version, LIMIT).await;
            let response = response.unwrap_or_else(|error| panic!("{}: {error}", R::API.name()));
            let denials = denials(&response);
            let wanted = BTreeSet::from([resource.denied().code()]);
            assert_eq!(denials, wanted, "{} without {operation}: {response:?}", R::API.name());
            let host = self.guest_host.clone();
            self.allow(&host, operation.code(), *resource, resource.name()).await;
        }
        let response = self.guest.call_version(&request, version, LIMIT).await;
        let response = response.unwrap_or_else(|error| panic!("{}: {error}", R::API.name()));
        assert_eq!(denials(&response), BTreeSet::new(), "{}: {response:?}", R::API.name());
        self.take_back().await;
        self.asked.insert(R::API);
    }
}

/// The refusals for want of permissions in a response, at any depth.
fn denials(response: &impl Debug) -> BTreeSet<i16> {
    let text = format!("{response:?}");
    let codes = text.split("error_code: ").skip(1).filter_map(|rest| {
        let digits = rest.split(|c: char| c != '-' && !c.is_ascii_digit()).next()?;
        digits.parse().ok()
    });
    let is_denial = |code: &i16| {
        [
            ErrorCode::TopicAuthorizationFailed,
            ErrorCode::GroupAuthorizationFailed,
            ErrorCode::ClusterAuthorizationFailed,
            ErrorCode::TransactionalIdAuthorizationFailed,
        ]
        .iter()
        .any(|denied| denied.code() == *code)
    };
    codes.filter(is_denial).collect()
}

/// Adds an element to a list.
fn add<T: Default>(list: &mut Vec<T>, fill: impl FnOnce(&mut T)) {
    let mut element = T::default();
    fill(&mut element);
    list.push(element);
}

async fn world(env: Env, guest: &Env, hosts: [String; 2]) -> World {
    let admin = client(&env);
    let [admin_host, guest_host] = hosts.map(Str::from);
    let guest = Connection::open(guest, "broker", 9092, &X, LIMIT).await.expect("a connection");
    let world = World { env, admin, guest, guest_host, asked: BTreeSet::new() };
    create_topic(&world.admin, "1").await;
    // From the first rule for all names on, everybody else needs one.
    for resource in [TheCluster, Topic("*"), Group("*"), TransactionalId("*")] {
        world.allow(&admin_host, ALL, resource, resource.name()).await;
    }
    // Makes the topics of the coordinators.
    world.admin.coordinator(&G).await.expect("a coordinator of groups");
    world.admin.transaction_coordinator(&X).await.expect("a coordinator of transactions");
    world.env.sleep(Duration::from_secs(5)).await;
    world
}

#[test]
fn every_api_asks_for_its_rights_and_for_no_others() {
    let sim = Sim::new(1);
    let (broker, admin, guest) = (sim.node("broker"), sim.node("admin"), sim.node("guest"));
    let hosts = [admin.address().to_string(), guest.address().to_string()];
    sim.block_on(async {
        let _node = start_with(&broker.start(), SETTINGS).await;
        let guest = guest.start();
        let mut world = world(admin.start(), &guest, hosts).await;
        let topic_id = world.admin.metadata(Some(&[T])).await.expect("topics").topics[0].topic_id;
        records(&mut world).await;
        groups(&mut world).await;
        transactions(&mut world).await;
        share_groups(&mut world, topic_id).await;
        queues(&mut world).await;
        administration(&mut world).await;
        let served = world.guest.api_versions().api_keys.iter().map(|api| api.api_key);
        let untested = served.filter_map(ApiKey::from_code);
        let untested = untested.filter(|api| !world.asked.contains(api) && !OPEN.contains(api));
        assert_eq!(untested.collect::<Vec<_>>(), []);
    });
}

async fn records(world: &mut World) {
    let (t, new) = (Topic("t"), Topic("new"));
    world
        .needs(&[(Write, t)], |r: &mut ProduceRequest| {
            r.acks = 1;
            add(&mut r.topic_data, |topic| {
                topic.name = T;
                add(&mut topic.partition_data, |_| {});
            });
        })
        .await;
    world
        .needs(&[(Read, t)], |r: &mut FetchRequest| {
            add(&mut r.topics, |topic| {
                topic.topic = T;
                add(&mut topic.partitions, |_| {});
            });
        })
        .await;
    world
        .needs(&[(Describe, t)], |r: &mut ListOffsetsRequest| {
            add(&mut r.topics, |topic| {
                topic.name = T;
                add(&mut topic.partitions, |_| {});
            });
        })
        .await;
    world
        .needs(&[(Describe, t)], |r: &mut OffsetForLeaderEpochRequest| {
            add(&mut r.topics, |topic| {
                topic.topic = T;
                add(&mut topic.partitions, |_| {});
            });
        })
        .await;
    world
        .needs(&[(Describe, t)], |r: &mut MetadataRequest| {
            add(r.topics.get_or_insert_default(), |topic| topic.name = Some(T));
        })
        .await;
    world
        .needs(&[(Describe, new), (Create, new)], |r: &mut MetadataRequest| {
            let topics = r.topics.get_or_insert_default();
            add(topics, |topic| topic.name = Some(Str::from_static("new")));
        })
        .await;
    world
        .needs(&[(Describe, t)], |r: &mut DescribeTopicPartitionsRequest| {
            add(&mut r.topics, |topic| topic.name = T);
        })
        .await;
    world
        .needs(&[(Read, t)], |r: &mut DescribeProducersRequest| {
            add(&mut r.topics, |topic| {
                topic.name = T;
                topic.partition_indexes = vec![0];
            });
        })
        .await;
    world
        .needs(&[(Delete, t)], |r: &mut DeleteRecordsRequest| {
            add(&mut r.topics, |topic| {
                topic.name = T;
                add(&mut topic.partitions, |_| {});
            });
        })
        .await;
}

async fn groups(world: &mut World) {
    let (t, g) = (Topic("t"), Group("g"));
    world
        .needs(&[(Read, g), (Read, t)], |r: &mut OffsetCommitRequest| {
            r.group_id = G;
            add(&mut r.topics, |topic| {
                topic.name = T;
                add(&mut topic.partitions, |_| {});
            });
        })
        .await;
    world
        .needs(&[(Describe, g), (Describe, t)], |r: &mut OffsetFetchRequest| {
            add(&mut r.groups, |group| {
                group.group_id = G;
                add(group.topics.get_or_insert_default(), |topic| {
                    topic.name = T;
                    topic.partition_indexes = vec![0];
                });
            });
        })
        .await;
    world.needs(&[(Read, g)], |r: &mut JoinGroupRequest| r.group_id = G).await;
    world.needs(&[(Read, g)], |r: &mut HeartbeatRequest| r.group_id = G).await;
    world.needs(&[(Read, g)], |r: &mut LeaveGroupRequest| r.group_id = G).await;
    world.needs(&[(Read, g)], |r: &mut SyncGroupRequest| r.group_id = G).await;
    world.needs(&[(Describe, g)], |r: &mut DescribeGroupsRequest| r.groups = vec![G]).await;
    world
        .needs(&[(Describe, g)], |r: &mut FindCoordinatorRequest| r.coordinator_keys = vec![G])
        .await;
    world
        .needs(&[(Read, g), (Describe, t)], |r: &mut ConsumerGroupHeartbeatRequest| {
            r.group_id = G;
            r.subscribed_topic_names = Some(vec![T]);
        })
        .await;
    world
        .needs(&[(Describe, g)], |r: &mut ConsumerGroupDescribeRequest| r.group_ids = vec![G])
        .await;
    world
        .needs(&[(Read, g), (Describe, t)], |r: &mut StreamsGroupHeartbeatRequest| {
            r.group_id = G;
            let mut topology = streams_group_heartbeat_request::Topology::default();
            add(&mut topology.subtopologies, |part| part.source_topics = vec![T]);
            r.topology = Some(topology);
        })
        .await;
    world
        .needs(&[(Describe, g)], |r: &mut StreamsGroupDescribeRequest| r.group_ids = vec![G])
        .await;
    world
        .needs(&[(Read, g)], |r: &mut StreamsGroupTopologyDescriptionUpdateRequest| r.group_id = G)
        .await;
    world
        .needs(&[(Delete, g), (Read, t)], |r: &mut OffsetDeleteRequest| {
            r.group_id = G;
            add(&mut r.topics, |topic| {
                topic.name = T;
                add(&mut topic.partitions, |_| {});
            });
        })
        .await;
    world.needs(&[(Delete, g)], |r: &mut DeleteGroupsRequest| r.groups_names = vec![G]).await;
    // Groups that the client may not see are left out.
    world.needs(&[], |_: &mut ListGroupsRequest| {}).await;
}

async fn transactions(world: &mut World) {
    let (t, g, x) = (Topic("t"), Group("g"), TransactionalId("x"));
    world
        .needs(&[(IdempotentWrite, TheCluster)], |r: &mut InitProducerIdRequest| {
            r.transactional_id = None;
        })
        .await;
    world
        .needs(&[(Write, x)], |r: &mut InitProducerIdRequest| {
            r.transactional_id = Some(X);
        })
        .await;
    world
        .needs(&[(Write, x), (Write, t)], |r: &mut AddPartitionsToTxnRequest| {
            r.v3_and_below_transactional_id = X;
            add(&mut r.v3_and_below_topics, |topic| {
                topic.name = T;
                topic.partitions = vec![0];
            });
        })
        .await;
    world
        .needs(&[(Write, x), (Read, g)], |r: &mut AddOffsetsToTxnRequest| {
            r.transactional_id = X;
            r.group_id = G;
        })
        .await;
    world.needs(&[(Write, x)], |r: &mut EndTxnRequest| r.transactional_id = X).await;
    world
        .needs(&[(ClusterAction, TheCluster)], |r: &mut WriteTxnMarkersRequest| {
            add(&mut r.markers, |marker| {
                add(&mut marker.topics, |topic| {
                    topic.name = T;
                    topic.partition_indexes = vec![0];
                });
            });
        })
        .await;
    world
        .needs(&[(Write, x), (Read, g), (Read, t)], |r: &mut TxnOffsetCommitRequest| {
            r.transactional_id = X;
            r.group_id = G;
            add(&mut r.topics, |topic| {
                topic.name = T;
                add(&mut topic.partitions, |_| {});
            });
        })
        .await;
    world
        .needs(&[(Describe, x)], |r: &mut DescribeTransactionsRequest| {
            r.transactional_ids = vec![X];
        })
        .await;
    world.needs(&[], |_: &mut ListTransactionsRequest| {}).await;
}

async fn share_groups(world: &mut World, id: Uuid) {
    let (t, g) = (Topic("t"), Group("g"));
    world
        .needs(&[(Read, g), (Describe, t)], |r: &mut ShareGroupHeartbeatRequest| {
            (r.group_id, r.member_id) = (G, X);
            r.subscribed_topic_names = Some(vec![T]);
        })
        .await;
    world.needs(&[(Describe, g)], |r: &mut ShareGroupDescribeRequest| r.group_ids = vec![G]).await;
    world
        .needs(&[(Read, g), (Read, t)], |r: &mut ShareFetchRequest| {
            (r.group_id, r.member_id) = (Some(G), Some(X));
            add(&mut r.topics, |topic| {
                topic.topic_id = id;
                add(&mut topic.partitions, |_| {});
            });
        })
        .await;
    world
        .needs(&[(Read, g)], |r: &mut ShareAcknowledgeRequest| {
            (r.group_id, r.member_id) = (Some(G), Some(X));
        })
        .await;
    world
        .needs(&[(Describe, g), (Describe, t)], |r: &mut DescribeShareGroupOffsetsRequest| {
            add(&mut r.groups, |group| {
                group.group_id = G;
                add(group.topics.get_or_insert_default(), |topic| {
                    topic.topic_name = T;
                    topic.partitions = vec![0];
                });
            });
        })
        .await;
    world
        .needs(&[(Read, Group("s")), (Read, t)], |r: &mut AlterShareGroupOffsetsRequest| {
            r.group_id = Str::from_static("s");
            add(&mut r.topics, |topic| {
                topic.topic_name = T;
                add(&mut topic.partitions, |_| {});
            });
        })
        .await;
    world
        .needs(&[(Delete, Group("s")), (Read, t)], |r: &mut DeleteShareGroupOffsetsRequest| {
            r.group_id = Str::from_static("s");
            add(&mut r.topics, |topic| topic.topic_name = T);
        })
        .await;
    let action = &[(ClusterAction, TheCluster)];
    macro_rules! states {
        ($($request:ident,)*) => {$(
            world
                .needs(action, |r: &mut $request| {
                    r.group_id = G;
                    add(&mut r.topics, |topic| {
                        topic.topic_id = id;
                        add(&mut topic.partitions, |_| {});
                    });
                })
                .await;
        )*};
    }
    states! {
        InitializeShareGroupStateRequest,
        ReadShareGroupStateRequest,
        WriteShareGroupStateRequest,
        ReadShareGroupStateSummaryRequest,
        DeleteShareGroupStateRequest,
    }
}

async fn queues(world: &mut World) {
    const QUEUE: [(&str, &str); 3] = [
        ("errors.deadletterqueue.topic.name", "dlq.q"),
        ("queue.topics", "x"),
        ("queue.trim.enable", "true"),
    ];
    let t = Topic("x");
    // Brokers copy and delete the records of a queue with their own permissions.
    let rights = [(AlterConfigs, Group("q")), (Write, Topic("dlq.q")), (Read, t), (Delete, t)];
    world
        .needs(&rights, |r: &mut IncrementalAlterConfigsRequest| {
            add(&mut r.resources, |group| {
                (group.resource_type, group.resource_name) = (32, Str::from_static("q"));
                for (name, value) in QUEUE {
                    add(&mut group.configs, |it| {
                        (it.name, it.value) = (name.into(), Some(value.into()))
                    });
                }
            });
        })
        .await;
    // Another setting needs the same permissions, because it decides what is copied.
    world
        .needs(&rights, |r: &mut AlterConfigsRequest| {
            add(&mut r.resources, |group| {
                (group.resource_type, group.resource_name) = (32, Str::from_static("q"));
                for (name, value) in QUEUE.into_iter().chain([("queue.delay.ms", "1")]) {
                    add(&mut group.configs, |it| {
                        (it.name, it.value) = (name.into(), Some(value.into()))
                    });
                }
            });
        })
        .await;
}

async fn administration(world: &mut World) {
    let t = Topic("t");
    macro_rules! on_cluster {
        ($($operation:ident [$($request:ident,)*])*) => {$($(
            world.needs(&[($operation, TheCluster)], |_: &mut $request| {}).await;
        )*)*};
    }
    on_cluster! {
        Describe [
            DescribeAclsRequest,
            DescribeUserScramCredentialsRequest,
            DescribeLogDirsRequest,
            ListPartitionReassignmentsRequest,
            DescribeQuorumRequest,
        ]
        DescribeConfigs [
            DescribeClientQuotasRequest,
            ListConfigResourcesRequest,
        ]
        Alter [
            ElectLeadersRequest,
            AlterPartitionReassignmentsRequest,
            UnregisterBrokerRequest,
            UnregisterControllerRequest,
            UpdateFeaturesRequest,
            AddRaftVoterRequest,
            RemoveRaftVoterRequest,
        ]
    }
    world
        .needs(&[(AlterConfigs, TheCluster)], |r: &mut AlterClientQuotasRequest| {
            add(&mut r.entries, |_| {});
        })
        .await;
    let alter = &[(Alter, TheCluster)];
    world.needs(alter, |r: &mut CreateAclsRequest| add(&mut r.creations, |_| {})).await;
    world
        .needs(alter, |r: &mut AlterUserScramCredentialsRequest| add(&mut r.deletions, |_| {}))
        .await;
    world.needs(alter, |r: &mut DeleteAclsRequest| add(&mut r.filters, |_| {})).await;
    world
        .needs(alter, |r: &mut AlterReplicaLogDirsRequest| {
            add(&mut r.dirs, |dir| {
                add(&mut dir.topics, |topic| {
                    topic.name = T;
                    topic.partitions = vec![0];
                });
            });
        })
        .await;
    world
        .needs(&[(DescribeConfigs, t)], |r: &mut DescribeConfigsRequest| {
            add(&mut r.resources, |it| (it.resource_type, it.resource_name) = (2, T));
        })
        .await;
    world
        .needs(&[(AlterConfigs, t)], |r: &mut AlterConfigsRequest| {
            add(&mut r.resources, |it| (it.resource_type, it.resource_name) = (2, T));
        })
        .await;
    world
        .needs(&[(AlterConfigs, t)], |r: &mut IncrementalAlterConfigsRequest| {
            add(&mut r.resources, |it| (it.resource_type, it.resource_name) = (2, T));
        })
        .await;
    world
        .needs(&[(Alter, t)], |r: &mut CreatePartitionsRequest| {
            add(&mut r.topics, |topic| (topic.name, topic.count) = (T, 2));
        })
        .await;
    let made = Topic("made");
    world
        .needs(&[(Create, made), (DescribeConfigs, made)], |r: &mut CreateTopicsRequest| {
            r.validate_only = true;
            add(&mut r.topics, |topic| {
                topic.name = Str::from_static("made");
                (topic.num_partitions, topic.replication_factor) = (1, 1);
            });
        })
        .await;
    world
        .needs(&[(Describe, t), (Delete, t)], |r: &mut DeleteTopicsRequest| {
            add(&mut r.topics, |topic| topic.name = Some(T));
        })
        .await;
}
