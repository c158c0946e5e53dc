//! Recognizes an EndTxn that was delayed on an old connection (KAFKA-17754).
//!
//! Without KIP-890, all transactions of a producer have the same epoch. A client that gets no response
//! repeats its EndTxn on a new connection, and the first copy can still arrive during the next
//! transaction. Only its connection shows that it belongs to the previous one.

use wire::Str;

use crate::state::State;
use crate::transaction::ProducerIdAndEpoch;

/// The newest connections on which a producer's requests were accepted. The broker numbers them in the
/// order of their creation. They do not outlive its process, so this is not stored.
#[derive(Debug)]
pub(crate) struct Connections {
    producer: ProducerIdAndEpoch,
    pub(crate) add: u64,
    pub(crate) end: u64,
}

impl Connections {
    /// Whether the producer has since ended a transaction and added partitions on newer connections.
    /// A client that merely sends the two requests on different connections is not affected.
    pub(crate) fn is_superseded(&self, producer: ProducerIdAndEpoch, connection: u64) -> bool {
        self.producer == producer && connection < self.add.min(self.end)
    }
}

impl State {
    /// Returns the connections of the current producer, and forgets those of an earlier one.
    pub(crate) fn connections(&mut self, transactional_id: &Str) -> Option<&mut Connections> {
        let entry = self.transactions.get_mut(transactional_id)?;
        let producer = entry.current.as_ref()?.producer();
        entry.connections.take_if(|known| known.producer != producer);
        Some(entry.connections.get_or_insert(Connections { producer, add: 0, end: 0 }))
    }
}
