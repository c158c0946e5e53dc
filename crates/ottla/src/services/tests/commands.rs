//! Walks the table of private commands as users with and without their permissions.

use std::collections::BTreeSet;
use std::future::ready;
use std::time::Duration;

use client_core::{
    AclRule, Admin, ClientConfig, Cluster, ConfigChange, Connection, Error, NewTopic,
    ResourcePattern, Security,
};
use env::{Env, Sim};
use node::commands::{Permissions, Row, table};
use node::{Inheritance, Loggers, Node, Progress};
use security::Operation;
use serde_json::{Value, json};
use service::Services;
use wire::extension::Extension;
use wire::extension::trashed_records::FIND_KEYLESS;
use wire::extensions::*;
use wire::messages::{AlterReplicaLogDirsRequest, DescribeClusterRequest, ProduceRequest};
use wire::parked::{Action, Unpark};
use wire::{ApiKey, ErrorCode, Str, TaggedFields};

use super::{OF_USERS, SERVICES, World, node_options};
use crate::launch::secure::rotation::ManageKeys;
use crate::services::commands::ListDeletedConnectors;

const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
/// For each, a user of that name has only this permission on the cluster.
const OPERATIONS: [Operation; 5] = [
    Operation::Alter,
    Operation::Describe,
    Operation::ClusterAction,
    Operation::AlterConfigs,
    Operation::DescribeConfigs,
];
/// `all` has every ACL on the cluster. `root` and `node` are super users, and so is `acme/admin` in
/// its tenant.
const USERS: [&str; 10] = [
    "nobody",
    "acme/admin",
    "Alter",
    "Describe",
    "ClusterAction",
    "AlterConfigs",
    "DescribeConfigs",
    "all",
    "root",
    "node",
];
const ALTER: &[&str] = &["Alter", "all", "root", "node"];
const CLUSTER_ACTION: &[&str] = &["ClusterAction", "all", "root", "node"];
/// AlterConfigs implies it.
const DESCRIBE_CONFIGS: &[&str] = &["AlterConfigs", "DescribeConfigs", "all", "root", "node"];
/// No user but the super users may describe this topic.
const SECRET_TOPIC: &str = "ledger";
const INVALID: &str = "error=InvalidRequest";
const NO_BYTES: &str = "value=<>";

struct Case {
    row: &'static Row,
    request: Vec<u8>,
    allowed: &'static [&'static str],
    /// The reply to any other user has one of these, and that to `nobody` the first.
    denials: &'static [&'static str],
    /// What the reply to a truncated request has. `None` if all bytes are a request.
    malformed: Option<&'static str>,
}

/// A command that anyone may send.
fn open(row: &'static Row, request: Vec<u8>, malformed: &'static str) -> Case {
    Case { row, request, allowed: &USERS, denials: &[], malformed: Some(malformed) }
}

impl Case {
    fn only(self, allowed: &'static [&'static str], denials: &'static [&'static str]) -> Self {
        Self { allowed, denials, ..self }
    }

    fn takes_any_bytes(self) -> Self {
        Self { malformed: None, ..self }
    }
}

fn encoded(message: &impl Extension) -> Vec<u8> {
    message.to_tags().unwrap().as_slice()[0].1.to_vec()
}

fn empty<M: Extension + Default>() -> Vec<u8> {
    encoded(&M::default())
}

fn text(value: &Value) -> Vec<u8> {
    value.to_string().into_bytes()
}

/// The commands about logs, whose responses begin with an error code.
fn cases_of_logs() -> Vec<Case> {
    const ALTERS: &str = "this needs the permission Alter on the cluster";
    const ACTS: &str = "this needs the permission ClusterAction on the cluster";
    const DESCRIBES: &str = "this needs the permission DescribeConfigs on the cluster";
    // INVALID_REQUEST is 42, or `*`.
    let case = |row, request| open(row, request, "value=<\0*");
    vec![
        case(table::IMPORT, empty::<ImportRequest>()).only(ALTER, &[ALTERS]),
        case(table::HOLD, empty::<HoldRequest>()).only(ALTER, &[ALTERS]),
        case(table::STAGE_BRANCH, empty::<StageBranchRequest>()).only(ALTER, &[ALTERS]),
        case(table::TRUNCATE, empty::<TruncateRequest>()).only(ALTER, &[ALTERS]),
        case(table::ARRIVALS, empty::<ArrivalsRequest>()).only(ALTER, &[ALTERS]),
        case(table::REFETCH, empty::<RefetchRequest>()).only(ALTER, &[ALTERS]),
        case(table::EXPORT_CREDENTIALS, empty::<ExportCredentialsRequest>())
            .only(&["all", "root", "node"], &[ALTERS, ACTS]),
        case(table::CHECK_REMOTE_LOG, empty::<CheckRemoteLogRequest>())
            .only(DESCRIBE_CONFIGS, &[DESCRIBES]),
        case(table::DIGEST, empty::<DigestRequest>()).only(DESCRIBE_CONFIGS, &[DESCRIBES]),
        case(table::SHARE_HANDOVER, empty::<ShareHandoverRequest>()).only(CLUSTER_ACTION, &[ACTS]),
        case(table::TRASHED_RECORDS, empty::<TrashedRecordsRequest>()),
    ]
}

