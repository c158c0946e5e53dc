//! Groups from LDAP and from tokens, roles, and the audit topic, on whole nodes.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use client_core::{
    AclRule, Admin, ClientConfig, Cluster, ConfigChange, Error, NewTopic, ResourcePattern,
    Security, StateTopic, UserLogins, Users,
};
use env::{Env, Sim, SimNode};
use ldap::{Entry, LdapClient, LdapError, Pending, Search};
use node::Node;
use security::{Acl, Role, RoleBinding};
use serde_json::Value;
use wire::messages::UnregisterBrokerRequest;
use wire::{ErrorCode, Str};

use crate::metrics::assert_metrics;
use crate::support::*;

const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const BEARER: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required";
pub(crate) const SCRAM: &str = "org.apache.kafka.common.security.scram.ScramLoginModule required";

/// Clients log in at port 9092. Nodes, and the administrator at 9094, are anonymous super users.
const SETTINGS: [(&str, &str); 14] = [
    ("listeners", "CLIENTS://:9092,BROKERS://:9094,CONTROLLER://:9093"),
    (
        "listener.security.protocol.map",
        "CLIENTS:SASL_PLAINTEXT,BROKERS:PLAINTEXT,CONTROLLER:PLAINTEXT",
    ),
    ("inter.broker.listener.name", "BROKERS"),
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("super.users", "User:ANONYMOUS"),
    ("sasl.enabled.mechanisms", "PLAIN,OAUTHBEARER,SCRAM-SHA-256"),
    (
        "listener.name.clients.plain.sasl.jaas.config",
        "org.apache.kafka.common.security.plain.PlainLoginModule required user_local=own;",
    ),
    ("delegation.token.secret.key", "of all nodes"),
    ("sasl.oauthbearer.allow.unsigned", "true"),
    ("confluent.oauth.groups.claim.name", "teams"),
    ("sasl.oauthbearer.tenant.claim.name", "org"),
    ("sasl.oauthbearer.cluster.principals", "User:*"),
    ("audit.log.topic", "audit"),
    ("controller.quorum.voters", "1@n1:9093"),
];
pub(crate) const WITH_LDAP: [(&str, &str); 5] = [
    ("ldap.java.naming.provider.url", "ldap://directory"),
    (
        "listener.name.clients.plain.sasl.server.callback.handler.class",
        "io.confluent.security.auth.provider.ldap.LdapAuthenticateCallbackHandler",
    ),
    ("ldap.refresh.interval.ms", "1000"),
    ("ldap.retry.timeout.ms", "20000"),
    ("connection.failed.authentication.delay.ms", "0"),
];

/// Lets tokens have the names of the directory's users.
pub(crate) const SAME_USERS: (&str, &str) = ("principal.shared.names", "token:*");

/// Has the users ann and local, whose password is `secret`.
#[derive(Default)]
struct Directory {
    groups_of_ann: Mutex<Vec<&'static str>>,
    is_down: AtomicBool,
}

impl LdapClient for Directory {
    fn search<'a>(&'a self, search: &'a Search) -> Pending<'a, Vec<Entry>> {
        let entry = |attribute: &str, name: &str| {
            let values = [(attribute, name), ("member", "ann")];
            let attributes = values.map(|(name, value)| (name.into(), vec![value.into()]));
            Entry { dn: format!("{attribute}={name}"), attributes: attributes.into() }
        };
        let groups = self.groups_of_ann.lock().expect("a lock").clone();
        Box::pin(async move {
            match search.base.as_str() {
                _ if self.is_down.load(Ordering::Relaxed) => Err(LdapError("down".to_owned())),
                "ou=users" => Ok(vec![entry("uid", "ann"), entry("uid", "local")]),
                _ => Ok(groups.into_iter().map(|name| entry("cn", name)).collect()),
            }
        })
    }

    fn bind<'a>(&'a self, _: &'a str, password: &'a str) -> Pending<'a, bool> {
        Box::pin(async move { Ok(password == "secret") })
    }
}

