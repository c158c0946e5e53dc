//! The follower's side of a fetch session (KIP-227; kafka-apis 35–37).

/// Requests a new session, which replaces the one whose ID is in the request.
const INITIAL_EPOCH: i32 = 0;
const NO_SESSION: i32 = 0;

/// The fetch session with a leader. Once it is established, fetch requests are incremental.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(super) struct Session {
    pub(super) id: i32,
    pub(super) epoch: i32,
}

impl Session {
    /// Whether the next request must be a full fetch.
    pub(super) fn is_full(self) -> bool {
        self.epoch == INITIAL_EPOCH
    }

    /// Advances the session after a response with session ID `id`.
    pub(super) fn answered(&mut self, id: i32) {
        *self = match (id, self.epoch) {
            (NO_SESSION, _) => Self::default(),
            (id, i32::MAX) => Self { id, epoch: 1 },
            (id, epoch) => Self { id, epoch: epoch + 1 },
        };
    }

    /// Makes the next request start a new session, since the leader's session state is unknown.
    pub(super) fn reset(&mut self) {
        self.epoch = INITIAL_EPOCH;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn epochs_count_requests_until_something_goes_wrong() {
        let mut session = Session::default();
        assert!(session.is_full());
        session.answered(7);
        session.answered(7);
        assert_eq!(session, Session { id: 7, epoch: 2 });
        session.reset();
        assert_eq!((session.id, session.is_full()), (7, true), "it names the one to close");
        session.answered(0);
        assert_eq!(session, Session::default(), "the leader has no room for sessions");
    }
}
