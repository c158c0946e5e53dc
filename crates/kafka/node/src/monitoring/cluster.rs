//! Brokers, the controller, and the metadata this broker has.

use metadata::Image;
use metrics::Text;
use metrics::table::cluster as table;

use super::control::{Control, Times};
use super::page::Page;
use super::phase::State;

pub(crate) fn write_state(state: State, text: &mut Text) {
    text.one(&table::BROKER_STATE, [], i64::from(state as u8));
}

pub(crate) async fn write(control: &Control, page: &mut Page) {
    let (image, text) = (control.metadata.image(), &mut page.text);
    let is_active = control.status.borrow().is_leader;
    text.one(&table::ACTIVE_CONTROLLER, [], is_active);
    text.one(&table::UNCLEAN_ELECTIONS, [], control.metadata.statistics.unclean_elections.get());
    if control.is_controller {
        text.one(&table::CONTROLLER_OFFSET, [], image.provenance.last_contained_offset);
        text.one(&table::CONTROLLER_LAG, [], lag_ms(control, &image));
        text.one(&table::METADATA_ERRORS, [], 0);
        for (metric, times) in
            [(&table::EVENT_QUEUE_TIME, Times::Queue), (&table::EVENT_TIME, Times::Event)]
        {
            let (recent, all) = control.times(times);
            text.family(metric).summary([], &recent, &all);
        }
    }
    if is_active {
        write_controller(&image, page).await;
    }
}

/// `image` is the one that the broker has applied.
pub(crate) fn write_broker(control: &Control, image: &Image, text: &mut Text) {
    text.one(&table::METADATA_OFFSET, [], image.provenance.last_contained_offset);
    text.one(&table::METADATA_TIMESTAMP, [], image.provenance.last_contained_log_time_ms);
    text.one(&table::METADATA_LAG, [], lag_ms(control, image));
    let mut family = text.family(&table::DEGRADED);
    for (id, reason) in &image.cluster.degraded {
        family.sample([&id.to_string(), reason.as_str()], 1);
    }
}

fn lag_ms(control: &Control, image: &Image) -> i64 {
    let age = control.env.clock().wall_ms() - image.provenance.last_contained_log_time_ms;
    if control.status.borrow().is_alone { 0 } else { age.max(0) }
}

/// What one node of a cluster tells, so that sums over all nodes are right.
async fn write_controller(image: &Image, page: &mut Page) {
    let (mut offline, mut imbalanced) = (0, 0);
    for (count, topic) in image.topics.iter().enumerate() {
        for (_, partition) in topic.partitions() {
            offline += usize::from(!partition.has_leader());
            imbalanced += usize::from(!partition.has_preferred_leader());
        }
        if count % 256 == 255 {
            tokio::task::yield_now().await;
        }
    }
    let serving = image.cluster.unfenced().count();
    let registered = image.cluster.brokers.len();
    let text = &mut page.text;
    text.one(&table::OFFLINE_PARTITIONS, [], offline);
    text.one(&table::PREFERRED_IMBALANCE, [], imbalanced);
    text.one(&table::GLOBAL_TOPICS, [], image.topics.len());
    text.one(&table::GLOBAL_PARTITIONS, [], image.topics.partition_count());
    text.one(&table::ACTIVE_BROKERS, [], serving);
    text.one(&table::FENCED_BROKERS, [], registered.saturating_sub(serving));
    text.one(&table::BROKERS, [], serving);
    let mut family = text.family(&table::BROKER_INFO);
    for broker in image.cluster.unfenced() {
        let address = broker.endpoints.first();
        let address = address.map(|at| format!("{}:{}", at.host, at.port)).unwrap_or_default();
        family.sample([&broker.id.to_string(), &address], 1);
    }
}
