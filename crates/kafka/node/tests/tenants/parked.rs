//! A tenant sees and redrives only its own parked records.

use std::time::Duration;

use client_core::{AcknowledgeType, Admin, ConsumerConfig, ShareConsumer};
use wire::parked::{Action, Parked, Unpark};

use super::limits::produce;
use super::{AUTHORIZER, create, set, topic, with_tenants};

/// Makes the group `g` use up the attempts of one record in the topic `t`.
async fn park_a_record(by: &Admin) {
    create(by, topic("t", 1)).await.expect("a topic");
    set(by, (32, "g"), "share.auto.offset.reset", "earliest").await.expect("a setting");
    assert_eq!(produce(by, 1).await.0, 0);
    let config = ConsumerConfig { group_id: Some("g".into()), ..ConsumerConfig::default() };
    let mut consumer = ShareConsumer::new(by.cluster(), config, false).expect("settings");
    consumer.subscribe(&["t".into()]);
    for _ in 0..5 {
        consumer.take_acknowledged();
        let records = consumer.poll(Duration::from_secs(60)).await.expect("records");
        consumer.acknowledge(&records[0], AcknowledgeType::Release);
        consumer.commit().await.expect("a commit");
    }
    consumer.close().await.expect("a clean end");
}

async fn parked(by: &Admin) -> i64 {
    by.parked_records(&"g".into()).await.expect("a listing").values().map(Parked::count).sum()
}

#[test]
fn a_redrive_stays_inside_its_tenant() {
    with_tenants(AUTHORIZER, async |world| {
        let acme = world.user("acme/admin");
        let globex = world.user("globex/admin");
        park_a_record(&acme).await;
        park_a_record(&globex).await;
        let own = Unpark {
            action: Action::Redrive,
            group: "g".into(),
            topic: "t".into(),
            partition: 0,
            ranges: std::iter::once(0..1).collect(),
        };
        let foreign = Unpark { group: "globex.g".into(), ..own.clone() };
        assert!(acme.unpark(&foreign).await.is_err());
        assert_eq!(acme.unpark(&own).await.expect("a redrive"), 1);
        assert_eq!(parked(&acme).await, 0);
        assert_eq!(parked(&globex).await, 1);
    });
}
