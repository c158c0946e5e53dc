//! The in-sync replicas (ISR) of a partition, and how the set changes.

/// A change of the ISR that a leader requests from the controller (kafka-semantics 49).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IsrProposal {
    pub leader_epoch: i32,
    /// The partition epoch that the proposal is based on.
    pub partition_epoch: i32,
    /// The complete new ISR. Each member has the epoch that its broker fetches with, -1 if unknown.
    pub isr: Vec<IsrMember>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct IsrMember {
    pub broker_id: i32,
    /// The controller compares this epoch with the broker's registration.
    pub broker_epoch: i64,
}

/// The result of a proposal for this partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AlterPartitionAnswer {
    /// The controller's state of the partition, changed by this proposal or the same already.
    Committed {
        leader_epoch: i32,
        /// The partition epoch after the change.
        partition_epoch: i32,
        isr: Vec<i32>,
    },
    /// The controller certainly did not change the ISR: `INELIGIBLE_REPLICA`,
    /// `OPERATION_NOT_ATTEMPTED`.
    NotDone,
    /// The controller rejected the change because this leader's metadata is stale, and newer
    /// metadata is on its way: `UNKNOWN_TOPIC_OR_PARTITION`, `UNKNOWN_TOPIC_ID`,
    /// `FENCED_LEADER_EPOCH`, `INVALID_UPDATE_VERSION`, `INVALID_REQUEST`, `NEW_LEADER_ELECTED`.
    AwaitMetadata,
    /// Any other error: the leader sends the proposal again.
    Failed,
}

/// The ISR of a partition as its leader knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Isr {
    /// The ISR that the controller committed last.
    committed: Vec<i32>,
    pending: Option<Pending>,
}

/// The ISR change that awaits the controller's response; there is at most one.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Pending {
    /// The replica that the proposal adds; `None` if it removes members.
    joining: Option<i32>,
    proposal: IsrProposal,
}

impl Isr {
    pub(crate) fn new(committed: Vec<i32>) -> Self {
        Self { committed, pending: None }
    }

    pub(crate) fn committed(&self) -> &[i32] {
        &self.committed
    }

    pub(crate) fn is_pending(&self) -> bool {
        self.pending.is_some()
    }

    /// Whether `broker_id` is in the maximal ISR: the committed members and the replica that a
    /// pending proposal adds. Until the controller commits a change, the larger set counts, which
    /// is safe whether the change succeeds or fails (kafka-semantics 43, 49).
    pub(crate) fn is_in_maximal(&self, broker_id: i32) -> bool {
        self.committed.contains(&broker_id) || self.joining() == Some(broker_id)
    }

    pub(crate) fn maximal_len(&self) -> usize {
        self.committed.len() + usize::from(self.joining().is_some())
    }

    pub(crate) fn begin(&mut self, joining: Option<i32>, proposal: IsrProposal) -> IsrProposal {
        self.pending = Some(Pending { joining, proposal: proposal.clone() });
        proposal
    }

    pub(crate) fn commit(&mut self, isr: Vec<i32>) {
        *self = Self::new(isr);
    }

    pub(crate) fn give_up(&mut self) {
        self.pending = None;
    }

    /// Returns the proposal that awaits the controller's response.
    pub(crate) fn proposal(&self) -> Option<&IsrProposal> {
        self.pending.as_ref().map(|pending| &pending.proposal)
    }

    fn joining(&self) -> Option<i32> {
        self.pending.as_ref().and_then(|pending| pending.joining)
    }
}
