//! Incremental fetch sessions (KIP-227): a request names only the partitions that have changed.

use super::fetch::LeaderFetch;

/// The epoch of a full request without a session.
const NO_SESSION: i32 = -1;
/// The epoch of a full request that ends the session with its id, if any, and starts a new one.
const NEW_SESSION: i32 = 0;

/// The partition changes in a fetch request.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct FetchDelta {
    pub(super) session_id: i32,
    pub(super) session_epoch: i32,
    pub(super) changed: LeaderFetch,
    pub(super) forgotten: LeaderFetch,
}

impl FetchDelta {
    pub(super) fn without_session(wanted: &LeaderFetch) -> Self {
        Self { session_epoch: NO_SESSION, changed: wanted.clone(), ..Self::default() }
    }
}

/// The session with one leader.
#[derive(Debug, Default)]
pub(super) struct FetchSession {
    id: i32,
    /// The epoch of the next request.
    epoch: i32,
    /// The partitions in the leader's session cache.
    partitions: LeaderFetch,
}

impl FetchSession {
    /// Returns the next request.
    pub(super) fn next(&mut self, wanted: &LeaderFetch) -> FetchDelta {
        // A leader omits unchanged partitions, and identifies a topic by its id.
        let is_outdated = wanted.iter().any(|(at, now)| {
            let known = self.partitions.get(at);
            known.is_some_and(|known| now.needs_answer || known.topic_id != now.topic_id)
        });
        if is_outdated {
            self.restart();
        }
        let mut forgotten = std::mem::replace(&mut self.partitions, wanted.clone());
        let mut changed = wanted.clone();
        changed.retain(|at, now| {
            let known = forgotten.remove(at).map(|known| (known.offset, known.leader_epoch));
            known != Some((now.offset, now.leader_epoch))
        });
        FetchDelta { session_id: self.id, session_epoch: self.epoch, changed, forgotten }
    }

    /// Advances the session after a response. Its id is 0 if the leader keeps no session.
    pub(super) fn answered(&mut self, id: i32) {
        self.id = id;
        match id {
            0 => self.restart(),
            _ => self.epoch = self.epoch.checked_add(1).unwrap_or(1),
        }
    }

    /// Makes the next request a full one.
    pub(super) fn restart(&mut self) {
        self.epoch = NEW_SESSION;
        self.partitions.clear();
    }
}

#[cfg(test)]
mod tests {
    use wire::{Str, Uuid};

    use super::super::fetch::PartitionFetch;
    use super::*;

    fn at(offsets: &[(i32, i64)]) -> LeaderFetch {
        let fetch = |&(partition, offset)| {
            let topic_id = Uuid::ZERO;
            let wanted = PartitionFetch {
                topic_id,
                offset,
                leader_epoch: 0,
                needs_answer: false,
                is_behind: false,
                is_follower: false,
            };
            ((Str::from("t"), partition), wanted)
        };
        offsets.iter().map(fetch).collect()
    }

    #[test]
    fn only_changes_are_sent_until_the_session_restarts() {
        let mut session = FetchSession::default();
        let first = at(&[(0, 0), (1, 0), (2, 0)]);
        assert_eq!(session.next(&first), FetchDelta { changed: first, ..FetchDelta::default() });
        session.answered(7);
        let second = at(&[(0, 0), (1, 5), (3, 0)]);
        let (changed, forgotten) = (at(&[(1, 5), (3, 0)]), at(&[(2, 0)]));
        let expected = FetchDelta { session_id: 7, session_epoch: 1, changed, forgotten };
        assert_eq!(session.next(&second), expected);
        session.restart();
        let expected = FetchDelta { session_id: 7, changed: second.clone(), ..Default::default() };
        assert_eq!(session.next(&second), expected);
        session.answered(0);
        assert_eq!(session.next(&second), FetchDelta { changed: second, ..FetchDelta::default() });
    }
}
