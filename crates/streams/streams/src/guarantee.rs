//! Finds out whether the brokers allow the default guarantee, which is exactly-once.

use std::sync::atomic::Ordering;
use std::time::Duration;

use client_core::{Error, ErrorCode, Producer, ProducerConfig, Str};
use system_topics::TRANSACTION_STATE;

use crate::error::Fault;
use crate::group::transactional_id;
use crate::instance::Instance;

/// How long the brokers may take to create their transaction log at its first use.
const CREATION_MAX: Duration = Duration::from_secs(3);

/// Makes an instance without `processing.guarantee` at-least-once if it can never use transactions.
/// An outage of their coordinator is no reason.
pub(crate) async fn check(instance: &Instance, process_id: &str) -> Result<(), Fault> {
    let is_default = instance.config.exactly_once.is_none();
    if !is_default || !instance.is_transactional() || instance.topology.subtopologies.is_empty() {
        return Ok(());
    }
    let transactional_id = Some(transactional_id(instance.id(), process_id, 0));
    let config = ProducerConfig { transactional_id, ..instance.config.producer() };
    let producer = Producer::new(&instance.cluster, config);
    let mut taking = producer.init_transactions();
    let taken = match instance.within(CREATION_MAX, &mut taking).await {
        Some(taken) => taken,
        None if lacks_transaction_log(instance).await? => {
            fall_back(instance, "the brokers cannot create their transaction log");
            return Ok(());
        }
        None => taking.await,
    };
    match taken {
        Err(Error::Refused { code: ErrorCode::TransactionalIdAuthorizationFailed, .. }) => {
            fall_back(instance, "it may not use the transactional IDs that begin with its name");
            Ok(())
        }
        other => Ok(other?),
    }
}

/// That log has three replicas by default, also on a single broker.
async fn lacks_transaction_log(instance: &Instance) -> Result<bool, Error> {
    let names = [Str::from_static(TRANSACTION_STATE)];
    let topics = instance.cluster.metadata(Some(&names)).await?.topics;
    Ok(topics.iter().any(|it| it.error_code == ErrorCode::UnknownTopicOrPartition.code()))
}

fn fall_back(instance: &Instance, reason: &str) {
    tracing::warn!("application {} is at-least-once, because {reason}", instance.id());
    instance.is_transactional.store(false, Ordering::Relaxed);
}
