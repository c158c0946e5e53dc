//! A disabled user, and an LDAP account that is disabled or deleted, lose their access.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use client_core::{Admin, Cluster, Connection, Revocation, UserConnections};
use env::{Env, Sim};
use ldap::{Entry, LdapClient, LdapError, Pending, Search};
use node::Node;
use security::{JobDenial, Operation, Owner, Resource, Source};
use wire::Str;
use wire::messages::FetchRequest;

use crate::identity::{
    SAME_USERS, SCRAM, WITH_LDAP, add, administrator, by_password, by_token, is_refused, log_in,
    owner, start_node,
};
use crate::metrics::{assert_metrics, metric_sum};
use crate::support::*;

const SECOND: Duration = Duration::from_secs(1);
/// One reload of the directory, and one sweep of the connections.
const NOTICED: Duration = Duration::from_secs(3);
const USERS: [&str; 5] = ["ann", "bob", "cy", "dee", "eve"];

/// Its one group has fay and kafka. Every password is right, also that of a disabled account. A name
/// with an `@` matches only in its exact case, as a Kerberos principal does.
#[derive(Default)]
struct Directory {
    /// Each with one more attribute.
    users: Mutex<BTreeMap<&'static str, (&'static str, &'static str)>>,
    is_active_directory: AtomicBool,
    is_down: AtomicBool,
}

impl Directory {
    fn set(&self, user: &'static str, attribute: (&'static str, &'static str)) {
        self.users.lock().expect("a lock").insert(user, attribute);
    }

    fn activate(&self, user: &'static str) {
        self.set(user, ("userAccountControl", "512"));
    }

    fn delete(&self, user: &str) {
        self.users.lock().expect("a lock").remove(user);
    }
}

impl LdapClient for Directory {
    fn search<'a>(&'a self, search: &'a Search) -> Pending<'a, Vec<Entry>> {
        let mut entries = Vec::new();
        for (user, more) in self.users.lock().expect("a lock").iter() {
            let filter = if user.contains('@') {
                search.filter.clone()
            } else {
                search.filter.to_lowercase()
            };
            let is_named = filter.contains(&format!("(uid={user})"));
            if search.base == "ou=users" && (is_named || !search.filter.contains("(uid=")) {
                let of_windows = [("objectSid", "S-1-5-21-1"), ("sAMAccountName", *user)];
                let is_of_windows = self.is_active_directory.load(Ordering::Relaxed);
                let of_windows = of_windows.into_iter().filter(|_| is_of_windows);
                let all = [("uid", *user), *more].into_iter().chain(of_windows);
                let asked = all.filter(|it| search.attributes.iter().any(|name| name == it.0));
                let attributes = asked.map(|it| (it.0.to_owned(), vec![it.1.to_owned()]));
                entries.push(Entry { dn: format!("uid={user}"), attributes: attributes.collect() });
            }
        }
        if search.base == "ou=groups" {
            let name = ("cn".to_owned(), vec!["staff".to_owned()]);
            let members = ("member".to_owned(), vec!["fay".to_owned(), "kafka".to_owned()]);
            entries.push(Entry { dn: "cn=staff".to_owned(), attributes: vec![name, members] });
        }
        let is_down = self.is_down.load(Ordering::Relaxed);
        Box::pin(
            async move { if is_down { Err(LdapError("down".to_owned())) } else { Ok(entries) } },
        )
    }

    fn bind<'a>(&'a self, _: &'a str, _: &'a str) -> Pending<'a, bool> {
        Box::pin(async { Ok(true) })
    }
}

struct World {
    env: Env,
    node: Node,
    admin: Admin,
    directory: Arc<Directory>,
}

/// A node with the topic `t`, which everybody may read.
fn with_node(test: impl AsyncFnOnce(World)) {
    with_settings(&[], test);
}

