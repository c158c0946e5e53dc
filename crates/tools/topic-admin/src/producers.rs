//! Finds the running producers whose deliveries would fail at the switch of a repartition.

use std::collections::BTreeSet;

use client_core::Admin;
use wire::topic_change::RunningProducer;

use crate::topic::{Detail, Topic, until_settled};
use crate::{Error, Options, Plan};

/// Rejects the switch while such a producer runs, unless the options accept that.
pub(crate) async fn check(admin: &Admin, topic: &Topic, options: &Options) -> Result<(), Error> {
    if options.accepts_failed_deliveries {
        return Ok(());
    }
    match find(admin, topic, options).await?.as_str() {
        "" => Ok(()),
        names => Err(Error::Rejected(format!(
            "these producers are running, and some of their deliveries would fail at the switch: \
             {names}; stop them, wait until they have been idle for five minutes, or add \
             --accept-failed-deliveries"
        ))),
    }
}

/// They are no obstacle yet, since they can run until the copy has caught up.
pub(crate) async fn add_to_plan(
    admin: &Admin,
    topic: &Topic,
    options: &Options,
    plan: &mut Plan,
) -> Result<(), Error> {
    let names = match until_settled(admin, || find(admin, topic, options)).await {
        Ok(names) if names.is_empty() => return Ok(()),
        Ok(names) => names,
        Err(Error::Rejected(_)) if options.accepts_failed_deliveries => return Ok(()),
        Err(error) => return plan.add_rejection(Err(error)),
    };
    if options.accepts_failed_deliveries {
        plan.warnings
            .push(format!("some deliveries of these producers fail at the switch: {names}"));
    } else {
        plan.steps.push(format!(
            "stop here unless these producers have stopped, or you add --accept-failed-deliveries: \
             {names}"
        ));
    }
    Ok(())
}

/// Their names, separated by commas.
async fn find(admin: &Admin, topic: &Topic, options: &Options) -> Result<String, Error> {
    let shrinks = (options.partitions as usize) < topic.count();
    let is_harmed = |it: &RunningProducer| it.has_keys || it.skips_acks || shrinks;
    let mut names = BTreeSet::new();
    for status in topic.statuses(admin, Detail::Producers).await? {
        let Some(producers) = status.producers else {
            let text = "a broker runs an older Ottla, which cannot tell whether producers are \
                        running; upgrade it, or add --accept-failed-deliveries";
            return Err(Error::Rejected(text.to_owned()));
        };
        names.extend(producers.into_iter().filter(is_harmed).map(|it| name_of(&it)));
    }
    Ok(Vec::from_iter(names).join(", "))
}

fn name_of(producer: &RunningProducer) -> String {
    let RunningProducer { client_id, host, .. } = producer;
    let client_id = if client_id.is_empty() { "a client without an ID" } else { client_id };
    format!("{client_id} at {host}")
}