fn cases_of_broker() -> Vec<Case> {
    const ACTING: &[&str] = &["acting as another user requires the ClusterAction permission"];
    const DENIED: &[&str] = &["error=ClusterAuthorizationFailed"];
    let case = |row, request| open(row, request, INVALID);
    let describing = &["acme/admin", "Alter", "Describe", "ClusterAction", "all", "root", "node"];
    vec![
        case(table::OWN_PRINCIPAL, Vec::new()),
        case(table::ACT_IN_TENANT, "acme/zoë".into()).only(CLUSTER_ACTION, ACTING),
        case(table::RELAY, empty::<Relay>()).only(CLUSTER_ACTION, ACTING),
        case(table::ACT_AS, empty::<ActAs>()).only(CLUSTER_ACTION, ACTING),
        case(table::DESCRIBE_PRINCIPALS, empty::<DescribePrincipalsRequest>()),
        case(table::PERMISSIONS, empty::<PermissionsRequest>()),
        case(table::USER_ACCESS, empty::<UserAccessRequest>()).only(describing, DENIED),
        case(table::LIST_CHANGES, Vec::new()).takes_any_bytes(),
        case(table::STORE_CHANGES, Vec::new()).only(CLUSTER_ACTION, DENIED).takes_any_bytes(),
        case(table::MARK_UNDO, Vec::new()).takes_any_bytes(),
        case(table::LIST_TRASH, empty::<ListTrashRequest>()),
        case(table::CHECK_COMMITS, empty::<CheckCommitsRequest>()).only(CLUSTER_ACTION, DENIED),
        case(table::DELETED_FETCHES, vec![0; 4]).only(CLUSTER_ACTION, DENIED),
        case(table::TOPIC_STATUS, vec![0; 16]),
        // A redrive in the group `g` and partition 0 of the topic `t`.
        case(table::UNPARK, b"\0\x02g\x02t\0\0\0\0".to_vec()),
        case(table::METADATA_FEED, empty::<MetadataFeedRequest>()),
        case(table::REPLICA_FEED, empty::<ReplicaFeedRequest>()),
        case(table::GROUP_FEED, empty::<GroupFeedRequest>()),
    ]
}