fn with_settings(more: &[(&str, &str)], test: impl AsyncFnOnce(World)) {
    let sim = Sim::new(1);
    let host = sim.node("n1");
    sim.block_on(Box::pin(async {
        let (env, directory) = (host.start(), Arc::new(Directory::default()));
        USERS.into_iter().for_each(|user| directory.activate(user));
        let node = start_node(&env, 1, &[&WITH_LDAP, more].concat(), Some(directory.clone())).await;
        let admin = administrator(&env, "n1:9094");
        create_topic(&admin, "1").await;
        add(&admin, owner("User:*", "t")).await;
        test(World { env, node, admin: Admin::new(&admin), directory }).await;
    }));
}

impl World {
    async fn connect(&self, user: &str) -> (Cluster, Connection) {
        let cluster = by_password(&self.env, user, "secret");
        let connection = cluster.any().await.expect("a login");
        (cluster, connection)
    }

    fn check_job(&self, user: &str, identity: &str) -> Result<(), JobDenial> {
        let view = self.node.broker_view().expect("a broker");
        let owner = Owner::new(user, identity);
        view.check_job((&owner, Ipv4Addr::LOCALHOST.into()), Operation::Read, Resource::Topic("t"))
    }

    async fn connections(&self, user: &str) -> UserConnections {
        let user = Str::copy_from(user);
        let all = self.admin.user_connections(&user, &[1], SECOND).await;
        all.complete().expect("a response").remove(&1).expect("the broker")
    }

    async fn by_delegation_token(&self, user: &Cluster) -> Cluster {
        self.by_token_for(user, None).await
    }

    async fn by_token_for(&self, requester: &Cluster, owner: Option<&'static str>) -> Cluster {
        let admin = Admin::new(requester);
        let owner = owner.map(|name| (Str::from("User"), Str::from(name)));
        let token = admin.create_delegation_token(owner, Vec::new(), -1).await.expect("a token");
        self.env.sleep(SECOND).await;
        let (id, secret) = (&token.id, STANDARD.encode(&token.hmac));
        let line = format!("{SCRAM} username=\"{id}\" password=\"{secret}\" tokenauth=true;");
        log_in(&self.env, "n1:9092", "SCRAM-SHA-256", &line)
    }

    async fn unchecked(&self) -> u64 {
        metric_sum(&self.env, "ottla_ldap_unchecked_accounts").await
    }
}

#[test]
fn a_mark_closes_the_idle_connections_of_every_mechanism_until_it_is_removed() {
    with_settings(&[SAME_USERS], async |world| {
        let World { env, admin, .. } = &world;
        admin.set_password(&"sam".into(), "pw").await.expect("a user");
        env.sleep(SECOND).await;
        let line = format!("{SCRAM} username=sam password=pw;");
        let scram = log_in(env, "n1:9092", "SCRAM-SHA-256", &line);
        let logins = [
            ("sam", world.by_delegation_token(&scram).await),
            ("sam", scram),
            ("local", by_password(env, "local", "own")),
            ("bob", by_password(env, "BOB", "secret")),
            ("ann", by_token(env, "n1:9092", "")),
        ];
        let (_cluster, of_other) = world.connect("cy").await;
        for (user, cluster) in logins {
            let (name, connection) = (Str::from(user), cluster.any().await.expect("a login"));
            let identity = Admin::new(&cluster).whoami().await.expect("a response");
            let identity = identity.expect("Ottla").identity;
            admin.disable_user(&name, true).await.expect("a plan");
            env.sleep(NOTICED).await;
            assert!(connection.is_open(), "{user}");
            admin.disable_user(&name, false).await.expect("a mark");
            env.sleep(NOTICED).await;
            assert!(!connection.is_open(), "{user}");
            let error = cluster.any().await.expect_err("no login");
            assert!(error.is_denial() && error.to_string().contains("is disabled"), "{error}");
            for identity in [identity.as_str(), ""] {
                assert_eq!(world.check_job(user, identity), Err(JobDenial::OwnerDisabled));
            }
            assert_metrics(env, "ottla_disabled_users", &["ottla_disabled_users 1"]).await;
            admin.enable_user(&name).await.expect("no mark");
            env.sleep(SECOND).await;
            assert!(cluster.any().await.is_ok(), "{user}");
            assert_eq!(world.check_job(user, &identity), Ok(()));
        }
        assert!(of_other.is_open());
    });
}

