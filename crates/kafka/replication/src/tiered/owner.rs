//! Establishes and checks that the store is this cluster's, as `tier::owner` decides.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use env::Instant;
use object_storage::ErrorKind;
use parking_lot::Mutex;
use sorting::SharedSort as _;
use tier::owner::{
    self, CHECK_INTERVAL_MAX, Candidate, Claim, Marker, Refusal, Standing, Step, Verdict,
};
use tier::{Event, ObjectKind, PartitionId};
use wire::Uuid;

use super::{Failure, Tiering};

/// The placeholder partition ID that selects the metadata partition for claims.
pub(super) const CLAIMS: PartitionId = (Uuid::ZERO, 0);
/// The pause between checks until the broker owns the store, unless the usual one is shorter.
const STARTING_INTERVAL: Duration = Duration::from_secs(1);
/// The number of partitions whose newest segment is looked up in a store without a marker.
const PROBES: usize = 8;
/// A problem that lasts is logged again after this time.
const REMINDER: Duration = Duration::from_secs(600);

#[derive(Default)]
pub(super) struct Ownership {
    standing: Mutex<Standing>,
    /// The message for operators while the broker is denied ownership.
    refusal: Mutex<Option<String>>,
    /// The same while another copy of the cluster disputes this one's ownership.
    dispute: Mutex<Option<String>>,
    /// Whether this broker has written a dispute, and not withdrawn it.
    has_disputed: AtomicBool,
    /// Whether the store was used since this broker's last claim.
    has_changed: AtomicBool,
    /// Whether the log directories were copied and have not owned the store; `None` until checked.
    is_copy: Mutex<Option<bool>>,
    /// The last claim that was found in the metadata: the topic's ID, the offset and the token.
    known: Mutex<Option<(Uuid, i64, Uuid)>>,
    /// When the last confirmation began, and its result. Locked during a confirmation.
    confirmed: tokio::sync::Mutex<Option<(Instant, Result<(), String>)>>,
}

/// The store and the metadata at one check.
struct Observed {
    verdict: Verdict,
    is_bound: bool,
    adoption_code: String,
    keys: [String; 3],
}

impl Ownership {
    /// Whether the store's owner is still unknown.
    pub(super) fn is_pending(&self) -> bool {
        matches!(*self.standing.lock(), Standing::Starting | Standing::Challenging(..))
    }

    /// Whether this broker owned the store at the last check.
    pub(super) fn is_owner(&self) -> bool {
        *self.standing.lock() == Standing::Owner
    }

    /// Whether another copy of the cluster may need the objects that this one would delete.
    pub(super) fn is_disputed(&self) -> bool {
        self.dispute.lock().is_some()
    }
}

impl Tiering {
    /// Why this broker leaves the store alone, or deletes nothing there, and what to do.
    pub fn refusal(&self) -> Option<String> {
        let refusal = self.ownership.refusal.lock().clone();
        refusal.or_else(|| self.ownership.dispute.lock().clone())
    }

    /// Must precede all that changes the store or relies on it. The marker is read after this call
    /// began; callers that wait together share one read.
    pub(super) async fn confirm_ownership(&self) -> Result<(), Failure> {
        let (asked, mut confirmed) = (self.env.now(), self.ownership.confirmed.lock().await);
        let result = match &*confirmed {
            Some((began, result)) if *began > asked => result.clone(),
            _ => confirmed.insert((self.env.now(), self.verify().await)).1.clone(),
        };
        self.ownership.has_changed.fetch_or(result.is_ok(), Ordering::Relaxed);
        result.map_err(Failure::Unconfirmed)
    }

    async fn verify(&self) -> Result<(), String> {
        if !self.ownership.is_owner() {
            return Err("this broker does not own it".to_owned());
        }
        match Box::pin(self.observe()).await.map_err(|failure| failure.to_string())? {
            Observed { verdict: Verdict::Claimed(_), is_bound: true, .. } => Ok(()),
            Observed { verdict: Verdict::Refused(refusal), .. } => Err(refusal.to_string()),
            _ => Err("it is not claimed".to_owned()),
        }
    }

    /// Claims the store, responds to challenges, and logs why either fails.
    pub(super) async fn keep_ownership(self: Arc<Self>) {
        let (origin, mut previous) = (self.env.now(), None);
        let mut logged: Option<(String, Instant)> = None;
        loop {
            let was_owner = self.ownership.is_owner();
            let problem = match self.source_of(CLAIMS) {
                Ok(_) => Box::pin(self.check_ownership(origin)).await.err(),
                Err(_) => None,
            };
            let (text, now) = (problem.as_ref().map(Failure::to_string), self.env.now());
            // One failed or damaged read is not worth a message.
            if let Some(text) = text.as_ref().filter(|_| text == previous)
                && logged.as_ref().is_none_or(|(last, at)| last != text || now > *at + REMINDER)
            {
                match problem {
                    Some(Failure::Refused { .. }) => {
                        tracing::error!("{text}");
                        *self.ownership.refusal.lock() = Some(text.clone());
                    }
                    _ => tracing::warn!("cannot check the owner of {}: {text}", self.bucket.store),
                }
                logged = Some((text.clone(), now));
            }
            if !self.ownership.standing.lock().is_refused() {
                *self.ownership.refusal.lock() = None;
            }
            logged = logged.filter(|_| text.is_some());
            previous = text;
            if !was_owner && self.ownership.is_owner() {
                tracing::info!("this cluster owns {}", self.bucket.location());
                self.due.notify_one();
            }
            let is_new = previous.is_some() && logged.is_none();
            let pause = if self.ownership.is_pending() || is_new {
                self.check_interval().min(STARTING_INTERVAL)
            } else {
                self.check_interval()
            };
            self.env.sleep(pause).await;
        }
    }

