//! A corrupt batch costs only the records in that batch.

use super::{Case, Violation};

const NAME: &str = "bit rot is contained";

pub(super) fn check(case: &Case<'_>, found: &mut Vec<Violation>) {
    for kept in case.kept {
        let batches = case.rotten.get(&kept.partition).map_or(&[][..], |rot| &rot.batches);
        for (first, last) in &kept.holes {
            // If compaction removed the offsets next to a batch, they may also have belonged to the
            // corrupt batch.
            let is_explained = if case.may_skip(&kept.partition) {
                batches.iter().any(|rot| rot.offsets.0 <= *last && *first <= rot.offsets.1)
            } else {
                (*first..=*last).all(|offset| {
                    batches.iter().any(|rot| (rot.offsets.0..=rot.offsets.1).contains(&offset))
                })
            };
            if !is_explained {
                let rotten: Vec<_> = batches.iter().map(|rot| rot.offsets).collect();
                let what = format!("{first} to {last} cannot be read; rotten was {rotten:?}");
                found.push(kept.violation(NAME, what));
            }
        }
    }
}