#[test]
fn a_long_poll_ends_and_the_broker_lists_what_is_open() {
    with_node(async |world| {
        let (_cluster, connection) = world.connect("bob").await;
        let request = FetchRequest { max_wait_ms: 25_000, min_bytes: 1, ..fetch_request(0) };
        let poll = world.env.spawn("poll", async move {
            connection.call_version(&request, FETCH, 30 * SECOND).await.is_ok()
        });
        world.env.sleep(SECOND).await;
        let UserConnections { revocation, count, connections } = world.connections("bob").await;
        assert_eq!((revocation, count), (None, 1));
        let it = &connections[0];
        let shown = [&it.listener, &it.client_id, &it.mechanism, &it.source, &it.origin];
        assert_eq!(shown.map(Str::as_str), ["CLIENTS", "test", "PLAIN", "directory", "client"]);

        let since_ms = world.env.clock().wall_ms();
        world.admin.disable_user(&"bob".into(), false).await.expect("a mark");
        let ended = tokio::time::timeout(NOTICED, poll).await.expect("the poll ends early");
        assert!(!ended.expect("no panic"));
        let first = world.connections("bob").await;
        assert!(
            matches!(first.revocation, Some(Revocation::Disabled { since_ms: at }) if at >= since_ms)
        );
        assert_eq!(first.count, 0);
        world.admin.disable_user(&"bob".into(), false).await.expect("a mark");
        world.env.sleep(SECOND).await;
        assert_eq!(world.connections("bob").await.revocation, first.revocation);
        assert_eq!(metric_sum(&world.env, "ottla_revoked_sessions_total").await, 1);
    });
}

#[test]
fn an_account_that_the_directory_disables_or_deletes_loses_its_connections_and_jobs() {
    with_node(async |world| {
        let World { env, directory, .. } = &world;
        let (_cluster, of_other) = world.connect("cy").await;
        for state in [
            Some(("userAccountControl", "514")),
            Some(("pwdAccountLockedTime", "000001010000Z")),
            None,
        ] {
            let (cluster, connection) = world.connect("bob").await;
            let delegate = world.by_delegation_token(&cluster).await;
            let delegated = delegate.any().await.expect("a login");
            // A lockout after wrong passwords, which anybody can cause.
            directory.set("bob", ("pwdAccountLockedTime", "20270105034000Z"));
            env.sleep(NOTICED).await;
            assert!(connection.is_open() && world.check_job("bob", "directory").is_ok());
            match state {
                Some(attribute) => directory.set("bob", attribute),
                None => directory.delete("bob"),
            }
            env.sleep(NOTICED).await;
            assert!(!connection.is_open() && !delegated.is_open(), "{state:?}");
            assert!(is_refused(&cluster).await && is_refused(&delegate).await, "{state:?}");
            assert_eq!(world.check_job("bob", "directory"), Err(JobDenial::OwnerDisabled));
            let expected =
                state.map_or(Revocation::DeletedFromDirectory, |_| Revocation::DisabledInDirectory);
            assert_eq!(world.connections("bob").await.revocation, Some(expected));
            assert_eq!(metric_sum(env, "ottla_ldap_revoked_accounts").await, 1);
            directory.activate("bob");
            env.sleep(NOTICED).await;
            assert_eq!(world.check_job("bob", "directory"), Ok(()));
        }
        assert!(of_other.is_open());
    });
}

