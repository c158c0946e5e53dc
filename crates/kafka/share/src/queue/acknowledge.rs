//! Acknowledgements in a queue (kafka-semantics 162, 163).

use wire::Str;
use wire::queue::PUT_BACK;

use super::entry::{Cause, State};
use super::window::Queue;
use crate::partition::{AckError, Acknowledgement};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Act {
    /// Accepted, or the offset has no record.
    Finish,
    Release,
    Reject,
    Renew,
    PutBack,
}

impl Act {
    fn of_type(id: i8) -> Result<Self, AckError> {
        match id {
            0 | 1 => Ok(Self::Finish),
            2 => Ok(Self::Release),
            3 => Ok(Self::Reject),
            4 => Ok(Self::Renew),
            PUT_BACK => Ok(Self::PutBack),
            _ => Err(AckError::UnknownType),
        }
    }
}

impl Queue {
    /// Takes acknowledgements, all of them or none. Returns whether they count only when the next
    /// write is done.
    ///
    /// # Errors
    /// The records are not the member's.
    pub fn acknowledge(
        &mut self,
        member: &Str,
        acknowledgements: &[Acknowledgement],
    ) -> Result<bool, AckError> {
        let acts = self.check(member, acknowledgements)?;
        let needs_write = acts.iter().any(|(_, act)| !matches!(act, Act::Renew | Act::PutBack));
        for (offset, act) in acts {
            match act {
                Act::Finish => self.finish(offset),
                Act::Release => self.fail(offset, true),
                Act::Reject => self.discard(offset, Cause::Rejected),
                Act::Renew => {
                    let until_ms = self.lock_until_ms();
                    self.set(offset, State::Acquired { member: member.clone(), until_ms });
                }
                // An acquisition is not stored, so there is nothing to take back.
                Act::PutBack => {
                    self.entries.entry(offset).and_modify(|entry| entry.delivery_count -= 1);
                    self.place(offset);
                }
            }
        }
        Ok(needs_write)
    }

    /// The first offset that is not the member's ends the check, so a long range costs nothing.
    fn check(
        &self,
        member: &Str,
        acknowledgements: &[Acknowledgement],
    ) -> Result<Vec<(i64, Act)>, AckError> {
        // As in Kafka, offsets below the start are ignored.
        let start_offset =
            self.entries.keys().next().copied().unwrap_or_else(|| self.scan_offset());
        let mut acts: Vec<(i64, Act)> = Vec::new();
        for Acknowledgement { first_offset, last_offset, types } in acknowledgements {
            if *first_offset >= self.scan_offset() {
                return Err(AckError::NotInFlight);
            }
            for offset in start_offset.max(*first_offset)..=*last_offset {
                let place =
                    offset.checked_sub(*first_offset).and_then(|at| usize::try_from(at).ok());
                let id = if types.len() == 1 {
                    types.first()
                } else {
                    place.and_then(|at| types.get(at))
                };
                let act = Act::of_type(*id.ok_or(AckError::UnknownType)?)?;
                let is_repeated = acts.last().is_some_and(|(last, _)| *last >= offset);
                match self.owner(offset) {
                    None => return Err(AckError::OffsetNotAcquired),
                    Some(owner) if owner != member => return Err(AckError::NotOwnerOfOffset),
                    Some(_) if is_repeated => return Err(AckError::InTransition),
                    Some(_) if act == Act::Renew && !self.settings.share.renew_enabled => {
                        return Err(AckError::RenewDisabled);
                    }
                    Some(_) => acts.push((offset, act)),
                }
            }
        }
        Ok(acts)
    }
}
