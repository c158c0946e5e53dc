//! Readers get only records that were sent and not refused, with their complete content.

use super::{Case, Violation};
use crate::history::{Event, Status};

const NAME: &str = "nothing is invented";

pub(super) fn check(case: &Case<'_>, found: &mut Vec<Violation>) {
    for (at, event) in case.events() {
        let Event::Read { partition, seen, .. } = event else { continue };
        for record in seen {
            if let Err(what) = &record.record {
                let what = format!("offset {}: {what}", record.offset);
                found.push(Violation {
                    invariant: NAME,
                    what,
                    partition: Some(partition.clone()),
                    at,
                });
            }
        }
    }
    for kept in case.kept {
        for record in &kept.records {
            let wrong = match &record.record {
                Err(what) => Some(what.clone()),
                Ok(id) if case.history.sent[*id as usize].status == Status::Refused => {
                    Some(format!("{id} is there, though it was refused"))
                }
                Ok(_) => None,
            };
            if let Some(what) = wrong {
                found.push(kept.violation(NAME, format!("offset {}: {what}", record.offset)));
            }
        }
    }
}
