//! The state machine of a move.

/// The state of a move's directory assignment. The controller must know the new directory before
/// the swap (KIP-858), or it would consider the replica online after that directory has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Phase {
    /// The assignment has not been sent.
    #[default]
    Copying,
    /// The assignment was sent, and the response is pending.
    Assigning,
    /// The controller has committed the assignment.
    Assigned,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Event {
    /// A chunk was copied, and more remains.
    Behind,
    /// The future log has reached the end of the current log.
    CaughtUp,
    /// The controller has committed the assignment.
    Accepted,
    /// No response will come, because a later assignment replaced this one.
    Superseded,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Step {
    /// Copy a chunk.
    Copy,
    /// Send the assignment to the controller, then copy.
    Assign,
    /// Wait for the controller or for new records, then copy.
    Wait,
    /// Promote the future log, or keep copying if it has fallen too far behind.
    Swap,
}

impl Phase {
    /// The step after an event.
    pub(crate) fn on(&mut self, event: Event) -> Step {
        match (event, &*self) {
            (Event::Behind, _) => Step::Copy,
            (Event::CaughtUp, Self::Copying) => {
                *self = Self::Assigning;
                Step::Assign
            }
            (Event::CaughtUp, Self::Assigning) => Step::Wait,
            (Event::CaughtUp, Self::Assigned) => Step::Swap,
            (Event::Accepted, _) => {
                *self = Self::Assigned;
                Step::Copy
            }
            (Event::Superseded, _) => {
                *self = Self::Copying;
                Step::Copy
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kafka_semantics_206_the_controller_is_told_before_the_copy_is_used() {
        let mut phase = Phase::default();
        assert_eq!(phase.on(Event::Behind), Step::Copy);
        assert_eq!(phase.on(Event::CaughtUp), Step::Assign);
        assert_eq!(phase.on(Event::CaughtUp), Step::Wait);
        assert_eq!(phase.on(Event::Behind), Step::Copy);
        assert_eq!(phase.on(Event::CaughtUp), Step::Wait, "it is told once");
        assert_eq!(phase.on(Event::Accepted), Step::Copy, "records may have come meanwhile");
        assert_eq!(phase.on(Event::Behind), Step::Copy);
        assert_eq!(phase.on(Event::CaughtUp), Step::Swap);
        assert_eq!(phase.on(Event::Behind), Step::Copy);
        assert_eq!(phase.on(Event::CaughtUp), Step::Swap);
    }

    #[test]
    fn a_controller_that_was_told_otherwise_is_told_again() {
        let mut phase = Phase::default();
        assert_eq!(phase.on(Event::CaughtUp), Step::Assign);
        assert_eq!(phase.on(Event::Superseded), Step::Copy);
        assert_eq!(phase.on(Event::CaughtUp), Step::Assign);
    }
}
