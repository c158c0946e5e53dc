//! A client that changes settings which must not affect stored records.

use client_core::{Admin, ConfigChange, TOPIC_RESOURCE};
use wire::Str;

use super::{Client, Phase};
use crate::faults::Fault;
use crate::history::Event;
use crate::plan::one_of;

/// Changes settings until the run stops.
pub(super) async fn run(client: Client, topic: usize) {
    let random = &client.random;
    let admin = Admin::new(&client.cluster);
    let name = Str::copy_from(&client.topic(topic).name);
    let mut allowed = false;
    // A change of this setting makes the controller forget the eligible leaders, also of partitions
    // without a leader, as in Apache Kafka. So it must not happen while brokers leave and return in
    // an orderly way.
    let leaves =
        |fault: &Fault| matches!(fault, Fault::Stop(_) | Fault::DiskErrors(..) | Fault::DiskFreed);
    let may_refuse = !client.plan.faults.iter().any(|(_, fault)| leaves(fault));
    while !client.stopped() {
        if *client.phase.borrow() != Phase::Faults && !allowed {
            allowed = allow(&admin, &name).await;
        }
        let (setting, values): (_, &[&'static str]) = match random.below(6) {
            0 => ("internal.segment.bytes", &["1500", "5000", "50000", "1000000000"]),
            1 => ("segment.ms", &["2000", "20000", "604800000"]),
            2 => ("index.interval.bytes", &["50", "500", "4096"]),
            // With a single node, a minimum of two replicas makes it refuse acks=all.
            3 if may_refuse && *client.phase.borrow() == Phase::Faults => {
                ("min.insync.replicas", &["1", "2"])
            }
            4 => ("flush.ms", &["500", "5000"]),
            _ => ("max.message.bytes", &["2000", "1048588"]),
        };
        let value = one_of(random, values);
        let change = vec![(Str::from(setting), ConfigChange::Set(Str::from(value)))];
        match admin.alter_configs(TOPIC_RESOURCE, &name, change).await {
            Ok(()) => {
                client.add(Event::Note(format!("{name}: {setting}={value}")));
                client.add(Event::Progress("configured"));
            }
            Err(error) => client.add(Event::Note(format!("{setting}={value}: {error}"))),
        }
        client.pause(4_000).await;
    }
    allow(&admin, &name).await;
}

/// Sets the limits so that all records of producers are accepted.
async fn allow(admin: &Admin, name: &Str) -> bool {
    let set = |name, value| (Str::from(name), ConfigChange::Set(Str::from(value)));
    for _ in 0..5 {
        let change = vec![set("max.message.bytes", "1048588"), set("min.insync.replicas", "1")];
        if admin.alter_configs(TOPIC_RESOURCE, name, change).await.is_ok() {
            return true;
        }
    }
    false
}
