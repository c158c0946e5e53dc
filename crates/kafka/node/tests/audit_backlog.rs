//! While the audit topic is behind, changes wait, and none goes unrecorded.

use std::time::Duration;

use client_core::{Admin, Cluster, ConfigChange, NewTopic, StateTopic};
use env::Sim;
use wire::Str;
use wire::messages::DeleteGroupsRequest;

use crate::identity::{add, administrator, by_password, owner, start_node};
use crate::metrics::metric_sum;

const SECOND: Duration = Duration::from_secs(1);

async fn set_size_limit(admin: &Cluster, bytes: &'static str) {
    let change = (Str::from("max.message.bytes"), ConfigChange::Set(Str::from(bytes)));
    let topic = Str::from("audit");
    Admin::new(admin).alter_configs(2, &topic, vec![change]).await.expect("a setting");
}

#[test]
fn a_change_waits_for_the_audit_topic_which_an_administrator_can_repair() {
    let sim = Sim::new(1);
    let host = sim.node("n1");
    sim.block_on(async {
        let env = host.start();
        let _node = start_node(&env, 1, &[], None).await;
        let admin = administrator(&env, "n1:9094");
        add(&admin, owner("User:local", "own.")).await;
        env.sleep(5 * SECOND).await;
        set_size_limit(&admin, "1").await;
        env.sleep(SECOND).await;

        // Each group has two events: the permission and the action.
        let groups_names = (0..9_000).map(|it| Str::from(format!("g{it}"))).collect();
        let request = DeleteGroupsRequest { groups_names, ..DeleteGroupsRequest::default() };
        admin.call(&request).await.expect("a response");
        let local = by_password(&env, "local", "own");
        let mut creating = env.spawn("create", async move {
            StateTopic::new(&local, "own.t".into()).create(NewTopic::default()).await.is_ok()
        });
        assert!(tokio::time::timeout(3 * SECOND, &mut creating).await.is_err(), "it waits");

        set_size_limit(&admin, "1048588").await;
        assert!(creating.await.expect("no panic"));
        assert_eq!(metric_sum(&env, "ottla_audit_events_dropped_total").await, 0);
    });
}
