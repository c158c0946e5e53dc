//! Leader epoch histories.

use std::ops::Range;

use replica::EpochEntry;

use crate::Segments;

/// The entries of `history` that have offsets in the range, the first one cut to it.
pub fn epochs_between(history: &[EpochEntry], offsets: Range<i64>) -> Vec<EpochEntry> {
    let first = history.partition_point(|entry| entry.start_offset <= offsets.start);
    let entries = history[first.saturating_sub(1)..].iter();
    entries
        .take_while(|entry| entry.start_offset < offsets.end)
        .map(|entry| EpochEntry { start_offset: entry.start_offset.max(offsets.start), ..*entry })
        .collect()
}

/// Extends a history that begins above the log start with the epochs of the remote segments. That
/// is the state after a corrupt leader epoch checkpoint was rebuilt from the local segments.
/// Returns `None` if there is nothing to add.
pub fn restore_epochs(
    segments: &Segments,
    history: &[EpochEntry],
    log_start: i64,
) -> Option<Vec<EpochEntry>> {
    let mut restored = history.to_vec();
    while let Some(&first) = restored.first().filter(|first| first.start_offset > log_start) {
        let offset = first.start_offset - 1;
        let candidates = segments.finished().filter_map(|segment| {
            let epoch = segment.epoch_at(offset).filter(|epoch| *epoch <= first.epoch)?;
            (segment.start_offset..segment.next_offset)
                .contains(&offset)
                .then_some((epoch, segment))
        });
        let Some((epoch, segment)) = candidates.max_by_key(|(epoch, _)| *epoch) else { break };
        let earlier = epochs_between(&segment.epochs, log_start..first.start_offset);
        if earlier.first().is_none_or(|entry| entry.start_offset >= first.start_offset) {
            break;
        }
        restored.splice(..usize::from(epoch == first.epoch), earlier);
    }
    (restored != history).then_some(restored)
}

/// Ranges outside of which two histories give each offset the same epoch.
pub(crate) fn differences(old: &[EpochEntry], new: &[EpochEntry]) -> Vec<Range<i64>> {
    let start =
        |history: &[EpochEntry], at: usize| history.get(at).map_or(i64::MAX, |it| it.start_offset);
    let front = start(old, 0).min(start(new, 0))..start(old, 0).max(start(new, 0));
    let [old, new] = [old, new].map(|history| epochs_between(history, front.end..i64::MAX));
    let same = old.iter().zip(&new).take_while(|(old, new)| old == new).count();
    let back = start(&old, same).min(start(&new, same))..i64::MAX;
    [front, back].into_iter().filter(|range| !range.is_empty()).collect()
}
