//! Recognizes an EndTxn that was delayed on an old connection (KAFKA-17754).
//!
//! Without KIP-890, all transactions of a producer have the same epoch. A client that gets no response
//! repeats its EndTxn on a new connection, and the first copy can still arrive during the next
//! transaction. Only its connection shows that it belongs to the previous one.

use wire::Str;

use crate::request::AddPartitions;
use crate::state::State;
use crate::transaction::ProducerIdAndEpoch;

/// The newest connections on which a producer's requests were accepted. The broker numbers them in the
/// order of their creation. They do not outlive its process, so this is not stored.
#[derive(Debug)]
pub(crate) struct Connections {
    producer: ProducerIdAndEpoch,
    add: u64,
    end: u64,
    /// The connection of the last accepted commit.
    commit: Option<u64>,
    /// Whether the producer has tried to begin another transaction since that commit.
    has_attempted_next: bool,
}

impl Connections {
    /// Records an accepted EndTxn.
    pub(crate) fn on_end(&mut self, connection: u64, commits: bool) {
        self.end = self.end.max(connection);
        if commits {
            self.commit = (connection == self.end).then_some(connection);
            self.has_attempted_next = false;
        }
    }

    /// Records an attempt to add partitions. Only on the commit's own connection is it certain that
    /// the client sent it after the commit, and so for a new transaction.
    pub(crate) fn on_add(&mut self, request: &AddPartitions, is_accepted: bool) {
        if is_accepted {
            self.add = self.add.max(request.connection);
        }
        self.has_attempted_next |= self.producer == request.producer
            && self.commit == Some(request.connection)
            && !request.client_version.bumps_epoch();
    }

    /// Whether an abort is for a transaction after the committed one.
    pub(crate) fn has_attempted_next(&self, producer: ProducerIdAndEpoch) -> bool {
        self.producer == producer && self.has_attempted_next
    }

    /// Forgets the last commit, since another coordinator may have accepted later ones.
    pub(crate) fn forget_commit(&mut self) {
        (self.commit, self.has_attempted_next) = (None, false);
    }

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
        let new = Connections { producer, add: 0, end: 0, commit: None, has_attempted_next: false };
        Some(entry.connections.get_or_insert(new))
    }
}
