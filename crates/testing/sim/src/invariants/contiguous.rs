//! Offsets grow by one from record to record, from the start of the log to its end. Only compaction
//! may leave gaps, and a log that has lost its end jumps over the offsets that it may have used.

use super::{Case, Violation};

const NAME: &str = "offsets have no holes and no repetitions";

pub(super) fn check(case: &Case<'_>, found: &mut Vec<Violation>) {
    for kept in case.kept {
        let skips = case.may_skip(&kept.partition);
        // Skips ranges that cannot be read.
        let whole = |next: i64| {
            let within = |(first, last): &&(i64, i64)| (*first..=*last).contains(&next);
            kept.holes.iter().find(within).map_or(next, |(_, last)| last + 1)
        };
        let is_jump = |from: i64, to: i64| {
            to - from >= system_topics::origin::SMALLEST_GAP && case.may_lose(&kept.partition)
        };
        let mut next = if case.may_delete(&kept.partition) || skips {
            kept.first_offset()
        } else {
            kept.log_start
        };
        for seen in &kept.records {
            if seen.offset > next {
                next = whole(next);
            }
            if seen.offset < next || (seen.offset > next && !skips && !is_jump(next, seen.offset)) {
                let what = format!("offset {} comes where {next} is due", seen.offset);
                found.push(kept.violation(NAME, what));
            }
            next = seen.offset + 1;
        }
        next = whole(next);
        if next > kept.end || (next < kept.end && !skips && !is_jump(next, kept.end)) {
            let what = format!("records end before {next}, the log at {}", kept.end);
            found.push(kept.violation(NAME, what));
        }
    }
}