pub(crate) async fn start_node(
    env: &Env,
    id: usize,
    more: &[(&str, &str)],
    ldap: Option<Arc<dyn LdapClient>>,
) -> Node {
    let (node_id, advertised) = (
        id.to_string(),
        format!("CLIENTS://n{id}:9092,BROKERS://n{id}:9094,CONTROLLER://n{id}:9093"),
    );
    let own = [("node.id", &*node_id), ("advertised.listeners", &*advertised)];
    let config = configuration(&[&SETTINGS[..], &own, more].concat());
    let options = node_options(config, Some("cluster"));
    Node::start_with(env, options, None, ldap).await.expect("the node starts")
}

pub(crate) fn log_in(env: &Env, server: &str, mechanism: &str, line: &str) -> Cluster {
    let mut config = ClientConfig::new(server, "test").expect("an address");
    let security =
        Security::new("SASL_PLAINTEXT", tls::Settings::default(), mechanism, "", Some(line));
    config.security = security.expect("a login");
    Cluster::new(env, config)
}

pub(crate) fn by_password(env: &Env, user: &str, password: &str) -> Cluster {
    log_in(env, "n1:9092", "PLAIN", &format!("{PLAIN} username={user} password=\"{password}\";"))
}

pub(crate) fn by_token(env: &Env, server: &str, claims: &str) -> Cluster {
    log_in(
        env,
        server,
        "OAUTHBEARER",
        &format!("{BEARER} unsecuredLoginStringClaim_sub=ann {claims};"),
    )
}

pub(crate) fn administrator(env: &Env, server: &str) -> Cluster {
    Cluster::new(env, ClientConfig::new(server, "admin").expect("an address"))
}

pub(crate) async fn add(admin: &Cluster, acls: Vec<Acl>) {
    let split = |acl: Acl| {
        let Acl {
            resource_type,
            resource_name: name,
            pattern_type,
            principal,
            host,
            operation,
            ..
        } = acl;
        let rule = AclRule { principal, host, operation, permission: acl.permission_type };
        (ResourcePattern { resource_type, name, pattern_type }, rule)
    };
    let acls: Vec<_> = acls.into_iter().map(split).collect();
    Admin::new(admin).create_all_acls(&acls).await.expect("ACLs");
    admin.env().sleep(Duration::from_secs(1)).await;
}

pub(crate) fn owner(principal: &str, prefix: &str) -> Vec<Acl> {
    let (role, scope) = (Role::named("ResourceOwner"), security::Scope::Prefix(prefix.to_owned()));
    RoleBinding::new(role.expect("a role"), principal, scope).expect("a binding").acls()
}

fn denied(principal: &'static str, prefix: &str) -> Vec<Acl> {
    let deny = |acl| Acl { principal: principal.into(), permission_type: 2, ..acl };
    owner(principal, prefix).into_iter().map(deny).collect()
}

async fn may_create(cluster: &Cluster, name: &'static str) -> bool {
    match StateTopic::new(cluster, name.into()).create(NewTopic::default()).await {
        Ok(_) => true,
        Err(Error::Refused { code: ErrorCode::TopicAuthorizationFailed, .. }) => false,
        Err(error) => panic!("{error}"),
    }
}

pub(crate) async fn is_refused(cluster: &Cluster) -> bool {
    cluster.any().await.is_err_and(|error| error.is_denial())
}

/// The values of these fields in each audit event of a type, with spaces between them.
async fn events(admin: &Cluster, of_type: &str, fields: &[&str]) -> Vec<String> {
    admin.env().sleep(Duration::from_secs(5)).await;
    let topic = StateTopic::new(admin, Str::from_static("audit"));
    let end = topic.end_offsets(vec![0], false).await.expect("offsets")[&0];
    let (mut replay, mut events) = (topic.replay(), Vec::new());
    while let Some(records) = replay.next(end).await.expect("records") {
        let values = records.into_iter().filter_map(|record| record.value);
        events.extend(values.map(|value| serde_json::from_slice::<Value>(&value).expect("JSON")));
    }
    let shown = |event: &Value| {
        let values: Vec<String> = fields.iter().map(|field| event[*field].to_string()).collect();
        values.join(" ").replace('"', "")
    };
    events.iter().filter(|event| event["type"] == of_type).map(shown).collect()
}

