//! The connections that a client's share streams have in common: one to each broker.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use env::Instant;
use parking_lot::Mutex;

use super::{Cluster, Role};
use crate::connection::{Connection, Multiplexed};
use crate::error::Error;

/// The time between two retries of a client's streams. Thousands fail together with a broker.
const RETRY_SPACING: Duration = Duration::from_micros(500);

#[derive(Debug, Default)]
pub(super) struct Multiplexer {
    brokers: Mutex<BTreeMap<i32, Arc<tokio::sync::Mutex<Slot>>>>,
    last_retry: Mutex<Option<Instant>>,
}

/// Locked while a connection is opened.
#[derive(Debug, Default)]
struct Slot {
    /// The connection closes with its last session.
    open: Weak<Multiplexed>,
    /// When the last attempt failed, and why. Callers that waited for it fail with it.
    failure: Option<(Instant, Error)>,
}

/// The connection of a share session.
pub(crate) enum Carrier {
    Own(Connection),
    Multiplexed(Arc<Multiplexed>),
}

impl Cluster {
    /// Returns the multiplexed connection to a broker, or an unshared one if it lacks the extension.
    pub(crate) async fn multiplexed(&self, broker: i32) -> Result<Carrier, Error> {
        let began = self.env().now();
        let slot = Arc::clone(self.0.multiplexer.brokers.lock().entry(broker).or_default());
        let mut slot = slot.lock().await;
        if let Some(open) = slot.open.upgrade().filter(|it| it.connection.is_open()) {
            return Ok(Carrier::Multiplexed(open));
        }
        if let Some((_, error)) = slot.failure.as_ref().filter(|(ended, _)| *ended > began) {
            return Err(error.clone());
        }
        let carrier = self.dial_multiplexed(broker).await;
        if let Ok(Carrier::Multiplexed(open)) = &carrier {
            slot.open = Arc::downgrade(open);
        }
        slot.failure = carrier.as_ref().err().map(|error| (self.env().now(), error.clone()));
        carrier
    }

    async fn dial_multiplexed(&self, broker: i32) -> Result<Carrier, Error> {
        let connection = self.dial_broker(broker, Role::Broker).await?;
        Ok(match Multiplexed::negotiate(&connection).await? {
            Some(multiplexed) => Carrier::Multiplexed(Arc::new(multiplexed)),
            None => Carrier::Own(connection),
        })
    }

    /// Reserves the time for a stream's retry, at least `backoff` from now.
    pub(crate) fn reserve_retry(&self, backoff: Duration) -> Instant {
        let (earliest, mut last) =
            (self.env().now() + backoff, self.0.multiplexer.last_retry.lock());
        let at = last.map_or(earliest, |last| earliest.max(last + RETRY_SPACING));
        *last = Some(at);
        at
    }
}
