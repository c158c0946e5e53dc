//! The pass of recovery over one segment: rebuilds its indexes, and decides about each corrupt batch.
//!
//! | The batch | Then |
//! |---|---|
//! | May not have been synced, and has a sector of zeros | A torn end: it is cut off, with all behind it |
//! | Has only a wrong length, magic byte, offset or epoch, and the rest proves it | It is repaired |
//! | Is the end of the log, and cut short or to be had from another replica | It is cut off |
//! | Any other | Damage: it stays with all behind it, and is not served |

use std::sync::Arc;

use records::BatchView;
use replica::{AbortedTransaction, ProducerStates};

use crate::log::append::marker_of;
use crate::log::known::Known;
use crate::log::recovery::{Recovery, cut_file};
use crate::log::reframe;
use crate::log::resume::Resume;
use crate::log::torn::Claim;
use crate::segment::active::Active;
use crate::segment::index::IndexEntry;
use crate::segment::offset_index::OffsetEntry;
use crate::segment::rot::{self, Flaw};
use crate::segment::time_index::TimeEntry;
use crate::segment::walk::{Walk, Walked};
use crate::segment::{Segment, txn_index};
use crate::{Error, SegmentFile};

/// What becomes of a corrupt batch.
enum Verdict {
    CutOff,
    Repaired,
    Damage(Flaw),
}

pub(super) struct Pass<'a> {
    old: &'a Arc<Segment>,
    known: &'a Known,
    /// The base offset of the segment after this one.
    next_segment: Option<i64>,
    segment: Arc<Segment>,
    active: Active,
    position: u32,
    next_offset: i64,
    /// Leader epoch of the last batch.
    epoch: i32,
    /// Whether the batch at the present position has its index entry.
    indexed: bool,
    /// Whether a refill has to replace the segment. Its offset index then ends before the damage, where
    /// every load finds it.
    needs_refill: bool,
    /// The position of the last repair, which is not tried twice.
    repaired: Option<u32>,
    /// The transactions that were open at damage, by producer ID and first offset.
    in_doubt: Vec<(i64, i64)>,
    aborted: Vec<AbortedTransaction>,
    aborted_changed: bool,
}

impl<'a> Pass<'a> {
    pub(super) fn begin(
        old: &'a Arc<Segment>,
        known: &'a Known,
        next_segment: Option<i64>,
        resume: Option<Resume>,
        start: i64,
        epoch: i32,
    ) -> Result<Self, Error> {
        let (offsets, times) =
            resume.as_ref().map_or((0, 0), |resume| (resume.offsets, resume.times));
        cut_file(old, SegmentFile::OffsetIndex, u64::from(offsets) * OffsetEntry::SIZE as u64)?;
        cut_file(old, SegmentFile::TimeIndex, u64::from(times) * TimeEntry::SIZE as u64)?;
        let (mut aborted, mut aborted_changed) = match txn_index::read(old) {
            Err(Error::Corrupt { .. }) => (Vec::new(), true),
            aborted => (aborted?, false),
        };
        let before = aborted.len();
        aborted.retain(|entry| entry.last_offset < start);
        aborted_changed |= aborted.len() != before;
        let (home, base_offset) = (old.home.clone(), old.base_offset);
        let segment = Arc::new(Segment::with_entries(home, base_offset, offsets, times));
        let mut active = known.new_active(base_offset);
        if let Some(resume) = &resume {
            active.largest = Some(resume.largest);
            segment.set_largest_timestamp(resume.largest.timestamp);
        }
        Ok(Self {
            old,
            known,
            next_segment,
            segment,
            active,
            position: resume.as_ref().map_or(0, |resume| resume.position),
            next_offset: start,
            epoch,
            indexed: resume.is_some(),
            needs_refill: false,
            repaired: None,
            in_doubt: Vec::new(),
            aborted_changed,
            aborted,
        })
    }

