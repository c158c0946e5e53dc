//! The partitions of one fetcher, and what of them its next request has to name.

use std::collections::{BTreeSet, HashMap, HashSet};

use env::Instant;
use wire::Uuid;
use wire::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic};

use super::Key;
use super::session::Session;
use crate::error::AppendError;
use crate::partition::{FetchPosition, Following};

/// Why a partition is not fetched.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    Fetched,
    /// After a failure, until this time.
    Paused(Instant),
    /// Its log is being cut.
    Cut,
}

#[derive(Debug)]
struct Followed {
    following: Following,
    stage: Stage,
    /// What the leader was told last; `None` if the partition is not in the session.
    told: Option<FetchPosition>,
    /// Whether the next request looks at it.
    is_due: bool,
    /// Failures since it was last fetched.
    failures: u32,
}

/// The partitions of one fetcher.
///
/// **Invariant:** what a request costs depends on the partitions that changed since the last one.
#[derive(Debug, Default)]
pub(super) struct Partitions {
    followed: HashMap<Key, Followed>,
    due: Vec<Key>,
    /// To be dropped from the session.
    forgotten: HashSet<Key>,
    paused: BTreeSet<(Instant, Key)>,
    /// How many are in [`Stage::Fetched`].
    fetched: usize,
}

/// The partitions that a request names.
#[derive(Debug, Default)]
pub(super) struct Named {
    pub(super) topics: Vec<FetchTopic>,
    pub(super) forgotten: Vec<ForgottenTopic>,
    /// Left out: an earlier leader's answer still changes their logs.
    pub(super) busy: Vec<Key>,
}

impl Partitions {
    /// Fetches a partition, from its beginning under a new leader epoch on.
    pub(super) fn follow(&mut self, key: Key, following: Following) {
        self.leave(key);
        // The request names it again, which replaces what the session has of it.
        self.forgotten.remove(&key);
        let stage = Stage::Fetched;
        let followed = Followed { following, stage, told: None, is_due: true, failures: 0 };
        self.followed.insert(key, followed);
        self.due.push(key);
        self.fetched += 1;
    }

    /// Does not fetch a partition any more.
    pub(super) fn leave(&mut self, key: Key) {
        // So that it goes out of the count and out of the session.
        self.set_stage(key, Stage::Cut);
        self.followed.remove(&key);
    }

    /// The partition is not fetched until `until`.
    pub(super) fn pause(&mut self, key: Key, until: Instant) {
        self.set_stage(key, Stage::Paused(until));
        if self.followed.contains_key(&key) {
            self.paused.insert((until, key));
        }
    }

    /// The partition is not fetched until its log is cut.
    pub(super) fn cut(&mut self, key: Key) {
        self.set_stage(key, Stage::Cut);
    }

    /// The partition whose log was being cut, if it is still followed under that epoch.
    pub(super) fn being_cut(&self, key: Key, leader_epoch: i32) -> Option<&Following> {
        let followed = self.followed.get(&key).filter(|followed| followed.stage == Stage::Cut)?;
        (followed.following.leader_epoch() == leader_epoch).then_some(&followed.following)
    }

    /// The partition is fetched again.
    pub(super) fn resume(&mut self, key: Key) {
        self.set_stage(key, Stage::Fetched);
        self.look_at(key);
    }

    /// Fetches those again whose pause is over.
    pub(super) fn resume_paused(&mut self, now: Instant) {
        while let Some((until, key)) = self.paused.pop_first() {
            if until > now {
                self.paused.insert((until, key));
                return;
            }
            if self.followed.get(&key).is_some_and(|f| f.stage == Stage::Paused(until)) {
                self.resume(key);
            }
        }
    }

    /// When the next pause ends.
    pub(super) fn next_resumed(&self) -> Option<Instant> {
        self.paused.first().map(|(until, _)| *until)
    }

    /// Counts a failure of a partition; how many there were since it was last fetched.
    pub(super) fn count_failure(&mut self, key: Key) -> u32 {
        let Some(followed) = self.followed.get_mut(&key) else { return 0 };
        followed.failures = followed.failures.saturating_add(1);
        followed.failures
    }

    /// Whether no partition is followed, in any stage.
    pub(super) fn is_empty(&self) -> bool {
        self.followed.is_empty()
    }

    /// Whether there is anything to fetch.
    pub(super) fn is_any_fetched(&self) -> bool {
        self.fetched > 0
    }

