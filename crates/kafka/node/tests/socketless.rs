//! A node's own clients need no socket to its broker, and share one to each other broker.

use std::cell::OnceCell;
use std::sync::Arc;
use std::time::Duration;

use client_core::{Admin, ClientConfig, Cluster, OwnBroker};
use env::Env;
use wire::messages::FetchRequest;

use crate::identity::{add, administrator, by_password, owner, start_node};
use crate::support::*;

const SECOND: Duration = Duration::from_secs(1);

/// The same client, as a service of the node on `host` has it.
pub(crate) fn within_node(env: &Env, host: &str, config: &ClientConfig) -> Cluster {
    let own = OwnBroker::new((host.to_owned(), 9092), (String::new(), 9092));
    Cluster::new(env, ClientConfig { own_broker: Some(Arc::new(own)), ..config.clone() })
}

#[test]
fn a_client_without_a_socket_has_the_rights_of_its_user_until_they_are_revoked() {
    on_three_hosts(1, async |hosts, user| {
        let env = hosts[0].start();
        let _node = start_node(&env, 1, &[], None).await;
        let admin = administrator(&user.start(), "n1:9094");
        create_topic(&admin, "1").await;
        set_for_all_brokers(&admin, "max.connections.per.ip.overrides", "n1:0").await;
        env.sleep(SECOND).await;
        let service = env.separate("service").expect("a thread");
        let with_socket = by_password(&service, "local", "own");
        assert!(with_socket.any().await.is_err());
        let impostor = within_node(&service, "n1", by_password(&env, "local", "wrong").config());
        assert!(impostor.any().await.is_err_and(|error| error.is_denial()));

        let local = within_node(&service, "n1", with_socket.config());
        let denied = wire::ErrorCode::TopicAuthorizationFailed.code();
        assert_eq!(try_produce(&local, "early", -1).await.0, denied);
        add(&admin, owner("User:local", "t")).await;
        let values = ["small".to_owned(), "x".repeat(300_000), "small again".to_owned()];
        for value in &values {
            produce(&local, value).await;
        }
        assert_eq!(read_all(&local).await, values);

        let idle = local.any().await.expect("a connection");
        Admin::new(&admin).disable_user(&"local".into(), false).await.expect("a mark");
        env.sleep(2 * SECOND).await;
        assert!(!idle.is_open() && local.any().await.is_err());
    });
}

#[test]
fn fifty_long_polls_share_a_socket_and_hold_up_no_other_client() {
    on_three_hosts(1, async |hosts, user| {
        let first = OnceCell::new();
        let _nodes = start_together(hosts, |env, id| {
            first.get_or_init(|| env.clone());
            async move { start_voter(&env, id, &[]).await }
        })
        .await;
        let config = ClientConfig::new("n2:9092", "test").expect("an address");
        let admin = Cluster::new(&user.start(), config.clone());
        create_assigned(&admin, TOPIC, &[2]).await;
        set_for_all_brokers(&admin, "max.connections.per.ip.overrides", "n1:10").await;
        admin.env().sleep(SECOND).await;

        let service = first.get().expect("the first node").separate("service").expect("a thread");
        let mut polls = Vec::new();
        for _ in 0..50 {
            let reader = within_node(&service, "n1", &config);
            reader.any().await.expect("a connection");
            let request = FetchRequest { max_wait_ms: 20_000, min_bytes: 1, ..fetch_request(0) };
            polls.push(service.spawn("poll", async move { fetch_one(&reader, &request).await }));
        }
        service.sleep(SECOND).await;
        assert_eq!(produce(&within_node(&service, "n1", &config), "awaited").await, 0);
        for poll in polls {
            assert_eq!(poll.await.expect("a response").high_watermark, 1);
        }
    });
}