    fn walk(&self) -> Walk<'a> {
        let synced_offset = self.known.synced_offset();
        let mut walk = Walk::for_recovery(self.old, self.next_segment, self.epoch, synced_offset);
        walk.go_to(self.position, self.next_offset);
        walk
    }

    /// Applies each batch. Returns false if the log ends before the end of the segment.
    pub(super) fn run(&mut self, state: &mut Recovery<'_>) -> Result<bool, Error> {
        let mut walk = self.walk();
        // The damage since the last intact batch. It has no offsets of its own if the log ends there.
        let mut damage = Vec::new();
        let whole = loop {
            let reason = match walk.step()? {
                None | Some(Walked::Known(_)) => break true,
                Some(Walked::Intact(_, batch)) if self.is_stale(&batch) => {
                    self.report("the leader epoch is lower than the preceding one");
                    break false;
                }
                Some(Walked::Intact(_, batch)) => {
                    damage.drain(..).try_for_each(|flaw| self.keep(flaw, state))?;
                    self.take_in(&batch, state)?;
                    continue;
                }
                Some(Walked::Corrupt(reason)) => reason,
            };
            match self.judge(&mut walk, &reason)? {
                Verdict::CutOff => {
                    self.report(&reason);
                    break false;
                }
                Verdict::Repaired => walk = self.walk(),
                Verdict::Damage(flaw) => {
                    self.position = flaw.stretch.end;
                    damage.push(flaw);
                }
            }
        };
        match damage.first() {
            Some(first) if !whole => self.position = first.stretch.position,
            _ => damage.into_iter().try_for_each(|flaw| self.keep(flaw, state))?,
        }
        if let Some(producers) = &mut state.producers {
            forget_transactions(producers, &self.in_doubt);
        }
        Ok(whole)
    }

    /// A lower epoch after a higher one is truncated data that a power loss restored after newer
    /// writes.
    fn is_stale(&self, batch: &BatchView<'_>) -> bool {
        let known = self.known;
        batch.partition_leader_epoch() < self.epoch
            && (!known.is_replica || known.is_replicated && known.may_be_torn_at(self.next_offset))
    }

    fn judge(&mut self, walk: &mut Walk<'_>, reason: &str) -> Result<Verdict, Error> {
        let (known, position, offset) = (self.known, self.position, self.next_offset);
        if !known.is_replica {
            return Ok(Verdict::CutOff);
        }
        let may_be_torn = known.may_be_torn_at(offset);
        let claim = Claim::read(self.old, position)?;
        if may_be_torn
            && !known.was_killed
            && claim.has_unwritten_sector(self.old, position, offset)?
        {
            return Ok(Verdict::CutOff);
        }
        let mut flaw = walk.skip_flaw(reason.to_owned())?;
        let is_last = flaw.stretch.end == self.old.size();
        let ends_log = is_last && self.next_segment.is_none();
        if ends_log {
            flaw.offsets.end = match known.synced_offset() {
                synced if synced > offset => synced,
                _ if known.is_replicated => offset,
                _ => offset.saturating_add(claim.offsets),
            };
        }
        if self.repair(&flaw)? {
            return Ok(Verdict::Repaired);
        }
        let is_cut_off = if ends_log {
            let has_offsets = !flaw.offsets.is_empty() && self.old.can_hold(flaw.offsets.end - 1);
            known.is_replicated || claim.is_cut_short || !has_offsets
        } else if is_last {
            claim.is_cut_short && known.ends_at_gap(offset)
        } else {
            // What looks like a batch within a torn write is the value of one of its records.
            claim.is_cut_short && may_be_torn
        };
        Ok(if is_cut_off { Verdict::CutOff } else { Verdict::Damage(flaw) })
    }

    fn repair(&mut self, flaw: &Flaw) -> Result<bool, Error> {
        let position = self.position;
        if self.repaired.replace(position) == Some(position) {
            return Ok(false);
        }
        let Some(batch) = reframe::restored(self.old, flaw.stretch, &flaw.offsets)? else {
            return Ok(false);
        };
        self.old.patch(position.into(), &batch)?;
        self.old.log().sync()?;
        let path = self.old.log().path();
        tracing::error!(
            "{} was corrupt at byte {position}: repaired the batch header",
            path.display()
        );
        Ok(true)
    }

    fn keep(&mut self, flaw: Flaw, state: &mut Recovery<'_>) -> Result<(), Error> {
        self.needs_refill |=
            self.known.is_replicated || rot::may_be_marker(self.old, flaw.stretch)?;
        if let Some(producers) = state.producers.as_ref().filter(|_| self.needs_refill) {
            self.in_doubt.extend(open_transactions(producers));
        }
        self.indexed = false;
        self.position = flaw.stretch.end;
        if self.position == self.old.size() {
            self.next_offset = flaw.offsets.end;
        }
        rot::note(&self.segment, flaw);
        state.keeps_damage = true;
        Ok(())
    }

    fn report(&self, reason: &str) {
        let error = Error::corrupt(self.old.log().path(), self.position.into(), reason);
        if self.known.may_be_torn_at(self.next_offset) {
            tracing::debug!("{error}");
        } else {
            tracing::warn!("{error}");
        }
    }

    fn take_in(&mut self, batch: &BatchView<'_>, state: &mut Recovery<'_>) -> Result<(), Error> {
        let interval = if std::mem::take(&mut self.indexed) || self.needs_refill {
            // If the entry is there, counting begins with this batch.
            u32::MAX
        } else {
            self.known.settings.index_interval_bytes
        };
        self.active.appended(&self.segment, batch, self.position, interval)?;
        state.note_epoch(batch);
        if let Some(producers) = &mut state.producers {
            match marker_of(batch) {
                Ok(Some(marker)) => {
                    let completed = producers.complete(batch, marker);
                    let aborted = completed.and_then(|completed| completed.aborted());
                    self.aborted_changed |= aborted.is_some();
                    self.aborted.extend(aborted);
                }
                _ => producers.append(batch),
            }
        }
        self.epoch = batch.partition_leader_epoch();
        self.segment.note_recent(batch.base_offset(), self.position);
        self.position += batch.size() as u32;
        self.next_offset = batch.next_offset();
        Ok(())
    }

    /// Returns the recovered segment, its writer state and its end offset.
    pub(super) fn finish(self, whole: bool) -> Result<(Arc<Segment>, Active, i64), Error> {
        if !whole {
            self.segment.unshare()?;
            self.segment.log().set_len(self.position.into())?;
        }
        if self.aborted_changed {
            txn_index::rewrite(&self.segment, &self.aborted)?;
        }
        self.segment.set_has_aborted(!self.aborted.is_empty());
        self.segment.publish(self.next_offset, self.position);
        self.old.close_files();
        Ok((self.segment, self.active, self.next_offset))
    }
}

/// The producer ID and the first offset of each open transaction.
pub(super) fn open_transactions(producers: &ProducerStates) -> Vec<(i64, i64)> {
    let all = producers.active();
    all.filter_map(|it| Some((it.producer_id, it.current_txn_first_offset?))).collect()
}

/// Forgets the producers of those `transactions` that are still open, since their markers may be among
/// missing records. The refill of these [passes on](super::inheritance) the true state.
pub(super) fn forget_transactions(producers: &mut ProducerStates, transactions: &[(i64, i64)]) {
    if !transactions.is_empty() {
        let kept = producers
            .snapshot()
            .filter(|it| !transactions.contains(&(it.producer_id, it.current_txn_first_offset)));
        *producers = ProducerStates::from_snapshot(Vec::from_iter(kept), producers.end_offset());
    }
}