    /// The partition that an answer is about; `None` if it was not asked for as it is followed now.
    pub(super) fn asked(&self, key: Key) -> Option<&Following> {
        let followed = self.followed.get(&key)?;
        let is_asked = followed.stage == Stage::Fetched && followed.told.is_some();
        is_asked.then_some(&followed.following)
    }

    /// A partition was fetched; the next request names it if that has changed its log.
    pub(super) fn fetched(&mut self, key: Key) {
        if let Some(followed) = self.followed.get_mut(&key) {
            followed.failures = 0;
            self.look_at(key);
        }
    }

    /// Nobody knows what the leader knows any more.
    pub(super) fn session_lost(&mut self) {
        self.forgotten.clear();
        self.followed.values_mut().for_each(|followed| followed.told = None);
    }

    /// Names what the leader does not know yet: all partitions for a new session, else those that
    /// are new or whose position has changed.
    pub(super) fn name(&mut self, session: Session, partition_max_bytes: i32) -> Named {
        let mut due = std::mem::take(&mut self.due);
        if session.is_full() {
            due = self.followed.keys().copied().collect();
            self.session_lost();
        }
        due.sort_unstable();
        let mut named = Named::default();
        for key in due {
            let Some(followed) = self.followed.get_mut(&key) else { continue };
            followed.is_due = false;
            if followed.stage != Stage::Fetched {
                continue;
            }
            let position = match followed.following.position() {
                Ok(position) => position,
                Err(error) if error.is_of_a_cut() => {
                    named.busy.push(key);
                    continue;
                }
                Err(error) => {
                    self.give_up(key, &error);
                    continue;
                }
            };
            if followed.told.replace(position) != Some(position) {
                let leader_epoch = followed.following.leader_epoch();
                named.add(key, position, leader_epoch, partition_max_bytes);
            }
        }
        let mut forgotten: Vec<Key> = self.forgotten.drain().collect();
        forgotten.sort_unstable();
        forgotten.into_iter().for_each(|key| named.forget(key));
        named
    }

    /// Does not fetch a partition any more whose log cannot be used, or that has another leader
    /// epoch by now.
    pub(super) fn give_up(&mut self, key: Key, error: &AppendError) {
        if !matches!(error, AppendError::Fenced { .. }) {
            tracing::warn!("stopped replicating a partition until the next restart: {error}");
        }
        self.leave(key);
    }

    fn look_at(&mut self, key: Key) {
        if let Some(followed) = self.followed.get_mut(&key)
            && !std::mem::replace(&mut followed.is_due, true)
        {
            self.due.push(key);
        }
    }

    fn set_stage(&mut self, key: Key, stage: Stage) {
        let Some(followed) = self.followed.get_mut(&key) else { return };
        let before = std::mem::replace(&mut followed.stage, stage);
        self.fetched -= usize::from(before == Stage::Fetched);
        self.fetched += usize::from(stage == Stage::Fetched);
        if stage != Stage::Fetched && followed.told.take().is_some() {
            self.forgotten.insert(key);
        }
        if stage == Stage::Fetched {
            self.forgotten.remove(&key);
        }
    }
}

impl Named {
    fn add(
        &mut self,
        (topic_id, partition): Key,
        position: FetchPosition,
        leader_epoch: i32,
        partition_max_bytes: i32,
    ) {
        let partition = FetchPartition {
            partition,
            current_leader_epoch: leader_epoch,
            fetch_offset: position.offset,
            last_fetched_epoch: position.last_fetched_epoch,
            log_start_offset: position.log_start_offset,
            partition_max_bytes,
            ..FetchPartition::default()
        };
        match self.topics.last_mut().filter(|topic| topic.topic_id == topic_id) {
            Some(topic) => topic.partitions.push(partition),
            None => self.topics.push(FetchTopic {
                topic_id,
                partitions: vec![partition],
                ..FetchTopic::default()
            }),
        }
    }

    fn forget(&mut self, (topic_id, partition): (Uuid, i32)) {
        match self.forgotten.last_mut().filter(|topic| topic.topic_id == topic_id) {
            Some(topic) => topic.partitions.push(partition),
            None => self.forgotten.push(ForgottenTopic {
                topic_id,
                partitions: vec![partition],
                ..ForgottenTopic::default()
            }),
        }
    }
}