#[test]
fn ldap_checks_passwords_and_its_groups_follow_the_directory() {
    let sim = Sim::new(1);
    let host = sim.node("n1");
    sim.block_on(async {
        let (env, directory) = (host.start(), Arc::new(Directory::default()));
        let set = |groups| *directory.groups_of_ann.lock().expect("a lock") = groups;
        set(vec!["billing"]);
        let _node = start_node(&env, 1, &WITH_LDAP, Some(directory.clone())).await;
        let admin = administrator(&env, "n1:9094");
        let rules = [
            owner("Group:billing", "b."),
            owner("User:*", "all."),
            denied("Group:interns", "all.secret"),
        ];
        add(&admin, rules.concat()).await;
        for (user, password) in [
            ("ann", "wrong"),
            ("ann", ""),
            ("bob", "secret"),
            ("local", "secret"),
            ("LOCAL", "secret"),
        ] {
            assert!(is_refused(&by_password(&env, user, password)).await, "{user} {password}");
        }
        let (ann, local) = (by_password(&env, "ANN", "secret"), by_password(&env, "local", "own"));
        assert!(may_create(&ann, "b.1").await && may_create(&ann, "all.secret").await);
        assert!(!may_create(&local, "b.1").await);
        set(vec!["interns"]);
        env.sleep(Duration::from_secs(2)).await;
        assert!(!may_create(&ann, "b.1").await && !may_create(&ann, "all.secret").await);

        set(vec!["billing", "interns"]);
        env.sleep(Duration::from_secs(2)).await;
        directory.is_down.store(true, Ordering::Relaxed);
        let error = by_password(&env, "ann", "secret").any().await.expect_err("nobody gets in");
        assert!(!error.is_denial(), "clients must retry: {error}");
        assert!(may_create(&ann, "b.1").await);
        env.sleep(Duration::from_secs(25)).await;
        assert!(!may_create(&ann, "b.1").await && !may_create(&ann, "all.secret").await);
        assert!(may_create(&by_password(&env, "local", "own"), "all.open").await);
        let failures = events(&admin, "authentication", &["allowed", "reason"]).await;
        assert_eq!(failures.len(), 6, "{failures:?}");
        assert_eq!(failures[5], "false LDAP is unavailable");
    });
}

#[test]
fn the_groups_of_a_token_reach_the_controller_which_names_them_in_the_audit_topic() {
    let sim = Sim::new(1);
    let hosts: Vec<SimNode> = ["n1", "n2"].map(|name| sim.node(name)).into();
    let user = sim.node("user");
    sim.block_on(async {
        let controller = [
            ("process.roles", "controller"),
            ("listeners", "CONTROLLER://:9093"),
            ("advertised.listeners", "CONTROLLER://n1:9093"),
        ];
        let broker = [
            ("process.roles", "broker"),
            ("listeners", "CLIENTS://:9092,BROKERS://:9094"),
            ("advertised.listeners", "CLIENTS://n2:9092,BROKERS://n2:9094"),
        ];
        let start = |env: Env, id| async move {
            start_node(&env, id, if id == 1 { &controller } else { &broker }, None).await
        };
        let _nodes = start_together(&hosts, start).await;
        let (env, server) = (user.start(), "n2:9092");
        let admin = administrator(&env, "n2:9094");
        add(
            &admin,
            [owner("Group:billing", "b."), owner("User:ann", "a."), denied("Group:interns", "a.")]
                .concat(),
        )
        .await;
        let member = by_token(&env, server, "unsecuredLoginListClaim_teams=\",billing,interns\"");
        let other = by_token(&env, server, "");
        assert!(may_create(&member, "b.1").await && !may_create(&other, "b.2").await);
        assert!(may_create(&other, "a.1").await && !may_create(&member, "a.2").await);
        assert!(may_create(&admin, "c").await);
        let fields = ["node", "principal", "resource", "allowed", "role", "group"];
        let mut seen = events(&admin, "authorization", &fields).await;
        seen.retain(|event| event.contains("Topic:") && !event.contains(":audit"));
        let expected = [
            "1 User:ann Topic:LITERAL:b.1 true ResourceOwner billing",
            "1 User:ann Topic:LITERAL:b.2 false null null",
            "1 User:ann Topic:LITERAL:a.1 true ResourceOwner null",
            "1 User:ann Topic:LITERAL:a.2 false null interns",
            "1 User:ANONYMOUS Topic:LITERAL:c true null null",
        ];
        assert_eq!(seen, expected);
        for claims in
            ["unsecuredLoginNumberClaim_teams=\"1\"", "unsecuredLoginStringClaim_org=nobody"]
        {
            assert!(is_refused(&by_token(&env, server, claims)).await, "{claims}");
        }

        // A delegation token has no groups, and is no way around their DENY.
        let token = Admin::new(&member)
            .create_delegation_token(None, Vec::new(), -1)
            .await
            .expect("a token");
        env.sleep(Duration::from_secs(1)).await;
        let password =
            base64::Engine::encode(&base64::engine::general_purpose::STANDARD, &token.hmac);
        let line =
            format!("{SCRAM} username=\"{}\" password=\"{password}\" tokenauth=true;", token.id);
        let delegate = log_in(&env, server, "SCRAM-SHA-256", &line);
        assert!(!may_create(&delegate, "a.3").await && !may_create(&delegate, "b.3").await);
    });
}

