//! Time zones by name, abbreviation or offset. A zone of `None` is that of a plain `timestamp`.

use jiff::Timestamp;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone};

use super::{DAY, SECOND, timestamp};
use crate::{Env, Error, Result, Type};

/// Minutes east of UTC, and the abbreviations that PostgreSQL reads as that offset.
const ABBREVIATIONS: &[(i64, &str)] = &[
    (0, "z utc gmt ut uct zulu wet"),
    (-600, "hst"),
    (-540, "akst"),
    (-480, "pst akdt"),
    (-420, "mst pdt"),
    (-360, "cst mdt"),
    (-300, "est cdt cot pet"),
    (-240, "edt ast"),
    (-210, "nst"),
    (-180, "adt brt"),
    (-150, "ndt"),
    (60, "cet bst met mez wat"),
    (120, "cest eet mest mesz ist sast"),
    (180, "eest eat idt"),
    (300, "pkt"),
    (420, "ict"),
    (480, "hkt awst myt pht"),
    (540, "jst kst"),
    (570, "acst"),
    (600, "aest"),
    (630, "acdt"),
    (660, "aedt"),
    (720, "nzst"),
    (780, "nzdt"),
];

/// Reads a value of the setting `TimeZone`, in which a plain number counts hours east of UTC.
pub(crate) fn zone(name: &str) -> Result<TimeZone> {
    let found = match name.parse::<f64>() {
        Ok(hours) if hours.is_finite() => fixed((hours * 3600.0) as i64),
        _ => named(name),
    };
    found.ok_or_else(|| {
        Error::invalid_parameter(format!("invalid value for parameter \"TimeZone\": \"{name}\""))
    })
}

/// Reads the zone in a timestamp or after `AT TIME ZONE`.
pub(super) fn find(name: &str) -> Result<TimeZone> {
    let is_name = |word: &str| word.eq_ignore_ascii_case(name);
    let found = match ABBREVIATIONS.iter().find(|(_, words)| words.split(' ').any(is_name)) {
        Some((minutes, _)) => fixed(minutes * 60),
        None => named(name),
    };
    found.ok_or_else(|| Error::invalid_parameter(format!("time zone \"{name}\" not recognized")))
}

/// Finds a zone of the machine's database, or reads a POSIX one, whose offset counts westward.
fn named(name: &str) -> Option<TimeZone> {
    if name.eq_ignore_ascii_case("utc") {
        return Some(TimeZone::UTC);
    }
    if name.starts_with(|c: char| c.is_ascii_digit() || c == '+' || c == '-') {
        return TimeZone::posix(&format!("UTC{name}")).ok();
    }
    // The name becomes a path below the database.
    let is_plain = name.chars().all(|c| c.is_ascii_alphanumeric() || "/_+-".contains(c));
    let known = is_plain.then(|| TimeZone::get(name).ok()).flatten();
    known.or_else(|| TimeZone::posix(&name.to_ascii_uppercase()).ok())
}

pub(super) fn fixed(seconds: i64) -> Option<TimeZone> {
    Offset::from_seconds(seconds.try_into().ok()?).ok().map(TimeZone::fixed)
}

/// Returns the zone in which values of a type are shown.
pub(super) fn of<'a>(ty: &Type, env: &'a Env) -> Option<&'a TimeZone> {
    matches!(ty, Type::Timestamptz(_)).then_some(&env.zone)
}

/// `jiff` ends at the year 9999, and a zone's last rule repeats with the calendar every 400 years.
fn equivalent(micros: i64) -> Timestamp {
    const CYCLE: i64 = 146_097 * DAY;
    let micros = if micros > 2 * CYCLE { CYCLE + micros % CYCLE } else { micros };
    Timestamp::from_second(micros.div_euclid(SECOND)).unwrap_or(Timestamp::MIN)
}

pub(super) fn offset(instant: i64, zone: Option<&TimeZone>) -> i64 {
    zone.map_or(0, |zone| i64::from(zone.to_offset(equivalent(instant)).seconds()) * SECOND)
}

pub(super) fn abbreviation(instant: i64, zone: &TimeZone) -> String {
    zone.to_offset_info(equivalent(instant)).abbreviation().to_owned()
}

pub(super) fn to_local(instant: i64, zone: Option<&TimeZone>) -> Result<i64> {
    timestamp(0, instant.saturating_add(offset(instant, zone)))
}

/// A skipped time has the offset before the change, and a repeated one the offset after it.
pub(super) fn to_instant(local: i64, zone: Option<&TimeZone>) -> Result<i64> {
    let Some(zone) = zone else { return Ok(local) };
    let (AmbiguousOffset::Unambiguous { offset }
    | AmbiguousOffset::Gap { before: offset, .. }
    | AmbiguousOffset::Fold { after: offset, .. }) =
        zone.to_ambiguous_timestamp(Offset::UTC.to_datetime(equivalent(local))).offset();
    timestamp(0, local.saturating_sub(i64::from(offset.seconds()) * SECOND))
}