#[test]
fn an_account_stays_in_use_while_its_connection_is_idle_or_a_job_asks() {
    with_node(async |world| {
        let (_cluster, connection) = world.connect("bob").await;
        // The client's idle timeout must not close it, so it sends one request in five minutes.
        for _ in 0..3 {
            world.env.sleep(300 * SECOND).await;
            connection.call(&wire::messages::MetadataRequest::default()).await.expect("metadata");
        }
        world.directory.delete("bob");
        // This owner has never logged in at this node.
        world.directory.delete("dee");
        _ = world.check_job("dee", "directory");
        world.env.sleep(NOTICED).await;
        assert!(!connection.is_open());
        assert_eq!(world.check_job("dee", "directory"), Err(JobDenial::OwnerDisabled));
    });
}

#[test]
fn a_job_waits_for_the_first_lookup_of_its_owner() {
    with_node(async |world| {
        world.directory.set("dee", ("userAccountControl", "514"));
        world.directory.is_down.store(true, Ordering::Relaxed);
        let check = || ["cy", "dee"].map(|user| world.check_job(user, "directory"));
        assert_eq!(check(), [Err(JobDenial::Undecided); 2]);
        world.env.sleep(NOTICED).await;
        assert_eq!(check(), [Err(JobDenial::Undecided); 2]);
        world.directory.is_down.store(false, Ordering::Relaxed);
        world.env.sleep(NOTICED).await;
        assert_eq!(check(), [Ok(()), Err(JobDenial::OwnerDisabled)]);
    });
}

#[test]
fn a_delegation_token_waits_for_the_first_lookup_of_its_owner() {
    with_node(async |world| {
        let delegate = {
            let (cluster, _connection) = world.connect("bob").await;
            world.by_delegation_token(&cluster).await
        };
        // The node forgets an account that is not in use, as it does at a restart.
        world.env.sleep(1_500 * SECOND).await;
        world.directory.set("bob", ("userAccountControl", "514"));
        assert!(delegate.metadata(None).await.is_err());
    });
}

#[test]
fn an_account_of_active_directory_without_its_state_is_unchecked() {
    with_node(async |world| {
        let _session = world.connect("bob").await;
        world.directory.set("bob", ("description", "no state"));
        world.env.sleep(NOTICED).await;
        assert_eq!(world.unchecked().await, 0);
        world.directory.is_active_directory.store(true, Ordering::Relaxed);
        world.env.sleep(NOTICED).await;
        assert_eq!(world.unchecked().await, 1);
    });
}

#[test]
fn an_outage_or_many_missing_accounts_revoke_nobody() {
    with_node(async |world| {
        let World { env, directory, .. } = &world;
        let mut sessions = Vec::new();
        for user in USERS {
            sessions.push(world.connect(user).await);
        }
        let open = || sessions.iter().filter(|it| it.1.is_open()).count();
        directory.is_down.store(true, Ordering::Relaxed);
        env.sleep(NOTICED).await;
        assert_eq!((open(), world.unchecked().await), (5, 5));
        directory.is_down.store(false, Ordering::Relaxed);
        env.sleep(NOTICED).await;
        assert_eq!(world.unchecked().await, 0);

        for user in ["ann", "bob", "cy"] {
            directory.delete(user);
        }
        // A rejected password would end the user's sessions at AMQP, SQL and HTTP.
        assert!(!is_refused(&by_password(env, "ann", "secret")).await);
        env.sleep(60 * SECOND).await;
        assert_eq!((open(), world.unchecked().await), (5, 3));
        assert_eq!(world.check_job("ann", "directory"), Ok(()));
        directory.set("dee", ("userAccountControl", "514"));
        env.sleep(NOTICED).await;
        assert_eq!(open(), 4, "an entry that says it is disabled is believed");

        directory.activate("ann");
        directory.activate("bob");
        env.sleep(NOTICED).await;
        assert_eq!((open(), world.unchecked().await), (3, 0));
        assert!(is_refused(&by_password(env, "cy", "secret")).await);
    });
}