#[test]
fn all_events_have_logins_and_the_first_use_of_a_right_but_not_themselves() {
    let sim = Sim::new(1);
    let host = sim.node("n1");
    sim.block_on(async {
        let env = host.start();
        let _node = start_node(&env, 1, &[("audit.log.events", "ALL")], None).await;
        let (admin, local) = (administrator(&env, "n1:9094"), by_password(&env, "local", "own"));
        add(&admin, owner("User:local", "t")).await;
        create_topic(&admin, "1").await;
        for _ in 0..3 {
            local.metadata(Some(&[TOPIC])).await.expect("metadata");
        }
        assert_eq!(
            events(&admin, "authentication", &["principal", "listener"]).await,
            ["User:local CLIENTS"]
        );
        let fields = ["principal", "operation"];
        let seen = events(&admin, "authorization", &fields).await;
        assert_eq!(seen.iter().filter(|event| *event == "User:local DESCRIBE").count(), 1);
        env.sleep(Duration::from_secs(60)).await;
        assert!(events(&admin, "authorization", &fields).await.len() < seen.len() + 5);
    });
}

#[test]
fn with_tenants_only_an_existing_tenant_or_a_listed_group_lets_a_user_in() {
    let sim = Sim::new(1);
    let host = sim.node("n1");
    sim.block_on(async {
        let (env, directory) = (host.start(), Arc::new(Directory::default()));
        let by_groups =
            [("ldap.tenant.group.prefix", "tenant-"), ("ldap.cluster.groups", "ops, Staff")];
        let settings = [&WITH_LDAP[..], &by_groups].concat();
        let _node = start_node(&env, 1, &settings, Some(directory.clone())).await;
        for (groups, refused) in [
            (vec![], true),
            (vec!["tenant-nobody"], true),
            (vec!["Tenant-Nobody"], true),
            (vec!["nested-in-a-tenant"], true),
            (vec!["staff", "tenant-nobody"], true),
            (vec!["billing", "staff"], false),
        ] {
            *directory.groups_of_ann.lock().expect("a lock") = groups;
            env.sleep(Duration::from_secs(2)).await;
            assert_eq!(is_refused(&by_password(&env, "ann", "secret")).await, refused);
        }
    });
}

#[test]
fn logins_groups_and_audit_events_are_counted() {
    let sim = Sim::new(1);
    let host = sim.node("n1");
    sim.block_on(async {
        let (env, directory) = (host.start(), Arc::new(Directory::default()));
        *directory.groups_of_ann.lock().expect("a lock") = vec!["staff"];
        let _node = start_node(&env, 1, &WITH_LDAP, Some(directory)).await;
        assert!(is_refused(&by_password(&env, "ann", "wrong")).await);
        env.sleep(Duration::from_secs(10)).await;
        let lines = [
            "ottla_ldap_logins_total{result=\"accepted\"} 0",
            "ottla_ldap_logins_total{result=\"refused\"} 1",
            "ottla_ldap_group_members 1",
            "ottla_ldap_refresh_failures_total 0",
        ];
        assert_metrics(&env, "ottla_ldap_", &lines).await;
        let admin = administrator(&env, "n1:9094");
        let logins = events(&admin, "authentication", &[]).await.len();
        let actions = events(&admin, "action", &[]).await.len();
        let all = logins + actions + events(&admin, "authorization", &[]).await.len();
        assert_eq!(logins, 1);
        assert_metrics(&env, "ottla_audit_", &[&format!("ottla_audit_events_written_total {all}")])
            .await;
    });
}

