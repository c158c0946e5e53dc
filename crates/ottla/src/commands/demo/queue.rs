//! The queue of fraud alerts, and a consumer that fails on some of them.

use std::convert::Infallible;

use client_core::{AcknowledgeType, Admin, Cluster, ConsumerConfig, ShareConsumer};
use queue_admin::{NewQueue, Source};

use super::Error;
use super::workload::{POLL_TIMEOUT, TICK, tolerate};

pub(super) const NAME: &str = "case-review";
const TOPIC: &str = "fraud-alerts";

pub(super) async fn create(admin: &Admin) -> Result<(), Error> {
    let queue = NewQueue {
        name: NAME.to_owned(),
        source: Source::Existing { topic: TOPIC.to_owned(), from_beginning: true },
        replication_factor: None,
        has_dead_letters: true,
        settings: [("queue.delivery.limit".to_owned(), Some("3".to_owned()))].into(),
    };
    Ok(queue_admin::create(admin, &queue).await?)
}

/// Returns only if the consumer cannot be created.
pub(super) async fn consume(cluster: Cluster) -> Result<Infallible, Error> {
    let config = ConsumerConfig { group_id: Some(NAME.into()), ..Default::default() };
    let mut alerts = ShareConsumer::new(&cluster, config, false)?;
    alerts.subscribe(&[TOPIC.into()]);
    loop {
        for alert in tolerate(alerts.poll(POLL_TIMEOUT).await).unwrap_or_default() {
            // By offset, so that a released record fails every attempt, but a redrive mostly succeeds.
            let outcome = match alert.offset % 60 {
                10 => AcknowledgeType::Reject,
                40 => AcknowledgeType::Release,
                _ => AcknowledgeType::Accept,
            };
            alerts.acknowledge(&alert, outcome);
        }
        alerts.take_acknowledged();
        cluster.env().sleep(TICK).await;
    }
}