#[test]
fn an_account_is_looked_up_as_the_directory_spells_it() {
    with_node(async |world| {
        world.directory.activate("gus@CORP");
        let (_cluster, connection) = world.connect("\"gus@CORP\"").await;
        world.env.sleep(NOTICED).await;
        assert!(connection.is_open());
        assert_eq!(world.check_job("gus@CORP", "directory"), Ok(()));
    });
}

#[test]
fn a_disabled_account_does_not_revoke_the_kerberos_principal_of_a_super_user() {
    let settings = [
        ("super.users", "User:ANONYMOUS;User:kafka"),
        ("principal.shared.names", "kerberos:kafka"),
    ];
    with_settings(&settings, async |world| {
        let check = |user| world.check_job(user, Source::Kerberos.name());
        for user in ["fay", "kafka"] {
            world.directory.set(user, ("userAccountControl", "514"));
            _ = check(user);
        }
        world.env.sleep(NOTICED).await;
        assert_eq!([check("fay"), check("kafka")], [Err(JobDenial::OwnerDisabled), Ok(())]);
    });
}

#[test]
fn a_tenant_neither_sees_other_accounts_nor_starts_lookups() {
    with_node(async |world| {
        for (key, value) in [("state", "active"), ("super.users", "User:ann")] {
            let name = Str::from(config::tenant::setting_name("acme", key));
            let change = vec![(name, client_core::ConfigChange::Set(value.into()))];
            world.admin.alter_configs(4, &Str::new(), change).await.expect("a setting");
        }
        let _bob = world.connect("bob").await;
        world.directory.set("bob", ("userAccountControl", "514"));
        world.env.sleep(NOTICED).await;
        let tenant = by_token(&world.env, "n1:9092", "unsecuredLoginStringClaim_org=acme");
        let asked = ["bob", "x", "y", "z"].map(|name| (Str::from(name), Str::from("directory")));
        let tenant = Admin::new(&tenant);
        let described = tenant.describe_principals(&asked).await.expect("a response");
        assert_eq!(Revocation::of(&described.expect("Ottla")[0]), None);
        world.env.sleep(NOTICED).await;
        assert_eq!(world.unchecked().await, 0);
    });
}

#[test]
fn nobody_disables_the_requester_of_the_token_that_they_use() {
    with_settings(&[("super.users", "User:ANONYMOUS;User:local;User:bot")], async |world| {
        world.admin.set_password(&"bot".into(), "pw").await.expect("a user");
        let requester = by_password(&world.env, "local", "own");
        let bot = Admin::new(&world.by_token_for(&requester, Some("bot")).await);
        let error = bot.disable_user(&"local".into(), false).await.expect_err("no mark");
        assert!(error.to_string().contains("requested for you"), "{error}");
        bot.disable_user(&"bob".into(), false).await.expect("a mark");
    });
}

#[test]
fn a_controller_that_only_fetches_cannot_be_disabled() {
    let users = "org.apache.kafka.common.security.plain.PlainLoginModule required username=n1 \
                 password=pw user_n1=pw user_n2=pw;";
    let settings = [
        (
            "listener.security.protocol.map",
            "CLIENTS:SASL_PLAINTEXT,BROKERS:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
        ),
        ("sasl.mechanism.controller.protocol", "PLAIN"),
        ("listener.name.controller.sasl.enabled.mechanisms", "PLAIN"),
        ("listener.name.controller.plain.sasl.jaas.config", users),
        ("super.users", "User:ANONYMOUS;User:n1;User:n2"),
    ];
    with_settings(&settings, async |world| {
        let (name, follower) = (Str::from("n2"), by_password(&world.env, "n2", "pw"));
        world.admin.disable_user(&name, true).await.expect("not known as a node");
        let connection = follower.to("n1", 9093).await.expect("a login");
        connection.call(&FetchRequest::default()).await.expect("a response");
        let error = world.admin.disable_user(&name, true).await.expect_err("a node");
        assert!(error.to_string().contains("the nodes log in"), "{error}");
    });
}