#[test]
fn an_ldap_entry_does_not_become_the_scram_user_of_its_name() {
    let sim = Sim::new(1);
    let host = sim.node("n1");
    sim.block_on(async {
        let env = host.start();
        let _node = start_node(&env, 1, &WITH_LDAP, Some(Arc::new(Directory::default()))).await;
        assert!(!is_refused(&by_password(&env, "ann", "secret")).await);
        let (hash, salt) = (security::ScramHash::Sha256, b"salt".to_vec());
        let (mechanism, salted_password) = (hash.code(), hash.salted("other", &salt, 4_096));
        let user = client_core::ScramChange::Upsert {
            mechanism,
            iterations: 4_096,
            salt,
            salted_password,
        };
        let admin = Admin::new(&administrator(&env, "n1:9094"));
        admin.alter_scram(&Str::from("ann"), vec![user]).await.expect("a user");
        env.sleep(Duration::from_secs(1)).await;
        assert!(is_refused(&by_password(&env, "ANN", "secret")).await);
    });
}

#[test]
fn an_ldap_handler_that_no_listener_uses_is_rejected() {
    let (name, class) = WITH_LDAP[1];
    let other_listener = name.replace("clients", "client");
    for handler in [(&*other_listener, class), (name, "io.confluent.LdapHandler")] {
        let advertised = ("advertised.listeners", "CLIENTS://n1:9092,BROKERS://n1:9094");
        let config = configuration(&[&SETTINGS[..], &[advertised, WITH_LDAP[0], handler]].concat());
        let error = requests::check_logins(&config).expect_err("no effect").to_string();
        assert!(error.starts_with(&format!("{} has no effect", handler.0)), "{error}");
    }
}

async fn set_state_of_acme(admin: &Cluster, state: &'static str) {
    for (name, value) in [("tenant.acme.state", state), ("tenant.acme.super.users", "Group:owners")]
    {
        let change = (Str::from_static(name), ConfigChange::Set(Str::from_static(value)));
        Admin::new(admin).alter_configs(4, &Str::new(), vec![change]).await.expect("a setting");
    }
    admin.env().sleep(Duration::from_secs(2)).await;
}

#[test]
fn a_group_or_a_claim_puts_a_user_into_a_tenant_under_its_stored_name() {
    let sim = Sim::new(1);
    let host = sim.node("n1");
    sim.block_on(async {
        let (env, directory) = (host.start(), Arc::new(Directory::default()));
        *directory.groups_of_ann.lock().expect("a lock") = vec!["tenant-acme", "owners"];
        let settings =
            [&WITH_LDAP[..], &[("ldap.tenant.group.prefix", "tenant-"), SAME_USERS]].concat();
        let _node = start_node(&env, 1, &settings, Some(directory.clone())).await;
        let admin = administrator(&env, "n1:9094");
        set_state_of_acme(&admin, "active").await;
        let in_acme = || by_token(&env, "n1:9092", "unsecuredLoginStringClaim_org=acme");
        let ann = by_password(&env, "ANN", "secret");
        assert!(may_create(&ann, "a").await && !may_create(&in_acme(), "b").await);
        let by_name = format!("{BEARER} unsecuredLoginStringClaim_sub=\"acme/ann\";");
        assert!(is_refused(&log_in(&env, "n1:9092", "OAUTHBEARER", &by_name)).await);
        _ = ann.call(&UnregisterBrokerRequest::default()).await;
        ann.own_cluster_operations().await.expect("operations");
        let mut seen = events(&admin, "authorization", &["principal", "resource", "allowed"]).await;
        seen.retain(|event| event.starts_with("User:acme/ann"));
        for expected in ["Topic:LITERAL:acme.a true", "Topic:LITERAL:acme.b false"] {
            assert!(seen.contains(&format!("User:acme/ann {expected}")), "{seen:?}");
        }
        let outside = "User:acme/ann Cluster:LITERAL:kafka-cluster false";
        assert_eq!(seen.iter().filter(|event| *event == outside).count(), 1, "{seen:?}");

        let logins = UserLogins {
            protocol: "SASL_PLAINTEXT".to_owned(),
            tls: tls::Settings::default(),
            mechanisms: vec!["PLAIN".to_owned()],
            subject_claim: None,
            node: None,
        };
        let config = ClientConfig::new("n1:9092", "service").expect("an address");
        let users = Users::new(&env, config, logins, |_, login| login.name.clone()).with_tenants();
        let typed = web::Credentials { name: "ANN".to_owned(), password: "secret".to_owned() };
        let (name, made_for) = users.log_in(&typed.into()).await.expect("a login");
        assert_eq!([name, made_for], ["acme/ann"; 2]);

        set_state_of_acme(&admin, "suspended").await;
        assert!(is_refused(&by_password(&env, "ann", "secret")).await);
        assert!(is_refused(&in_acme()).await);
    });
}

