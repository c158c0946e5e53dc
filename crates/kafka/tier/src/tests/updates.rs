//! A remote log follows its segments at a cost that does not depend on their number.

use std::sync::Arc;

use super::*;
use crate::{Cleaned, Piece, RemoteLog, epochs_between};

#[test]
fn an_updated_log_equals_a_new_one() {
    let histories = [history(&[(0, 0), (1, 90), (3, 150)]), history(&[(0, 0), (2, 70)]), vec![]];
    for mut seed in 0..100 {
        let mut random = |bound| below(&mut seed, bound) as i64;
        let (mut all, mut log, mut own) = (Segments::default(), RemoteLog::default(), vec![]);
        for _ in 0..100 {
            let (id, start) = (random(30) as u8, random(200));
            let mut new = segment(id, start, start + 1 + random(20), &[]);
            new.epochs = epochs_between(&histories[random(2) as usize], new.offsets());
            new.cleaned = (random(4) == 0).then_some(Cleaned {
                leader_epoch: 0,
                generation: id.into(),
                clean_offset: 0,
            });
            match random(5) {
                0 => own = epochs_between(&histories[random(3) as usize], start / 2..start + 99),
                1 => all.remove(new.id),
                _ => all.add(Arc::new(new)),
            }
            log = log.updated(&all, &own).unwrap();
            assert_eq!(log, RemoteLog::new(&all, &own));
            let size = |piece: &Piece| piece.size_below(150);
            assert_eq!(log.size_in(start..150), log.pieces_in(start..150).map(size).sum::<u64>());
            let missing = (start..150).filter(|offset| log.piece_at(*offset).is_none());
            assert!(log.gaps(start..150).into_iter().flatten().eq(missing));
        }
    }
}

#[test]
fn an_upload_a_deletion_and_a_new_leader_copy_nothing_of_a_long_history() {
    let numbered = |at: i64| RemoteSegment {
        id: Uuid((at as u128).to_be_bytes()),
        ..segment(0, at, at + 1, &[(0, at)])
    };
    let before = segments((0..20_000).map(numbered));
    let log = RemoteLog::new(&before, &history(&[(0, 0)]));
    let references = || before.iter().map(Arc::strong_count).sum::<usize>();
    let (count, mut after) = (references(), before.clone());
    after.add(Arc::new(numbered(20_000)));
    after.remove(numbered(0).id);
    let updated = log.updated(&after, &history(&[(0, 1), (1, 20_001)])).unwrap();
    assert!(references() - count < 20);
    assert_eq!((updated.first_uncopied(0), updated.first_uncopied(1)), (0, 20_001));
}