fn cases_of_services() -> Vec<Case> {
    let tables = |row, request| open(row, text(&request), "invalid command");
    let sink = json!({"topic": "t", "group": "g", "control_topic": "c", "settings": []});
    let adopt = json!({"adopt": {"objects": [], "owner": "sender"}});
    let service = ServiceRequest { service: "schemas".into(), ..ServiceRequest::default() };
    vec![
        tables(table::TABLES, json!({"list": {"with_detached": false}})),
        tables(
            table::TAKE_OVER_TABLE,
            json!({"restart": {"topic": "t", "request": {"take_over": true}}}),
        )
        .only(ALTER, &["taking over a table requires Alter"]),
        tables(table::MOVE_TABLES, json!({"move": {"from": null}}))
            .only(ALTER, &["moving a warehouse requires Alter"]),
        tables(table::ADOPT_TABLE, json!({"adopt": {"sink": sink, "execute": false}}))
            .only(ALTER, &["adopting a sink's table requires Alter"]),
        tables(table::COPY_TABLE_FILES, json!({"files": "locate"}))
            .only(ALTER, &["copying the files of tables requires Alter"]),
        open(table::JOBS, Vec::new(), NO_BYTES),
        open(table::RESUME_JOB, text(&json!({"kind": "view", "name": "v"})), r#""invalid""#),
        open(table::BARRIER, text(&json!({"id": 1, "is_raised": false})), NO_BYTES)
            .only(ALTER, &[NO_BYTES]),
        open(table::LIST_OWNED, text(&json!("list")), "the request is unknown"),
        open(table::ADOPT_OWNED, text(&adopt), "the request is unknown")
            .only(&["acme/admin", "Alter", "all", "root", "node"], &["requires Alter"]),
        open(table::SERVICE, encoded(&service), NO_BYTES).only(CLUSTER_ACTION, &[NO_BYTES]),
        open(table::DELETED_CONNECTORS, Vec::new(), "")
            .only(&["Alter", "Describe", "all", "root", "node"], &["value=<[][]>"])
            .takes_any_bytes(),
        open(table::PROBLEMS, Vec::new(), NO_BYTES),
        open(table::CONDITION, b"{}".into(), NO_BYTES).only(DESCRIBE_CONFIGS, &[NO_BYTES]),
        open(table::DISMISS, b"{}".into(), r#""error_code":42"#)
            .only(&["AlterConfigs", "all", "root", "node"], &[r#""error_code":31"#]),
        open(table::DIAGNOSTICS, b"{}".into(), NO_BYTES).only(ALTER, &[r#""is_denied":true"#]),
    ]
}

fn cases_of_settings_and_keys() -> Vec<Case> {
    const READS: &str = "the cluster settings require DescribeConfigs";
    const SUPER: &str = "the keys of the cluster need a super user";
    let settings = |row, request| open(row, text(&request), "the request is not valid");
    let keys = |row, request| open(row, text(&request), "the request is invalid");
    let authorities = json!({"current": {"certificate": "", "key": ""}});
    let stored = json!({"generation": 1, "origin": "", "password": "", "authorities": authorities,
        "other_certificates": ""});
    vec![
        settings(table::DESCRIBE_SETTINGS, json!({})).only(DESCRIBE_CONFIGS, &[READS]),
        settings(table::ALTER_SETTINGS, json!({"unset": ["backup.url"]}))
            .only(&["root", "node"], &[READS, "only a super user may change"]),
        keys(table::DESCRIBE_KEYS, json!("describe"))
            .only(DESCRIBE_CONFIGS, &["needs DescribeConfigs"]),
        keys(table::CHANGE_KEYS, json!("rotate")).only(&["root", "node"], &[SUPER]),
        keys(table::STORE_KEYS, json!({"store": {"keys": stored, "replaces_admin": false}}))
            .only(&["node"], &[SUPER, "only a node can send keys"]),
    ]
}

/// Fails unless each row has a case.
fn cases() -> Vec<Case> {
    let all = [cases_of_logs, cases_of_broker, cases_of_services, cases_of_settings_and_keys];
    let all: Vec<Case> = all.into_iter().flat_map(|cases| cases()).collect();
    let tested: BTreeSet<_> = all.iter().map(|case| case.row.name).collect();
    assert_eq!(tested, table::ROWS.iter().map(|row| row.name).collect());
    all
}

pub(super) fn log_in(env: &Env, user: &str) -> Cluster {
    let mut config = ClientConfig::new("broker:9092", "test").unwrap();
    let line = format!("{PLAIN} username=\"{user}\" password=pw;");
    let tls = tls::Settings::default();
    config.security = Security::new("SASL_PLAINTEXT", tls, "PLAIN", "", Some(&line)).unwrap();
    Cluster::new(env, config)
}

/// Returns the reply as text.
async fn send(connection: &Connection, row: &Row, request: &[u8]) -> Result<String, Error> {
    let mut unknown_tagged_fields = TaggedFields::new();
    unknown_tagged_fields.push(row.tag, request.to_vec().into());
    let mut error = String::new();
    let tags = match row.api {
        ApiKey::Produce => {
            let request = ProduceRequest { acks: -1, unknown_tagged_fields, ..Default::default() };
            connection.call(&request).await?.unknown_tagged_fields
        }
        ApiKey::AlterReplicaLogDirs => {
            let request =
                AlterReplicaLogDirsRequest { unknown_tagged_fields, ..Default::default() };
            connection.call(&request).await?.unknown_tagged_fields
        }
        _ => {
            let request = DescribeClusterRequest { unknown_tagged_fields, ..Default::default() };
            let response = connection.call(&request).await?;
            let code = ErrorCode::from(response.error_code);
            error = format!("error={code:?} {:?}", response.error_message);
            response.unknown_tagged_fields
        }
    };
    let value = tags.as_slice().iter().find(|(tag, _)| *tag == row.tag);
    let value = value.map(|(_, bytes)| format!("value=<{}>", String::from_utf8_lossy(bytes)));
    Ok(format!("{error} {}", value.unwrap_or_default()))
}

/// Uses a new connection, since some commands change its user.
async fn send_as(world: &World, user: &str, row: &Row, request: &[u8]) -> String {
    let cluster = log_in(&world.env, user);
    send(&cluster.any().await.unwrap(), row, request).await.unwrap()
}

/// Starts a node with all services, the [`USERS`], and `former`, who is like `all`.
async fn start_with_users(env: Env) -> World {
    let users: String = USERS.iter().map(|name| format!(" \"user_{name}\"=pw")).collect();
    let users = format!("{PLAIN} username=node password=pw user_former=pw{users};");
    let own = [
        ("listener.name.clients.plain.sasl.jaas.config", &*users),
        ("super.users", "User:node;User:root"),
    ];
    let options = node_options(&[&OF_USERS[..], &own].concat());
    let config = options.config.clone();
    // Only such a node serves the cluster settings.
    let inheritance = Inheritance { is_secure: false, adopts: false };
    let node =
        Node::start_inheriting(&env, options, Progress::new(&env), inheritance).await.unwrap();
    let services = Services::start(SERVICES, &env, &config, &node, &Loggers::none()).await.unwrap();
    let world = World { env, node, services, tls: None };
    let admin = Admin::new(&log_in(&world.env, "root"));
    for (key, value) in [("state", "active"), ("super.users", "User:admin")] {
        let name = config::tenant::setting_name("acme", key);
        let change = (Str::copy_from(&name), ConfigChange::Set(value.into()));
        admin.alter_configs(4, &Str::default(), vec![change]).await.unwrap();
    }
    let single = OPERATIONS.map(|operation| (format!("{operation:?}"), operation.code()));
    let every = ["all", "former"].map(|name| (name.to_owned(), 2));
    let rules = single.into_iter().chain(every).map(|(user, operation)| AclRule {
        principal: format!("User:{user}").into(),
        host: "*".into(),
        operation,
        permission: 3,
    });
    let cluster =
        ResourcePattern { resource_type: 4, name: "kafka-cluster".into(), pattern_type: 3 };
    admin.create_acls(&cluster, &Vec::from_iter(rules)).await.unwrap();
    let topic = NewTopic { name: SECRET_TOPIC.into(), ..NewTopic::default() };
    admin.create_topics(vec![topic]).await.unwrap().remove(0).1.unwrap();
    // Only `--secure` serves the first. The second has the same reply for a denial and for no names.
    let view = world.node.broker_view().unwrap();
    view.add_command::<ManageKeys>(Box::new(|_, _| Box::pin(ready(Some(Ok(Default::default()))))));
    view.add_command::<ListDeletedConnectors>(Box::new(|_, ()| Box::pin(ready(vec!["a".into()]))));
    world.env.sleep(Duration::from_secs(1)).await;
    world
}

pub(super) fn with_users(test: impl AsyncFnOnce(World)) {
    let sim = Sim::new(1);
    let broker = sim.node("broker");
    sim.block_on(async { test(start_with_users(broker.start()).await).await });
}

#[test]
fn every_command_needs_its_permissions_and_no_others() {
    with_users(async |world| {
        let mut shows_topic = Vec::new();
        for Case { row, request, allowed, denials, malformed } in cases() {
            let is_restricted = matches!(row.permissions, Permissions::All(_));
            for user in USERS {
                let reply = send_as(&world, user, row, &request).await;
                let context = format!("{} as {user}: {reply:?}", row.name);
                let denial = denials.iter().position(|text| reply.contains(text));
                assert_eq!(denial.is_none(), allowed.contains(&user), "{context}");
                match user {
                    "nobody" => assert_eq!(denial, is_restricted.then_some(0), "{context}"),
                    "root" if reply.contains(SECRET_TOPIC) => shows_topic.push(row.name),
                    _ => {}
                }
                if matches!(user, "nobody" | "acme/admin") {
                    assert!(!reply.contains(SECRET_TOPIC), "{context}");
                }
            }
            if let Some(expected) = malformed {
                let truncated = request.split_last().map_or(&[0xff][..], |(_, rest)| rest);
                let reply = send_as(&world, "node", row, truncated).await;
                assert!(reply.contains(expected), "{} truncated: {reply:?}", row.name);
                assert_ne!(reply, send_as(&world, "node", row, &request).await, "{}", row.name);
            }
        }
        assert!(shows_topic.contains(&table::LIST_CHANGES.name), "{shows_topic:?}");
    });
}

/// The walk above covers only permissions on the cluster, and those do not include these.
#[test]
fn parked_records_need_read_on_their_group_and_topic() {
    with_users(async |world| {
        let admin = Admin::new(&log_in(&world.env, "root"));
        let read = [AclRule {
            principal: "User:nobody".into(),
            host: "*".into(),
            operation: Operation::Read.code(),
            permission: 3,
        }];
        let assert_reply = async |user, expected: &str| {
            for action in [Action::Redrive, Action::Purge] {
                let (group, topic) = ("g".into(), SECRET_TOPIC.into());
                let unpark = Unpark { action, group, topic, partition: 99, ranges: Vec::new() };
                let reply = send_as(&world, user, table::UNPARK, &unpark.encode().unwrap()).await;
                assert!(reply.contains(expected), "{action:?} as {user}: {reply:?}");
            }
        };
        assert_reply("all", "error=GroupAuthorizationFailed").await;
        for (denial, resource_type, name) in [
            ("error=GroupAuthorizationFailed", 3, "g"),
            ("error=TopicAuthorizationFailed", 2, SECRET_TOPIC),
        ] {
            assert_reply("nobody", denial).await;
            let resource = ResourcePattern { resource_type, name: name.into(), pattern_type: 3 };
            admin.create_acls(&resource, &read).await.unwrap();
            world.env.sleep(Duration::from_secs(1)).await;
        }
        assert_reply("nobody", "error=UnknownTopicOrPartition").await;
    });
}

#[test]
fn reading_or_rebuilding_a_remote_log_needs_alter_too() {
    with_users(async |world| {
        for (read_data, rebuild) in [(true, false), (false, true)] {
            let request =
                encoded(&CheckRemoteLogRequest { read_data, rebuild, ..Default::default() });
            for (user, is_denied) in [("DescribeConfigs", true), ("all", false)] {
                let reply = send_as(&world, user, table::CHECK_REMOTE_LOG, &request).await;
                assert_eq!(reply.contains("the permission Alter"), is_denied, "{user}: {reply:?}");
            }
        }
    });
}

#[test]
fn only_a_node_searches_for_records_without_a_key() {
    with_users(async |world| {
        let request =
            encoded(&TrashedRecordsRequest { action: FIND_KEYLESS, ..Default::default() });
        for user in USERS {
            let reply = send_as(&world, user, table::TRASHED_RECORDS, &request).await;
            let is_served = reply.contains("value=<\0\0");
            assert_eq!(is_served, CLUSTER_ACTION.contains(&user), "{user}: {reply:?}");
        }
    });
}

#[test]
fn a_disabled_user_runs_no_command_on_its_open_connections() {
    with_users(async |world| {
        let mut connected = Vec::new();
        for case in cases() {
            let cluster = log_in(&world.env, "former");
            let connection = cluster.any().await.unwrap();
            connected.push((case, connection, cluster));
        }
        let admin = Admin::new(&log_in(&world.env, "root"));
        admin.disable_user(&"former".into(), false).await.unwrap();
        for (Case { row, request, .. }, connection, _) in &connected {
            let reply = send(connection, row, request).await;
            assert!(matches!(reply, Err(Error::Connection { .. })), "{}: {reply:?}", row.name);
        }
    });
}

/// Nothing but the dispatcher reads the tags of these APIs, so one without a row would be ignored.
#[test]
fn every_tag_that_an_empty_request_carries_has_a_row() {
    let sources = [
        include_str!("../../../../base/wire/src/extension.rs"),
        include_str!("../../../../base/wire/src/topic_change.rs"),
        include_str!("../../../../base/wire/src/parked.rs"),
        include_str!("../../../../base/change-history/src/lib.rs"),
    ];
    let mut declared = BTreeSet::new();
    for item in sources.into_iter().flat_map(|source| source.split(";\n")) {
        let Some((comment, number)) = item.split_once(": u32 = 10_") else { continue };
        if ["DescribeCluster", "AlterReplicaLogDirs"].iter().any(|api| comment.contains(api)) {
            declared.insert(10_000 + number.parse::<u32>().unwrap());
        }
    }
    // This one is no command: it changes what DescribeCluster itself returns.
    declared.remove(&wire::extension::tag::TENANT);
    let rows = table::ROWS.iter().filter(|row| row.api != ApiKey::Produce);
    assert_eq!(declared, rows.map(|row| row.tag).collect());
}
