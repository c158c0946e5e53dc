//! If a member of a share group keeps a record without acknowledging it, the record is delivered
//! again after its lock expires, while the member is still alive. A restarted node knows no locks,
//! and members release their records when they leave. So only the time between these events can
//! prove it.

use std::time::Duration;

use super::{Case, Violation};
use crate::history::{Event, Partition, Verdict};
use crate::workload::share_group::LOCK;

const NAME: &str = "a record whose lock ended comes back";

/// Members fetch again and again, so this time is long enough.
const SOON: Duration = Duration::from_secs(6);

/// The number of deliveries after which the broker may have given up the record instead.
const MANY: i16 = 5;

/// The records that a member had: group, partition, offsets, and start time.
type Acquisition<'a> = (&'a str, &'a Partition, (i64, i64), Duration);

pub(super) fn check(case: &Case<'_>, found: &mut Vec<Violation>) {
    let mut events = case.events();
    let end = events.find(|(_, event)| matches!(event, Event::Phase("end")));
    let Some((end, _)) = end else { return };
    let served_since = case
        .events()
        .filter(|(at, event)| *at < end && matches!(event, Event::Up | Event::Down(_)))
        .map(|(at, _)| at)
        .max()
        .unwrap_or_default();
    let (mut loans, mut forgotten): (Vec<Acquisition<'_>>, Vec<Acquisition<'_>>) =
        (Vec::new(), Vec::new());
    for (_, event) in case.events() {
        let Event::Acquired {
            group,
            partition,
            offsets,
            asked_at,
            from,
            verdict,
            delivery_count,
            ..
        } = event
        else {
            continue;
        };
        let loan = (group.as_str(), partition, *offsets, *from);
        loans.push(loan);
        let has_to_come_back = *asked_at > served_since
            && *from + LOCK + SOON < end
            && *delivery_count < MANY
            // A node that leads no more may have lent what somebody else is done with.
            && !case.may_be_old(*from)
            && !case.may_delete(partition)
            && !case.is_compacted(partition)
            && !case.is_rotten(partition);
        if *verdict == Verdict::Nothing && has_to_come_back {
            forgotten.push(loan);
        }
    }
    for (group, partition, (first, last), from) in forgotten {
        let again = |offset: i64| {
            loans.iter().any(|(of, at, offsets, since)| {
                *of == group
                    && *at == partition
                    && (from < *since && *since < end)
                    && (offsets.0..=offsets.1).contains(&offset)
            })
        };
        if let Some(offset) = (first..=last).find(|offset| !again(*offset)) {
            let what = format!("{group}: {offset}, with a member at {from:?}, is nobody's since");
            let partition = Some(partition.clone());
            found.push(Violation { invariant: NAME, what, partition, at: from + LOCK });
        }
    }
}
