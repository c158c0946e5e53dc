//! Claims, markers, and who may use a store.

use std::time::Duration;

use wire::{Uuid, Writer};

use super::{PARTITION, segment};
use crate::owner::{self, Candidate, Claim, Marker, Refusal, Standing, Step, Verdict};
use crate::{Catalog, Event, Position};

/// What version 1 wrote. It must stay readable.
pub(super) const MARKER: &str = r#"{"answers":"AgICAgICAgICAgICAgICAg","checkIntervalMs":1000,
    "claim":"AQEBAQEBAQEBAQEBAQEBAQ","offset":7,"version":1}"#;

fn marker() -> Marker {
    let (token, answers) = (Uuid([1; 16]), Some(Uuid([2; 16])));
    Marker { token, offset: 7, answers, check_interval: Duration::from_secs(1) }
}

#[test]
fn a_marker_is_read_as_it_was_written() {
    assert_eq!(Marker::decode(MARKER.as_bytes()), Ok(marker()));
    assert_eq!(Marker::decode(&marker().encode()), Ok(marker()));
    let later = Marker::decode(br#"{"version":2}"#).unwrap_err();
    assert_eq!(later.to_string(), "marker version 2 is not supported");
}

#[test]
fn a_store_is_claimed_only_at_its_location_and_with_a_known_claim() {
    let found = |is_known| Some(Ok((marker(), is_known)));
    for (bound, found, expected) in [
        (None, None, Verdict::Unclaimed),
        (None, found(true), Verdict::Claimed(marker())),
        (Some("a"), found(true), Verdict::Claimed(marker())),
        (Some("b"), found(true), Verdict::Refused(Refusal::Elsewhere("b".to_owned()))),
        (Some("a"), None, Verdict::Refused(Refusal::NoMarker)),
        (Some("a"), found(false), Verdict::Refused(Refusal::Outdated)),
        (None, found(false), Verdict::Refused(Refusal::Outdated)),
    ] {
        assert_eq!(Verdict::of("a", bound, found), expected);
    }
}

#[test]
fn a_broker_owns_a_store_once_its_challenge_is_answered_or_has_timed_out() {
    let (answered, open, at) = (Uuid([2; 16]), Uuid([3; 16]), Duration::from_secs);
    for (standing, challenge, has_changed, now, expected) in [
        (Standing::Starting, answered, false, 99, Step::Challenge),
        (Standing::Refused, answered, false, 99, Step::Challenge),
        (Standing::Challenging(open, at(5)), open, false, 7, Step::Wait),
        (Standing::Challenging(open, at(5)), open, false, 8, Step::Claim),
        (Standing::Challenging(answered, at(5)), answered, false, 5, Step::Own),
        (Standing::Owner, answered, false, 99, Step::Own),
        (Standing::Owner, answered, true, 99, Step::Claim),
        (Standing::Owner, open, false, 99, Step::Claim),
    ] {
        let broker = Candidate { has_changed, is_copy: false };
        assert_eq!(standing.next(&marker(), Some(challenge), broker, at(now)), expected);
    }
}

#[test]
fn a_copy_owns_a_store_only_after_an_answer_to_its_challenge_or_a_later_one() {
    let (answered, open, at) = (Uuid([2; 16]), Uuid([3; 16]), Duration::from_secs);
    let copy = Candidate { has_changed: false, is_copy: true };
    for (standing, challenge, now, expected) in [
        (Standing::Starting, Some(answered), 99, Step::Challenge),
        (Standing::Challenging(open, at(5)), Some(open), 7, Step::Wait),
        (Standing::Challenging(open, at(5)), Some(open), 8, Step::Yield(open)),
        (Standing::Challenging(open, at(5)), Some(answered), 5, Step::Own),
        (Standing::Unanswered(open), Some(open), 99, Step::Yield(open)),
        (Standing::Unanswered(open), None, 99, Step::Yield(open)),
        (Standing::Unanswered(open), Some(answered), 99, Step::Own),
        (Standing::Unanswered(answered), Some(open), 99, Step::Own),
    ] {
        assert_eq!(standing.next(&marker(), challenge, copy, at(now)), expected);
    }
}

#[test]
fn a_dispute_ends_an_hour_after_its_last_renewal() {
    let stored = owner::dispute(1_000);
    assert_eq!(&stored[..], b"1000");
    assert!(owner::is_disputed(&stored, 0) && owner::is_disputed(&stored, 3_600_999));
    assert!(!owner::is_disputed(&stored, 3_601_000));
    assert!(owner::is_disputed(b"damaged", 3_601_000));
}

#[test]
fn the_first_location_counts_until_another_is_adopted() {
    let mut catalog = Catalog::default();
    for (location, is_adoption, expected) in [
        (None, false, None),
        (Some("a"), false, Some("a")),
        (Some("b"), false, Some("a")),
        (None, false, Some("a")),
        (Some("b"), true, Some("b")),
    ] {
        let claim =
            Claim { location: location.map(str::to_owned), is_adoption, ..Claim::default() };
        catalog.apply(3, Event::decode(Event::Claim(claim).encode().unwrap()).unwrap().unwrap());
        assert_eq!(Catalog::decode(&catalog.encode().unwrap()).as_ref(), Ok(&catalog));
        assert_eq!(catalog.binding().and_then(|claim| claim.location.as_deref()), expected);
    }
    catalog.reset(3, 0);
    assert_eq!(catalog.binding(), None);
}

#[test]
fn a_snapshot_of_version_1_is_read() {
    let (event, mut writer) = (Event::Add(segment(1, 0, 10, &[(0, 0)])), Writer::contiguous());
    writer.i16(1);
    writer.uuid(Uuid([9; 16]));
    // One position: source, offset, epoch.
    writer.u32(1);
    writer.i32(4);
    writer.i64(2);
    writer.i32(0);
    // One partition: ID, source, the time of its first event, and one segment.
    writer.u32(1);
    writer.uuid(PARTITION.0);
    writer.i32(PARTITION.1);
    writer.i32(4);
    writer.i64(1_000);
    writer.u32(1);
    writer.bytes(&event.encode().unwrap(), true).unwrap();
    let mut bytes = writer.into_bytes().to_vec();
    bytes.extend(records::crc32c(&bytes).to_be_bytes());
    let mut expected = Catalog::new(Uuid([9; 16]));
    expected.set_position(4, Position { offset: 2, epoch: 0 });
    expected.apply(4, event);
    assert_eq!(Catalog::decode(&bytes), Ok(expected));
}