#[test]
fn the_groups_of_a_user_of_a_tenant_grant_nothing_outside_it() {
    let sim = Sim::new(1);
    let host = sim.node("n1");
    sim.block_on(async {
        let (env, directory) = (host.start(), Arc::new(Directory::default()));
        let by_groups =
            [("ldap.tenant.group.prefix", "tenant-"), ("ldap.cluster.groups", "ops"), SAME_USERS];
        let settings = [&WITH_LDAP[..], &by_groups].concat();
        let _node = start_node(&env, 1, &settings, Some(directory.clone())).await;
        let rules = [
            owner("Group:billing", "b."),
            owner("User:*", "all."),
            denied("Group:billing", "all.x"),
        ];
        add(&administrator(&env, "n1:9094"), rules.concat()).await;
        for (groups, is_granted) in [
            (vec!["billing", "Tenant-acme"], false),
            (vec!["billing", "tenant-acme", "tenant-globex"], false),
            (vec!["billing", "tenant-acme", "ops"], true),
            (vec!["billing"], true),
        ] {
            *directory.groups_of_ann.lock().expect("a lock") = groups.clone();
            env.sleep(Duration::from_secs(2)).await;
            let ann = by_token(&env, "n1:9092", "");
            assert_eq!(may_create(&ann, "b.1").await, is_granted, "{groups:?}");
            assert!(may_create(&ann, "all.1").await && !may_create(&ann, "all.x").await);
        }
    });
}

#[test]
fn a_reader_learns_the_encryption_key_of_a_topic_and_no_other_setting() {
    let sim = Sim::new(1);
    let host = sim.node("n1");
    sim.block_on(async {
        let (env, keys) = (host.start(), b"k:1=AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=");
        env.files().write_atomically("/keys", keys).expect("a file");
        let _node = start_node(&env, 1, &[("encryption.key.file", "/keys")], None).await;
        let (admin, topics) = (administrator(&env, "n1:9094"), [Str::from_static("pay.in")]);
        let configs = vec![("encryption.key".into(), "k".into())];
        let topic = NewTopic { configs, ..NewTopic::default() };
        StateTopic::new(&admin, topics[0].clone()).create(topic).await.expect("a topic");
        let user = Admin::new(&by_password(&env, "local", "own"));
        assert_eq!(user.encryption_of(&topics).await.expect("a response"), None);
        let read = security::Operation::Read.code();
        let to_read = |acl| Acl { operation: read, ..acl };
        add(&admin, owner("User:local", "pay.").into_iter().map(to_read).collect()).await;
        let found = user.encryption_of(&topics).await.expect("a response");
        assert_eq!(found.map(|it| it.1).as_deref(), Some("k"));
        let keys = ["encryption.key", "retention.ms"].map(Str::from_static);
        let kind = client_core::TOPIC_RESOURCE;
        let described = user.describe_named_configs(None, kind, &topics, &keys).await;
        assert!(described.expect("a response")[0].1.is_err());
    });
}