    fn check_interval(&self) -> Duration {
        self.task_interval().min(CHECK_INTERVAL_MAX)
    }

    /// `origin` is where the clock of [`Standing`] begins.
    async fn check_ownership(&self, origin: Instant) -> Result<(), Failure> {
        let is_copy = self.is_copy().await?;
        let Observed { verdict, is_bound, adoption_code, keys } = self.observe().await?;
        let [marker_key, challenge_key, dispute_key] = &keys;
        let challenge = self.read_small(challenge_key, true).await?;
        let challenge = challenge.and_then(|bytes| str::from_utf8(&bytes).ok()?.parse().ok());
        let (standing, now) = (*self.ownership.standing.lock(), self.env.now() - origin);
        let has_changed = self.ownership.has_changed.load(Ordering::Relaxed);
        let broker = Candidate { has_changed, is_copy };
        let step = match verdict {
            Verdict::Claimed(marker) => Ok(standing.next(&marker, challenge, broker, now)),
            Verdict::Unclaimed => self.probe().await?.map(|()| Step::Claim),
            Verdict::Refused(refusal) => Err(refusal),
        };
        let is_adoption = matches!(step, Err(_) | Ok(Step::Yield(_)));
        let may_adopt = self.bucket.adoption_code.as_ref() == Some(&adoption_code);
        match &step {
            // One damaged read of the marker must not stop the deletions of this cluster.
            Err(Refusal::Outdated) if !may_adopt && !is_copy && standing.is_refused() => {
                self.write_dispute(dispute_key).await;
            }
            Ok(_) => self.read_dispute(dispute_key).await?,
            Err(_) => *self.ownership.dispute.lock() = None,
        }
        match step {
            Err(refusal) if !may_adopt => {
                return Err(self.refuse(Standing::Refused, refusal, &adoption_code));
            }
            Ok(Step::Yield(own)) if !may_adopt => {
                return Err(self.refuse(
                    Standing::Unanswered(own),
                    Refusal::Copied,
                    &adoption_code,
                ));
            }
            Ok(Step::Challenge) => {
                let own = Uuid(self.env.random().uuid());
                self.bucket.quick().put(challenge_key, own.to_string().into()).await?;
                let since = self.env.now() - origin;
                *self.ownership.standing.lock() = Standing::Challenging(own, since);
                return Ok(());
            }
            Ok(Step::Wait) => return Ok(()),
            Ok(Step::Claim | Step::Yield(_)) | Err(_) => self.claim(marker_key, challenge).await?,
            Ok(Step::Own) => {}
        }
        // After the marker, so that a store that cannot be written never becomes the cluster's.
        if is_adoption || !is_bound {
            self.append_claim(Some(self.bucket.location()), is_adoption).await?;
        }
        if is_copy {
            self.record_dirs().await;
            *self.ownership.is_copy.lock() = Some(false);
        }
        if is_adoption || self.ownership.has_disputed.load(Ordering::Relaxed) {
            self.withdraw_dispute(dispute_key).await;
        }
        *self.ownership.standing.lock() = Standing::Owner;
        Ok(())
    }

    /// A failure only warns, so that the refusal is still reported.
    async fn write_dispute(&self, key: &str) {
        self.ownership.has_disputed.store(true, Ordering::Relaxed);
        if let Err(error) = self.bucket.quick().put(key, owner::dispute(self.now_ms())).await {
            tracing::warn!("cannot stop the owner of {} from deleting: {error}", self.bucket.store);
        }
    }

    /// A broker that still disputes the store writes the object again.
    async fn withdraw_dispute(&self, key: &str) {
        match self.bucket.quick().delete(key).await {
            Ok(()) => self.ownership.has_disputed.store(false, Ordering::Relaxed),
            Err(error) => tracing::warn!("cannot delete {}/{key}: {error}", self.bucket.store),
        }
    }

    async fn read_dispute(&self, key: &str) -> Result<(), Failure> {
        let stored = self.read_small(key, true).await?;
        let text = stored.filter(|it| owner::is_disputed(it, self.now_ms())).map(|_| {
            format!(
                "another copy of this cluster uses {}, so no remote segment is deleted. Stop the \
                 copy, or give it a store of its own. Deletion resumes an hour later, or when you \
                 delete the object {key}",
                self.bucket.location()
            )
        });
        let before = std::mem::replace(&mut *self.ownership.dispute.lock(), text.clone());
        if let (None, Some(text)) = (before, text) {
            tracing::error!("{text}");
        }
        Ok(())
    }

    fn refuse(&self, standing: Standing, refusal: Refusal, adoption_code: &str) -> Failure {
        *self.ownership.standing.lock() = standing;
        let prefix = &self.config.load().remote_log.storage_manager_impl_prefix;
        let setting = format!("{prefix}adopt={adoption_code}");
        Failure::Refused { location: self.bucket.location(), refusal, setting }
    }

    /// The first call records directories that are not copies, so that their copies will be known.
    async fn is_copy(&self) -> Result<bool, Failure> {
        if let Some(is_copy) = *self.ownership.is_copy.lock() {
            return Ok(is_copy);
        }
        let is_copy = self.runs_on_copy().await?;
        if !is_copy {
            self.record_dirs().await;
        }
        *self.ownership.is_copy.lock() = Some(is_copy);
        Ok(is_copy)
    }

    async fn observe(&self) -> Result<Observed, Failure> {
        let source = self.source_of(CLAIMS)?;
        self.sync(CLAIMS).await?;
        let (binding, location) = (self.metadata.binding(), self.bucket.location());
        let keys = self.bucket.layout.owner_keys(source.topic_id);
        let bytes = self.read_small(&keys[0], binding.is_none()).await?;
        let marker = match bytes.as_deref().map(Marker::decode) {
            Some(Ok(marker)) => Some(Ok((marker.clone(), self.has_claim(&marker).await?))),
            Some(Err(error)) => Some(Err(error)),
            None => None,
        };
        let bound = binding.as_ref().and_then(|claim| claim.location.as_deref());
        Ok(Observed {
            verdict: Verdict::of(&location, bound, marker),
            is_bound: bound.is_some(),
            adoption_code: owner::adoption_code(
                &location,
                binding.as_ref(),
                &bytes.unwrap_or_default(),
            ),
            keys,
        })
    }

    async fn has_claim(&self, marker: &Marker) -> Result<bool, Failure> {
        let source = self.source_of(CLAIMS)?;
        let wanted = Some((source.topic_id, marker.offset, marker.token));
        if *self.ownership.known.lock() == wanted {
            return Ok(true);
        }
        let mut is_found = false;
        let mut look = |event: Event| {
            is_found = matches!(event, Event::Claim(claim) if claim.token == marker.token);
        };
        self.read_events(source, marker.offset..marker.offset + 1, &mut look).await?;
        if is_found {
            *self.ownership.known.lock() = wanted;
        }
        Ok(is_found)
    }

    /// Checks that a store without a marker is the one that Apache Kafka, or an earlier version,
    /// has uploaded this cluster's segments to.
    async fn probe(&self) -> Result<Result<(), Refusal>, Failure> {
        self.sync_all().await?;
        let all = self.metadata.all();
        let newest = all.iter().filter_map(|(_, it)| it.finished().max_by_key(|it| it.next_offset));
        let mut newest: Vec<_> = newest.collect();
        newest.shared_sort_by_key(|segment| std::cmp::Reverse(segment.event_timestamp_ms));
        let mut result = Ok(());
        for segment in newest.into_iter().take(PROBES) {
            let key = self.bucket.key(segment, ObjectKind::Log);
            match self.bucket.quick().size(&key).await {
                Ok(_) => return Ok(Ok(())),
                Err(error) if error.is_not_found() => result = result.and(Err(key)),
                Err(error) => return Err(error.into()),
            }
        }
        Ok(result.map_err(Refusal::NoSegments))
    }

    async fn claim(&self, key: &str, answers: Option<Uuid>) -> Result<(), Failure> {
        let has_changed = self.ownership.has_changed.swap(false, Ordering::Relaxed);
        let write = async {
            let (token, offset) = self.append_claim(None, false).await?;
            let marker = Marker { token, offset, answers, check_interval: self.check_interval() };
            Ok::<_, Failure>(self.bucket.quick().put(key, marker.encode()).await?)
        };
        let result = write.await;
        self.ownership.has_changed.fetch_or(has_changed && result.is_err(), Ordering::Relaxed);
        result
    }

    /// Commits a claim, and returns its token and offset.
    async fn append_claim(
        &self,
        location: Option<String>,
        is_adoption: bool,
    ) -> Result<(Uuid, i64), Failure> {
        let (token, broker_id) = (Uuid(self.env.random().uuid()), self.node_id);
        let event_timestamp_ms = self.now_ms();
        let claim = Claim { token, broker_id, event_timestamp_ms, location, is_adoption };
        Ok((token, self.commit(self.source_of(CLAIMS)?, &[Event::Claim(claim)]).await?))
    }

    /// S3 denies the read of a missing object to a user who may not list the bucket, which Aiven's
    /// plugin does not need. That counts as missing if the object `is_optional`.
    async fn read_small(&self, key: &str, is_optional: bool) -> Result<Option<Bytes>, Failure> {
        match self.bucket.quick().get(key).await {
            Err(error) if error.is_not_found() => Ok(None),
            Err(error) if error.kind == ErrorKind::Denied && is_optional => Ok(None),
            result => Ok(Some(result?)),
        }
    }
}
