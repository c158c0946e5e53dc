//! Time zones by Java's IDs and names.

use jiff::Timestamp;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone};

use crate::EvalError;

/// Abbreviations, their long names, and the zone that Java reads them as.
pub(super) const NAMES: &[(&str, &str, &str)] = &[
    ("UTC", "Coordinated Universal Time", "UTC"),
    ("GMT", "Greenwich Mean Time", "GMT"),
    ("BST", "British Summer Time", "Europe/London"),
    ("WET", "Western European Standard Time", "Europe/Lisbon"),
    ("WEST", "Western European Summer Time", "Europe/Lisbon"),
    ("CET", "Central European Standard Time", "Europe/Paris"),
    ("CEST", "Central European Summer Time", "Europe/Paris"),
    ("EET", "Eastern European Standard Time", "Europe/Bucharest"),
    ("EEST", "Eastern European Summer Time", "Europe/Bucharest"),
    ("MSK", "Moscow Standard Time", "Europe/Moscow"),
    ("EST", "Eastern Standard Time", "America/New_York"),
    ("EDT", "Eastern Daylight Time", "America/New_York"),
    ("CST", "Central Standard Time", "America/Chicago"),
    ("CDT", "Central Daylight Time", "America/Chicago"),
    ("MST", "Mountain Standard Time", "America/Denver"),
    ("MDT", "Mountain Daylight Time", "America/Denver"),
    ("PST", "Pacific Standard Time", "America/Los_Angeles"),
    ("PDT", "Pacific Daylight Time", "America/Los_Angeles"),
    ("AKST", "Alaska Standard Time", "America/Anchorage"),
    ("AKDT", "Alaska Daylight Time", "America/Anchorage"),
    ("HST", "Hawaii-Aleutian Standard Time", "Pacific/Honolulu"),
    ("JST", "Japan Standard Time", "Asia/Tokyo"),
    ("KST", "Korean Standard Time", "Asia/Seoul"),
    ("HKT", "Hong Kong Standard Time", "Asia/Hong_Kong"),
    ("AEST", "Australian Eastern Standard Time", "Australia/Sydney"),
    ("AEDT", "Australian Eastern Daylight Time", "Australia/Sydney"),
    ("NZST", "New Zealand Standard Time", "Pacific/Auckland"),
    ("NZDT", "New Zealand Daylight Time", "Pacific/Auckland"),
];

/// A time zone: a region or a fixed offset.
#[derive(Clone, Debug)]
pub struct Zone {
    id: String,
    rules: TimeZone,
}

impl Default for Zone {
    /// UTC.
    fn default() -> Self {
        Zone { id: "UTC".into(), rules: TimeZone::UTC }
    }
}

impl From<TimeZone> for Zone {
    fn from(rules: TimeZone) -> Self {
        Zone { id: rules.iana_name().unwrap_or("UTC").to_owned(), rules }
    }
}

impl Zone {
    /// Finds a zone as `ZoneId.of` does: `Europe/Paris`, `UTC`, `Z`, `+02:00`, `GMT-5`.
    ///
    /// # Errors
    /// There is no such zone.
    pub fn new(id: &str) -> Result<Zone, EvalError> {
        let unknown = || EvalError::new(format!("Unknown time zone: '{id}'"));
        let prefix = ["UTC", "GMT", "UT"].into_iter().find(|prefix| id.starts_with(prefix));
        let prefix = prefix.unwrap_or("");
        let rest = &id[prefix.len()..];
        if id == "Z" || (rest.is_empty() && !id.is_empty()) {
            return Ok(Zone { id: id.to_owned(), rules: TimeZone::UTC });
        }
        if rest.starts_with(['+', '-']) {
            let zone = offset_seconds(rest).and_then(Zone::fixed).ok_or_else(unknown)?;
            return Ok(match (prefix, zone.id.as_str()) {
                ("", _) => zone,
                (_, "Z") => Zone { id: prefix.to_owned(), ..zone },
                (_, offset) => Zone { id: format!("{prefix}{offset}"), rules: zone.rules },
            });
        }
        // The name becomes a path below the machine's time zone database.
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "/_+-".contains(c);
        if !id.chars().all(is_plain) {
            return Err(unknown());
        }
        TimeZone::get(id).map(Zone::from).map_err(|_| unknown())
    }

    /// Returns the zone of an offset of at most 18 hours.
    pub(super) fn fixed(seconds: i64) -> Option<Zone> {
        let size = Some(seconds.abs()).filter(|size| *size <= 18 * 3600)?;
        let sign = if seconds < 0 { '-' } else { '+' };
        let id = match (size / 3600, size / 60 % 60, size % 60) {
            (0, 0, 0) => "Z".to_owned(),
            (hours, minutes, 0) => format!("{sign}{hours:02}:{minutes:02}"),
            (hours, minutes, rest) => format!("{sign}{hours:02}:{minutes:02}:{rest:02}"),
        };
        Some(Zone { id, rules: TimeZone::fixed(Offset::from_seconds(seconds as i32).ok()?) })
    }

    pub(super) fn id(&self) -> &str {
        &self.id
    }

    /// Returns the offset from UTC at an instant, in milliseconds.
    pub(crate) fn offset_ms(&self, instant_ms: i64) -> i64 {
        i64::from(self.rules.to_offset(clamped(instant_ms)).seconds()) * 1000
    }

    /// Returns the instant of a local time. In a gap or an overlap the earlier offset applies.
    pub(crate) fn instant_ms(&self, local_ms: i64) -> i64 {
        let local = Offset::UTC.to_datetime(clamped(local_ms));
        let offset = match self.rules.to_ambiguous_timestamp(local).offset() {
            AmbiguousOffset::Unambiguous { offset } => offset,
            AmbiguousOffset::Gap { before, .. } | AmbiguousOffset::Fold { before, .. } => before,
        };
        local_ms.saturating_sub(i64::from(offset.seconds()) * 1000)
    }

    /// Returns the name at an instant. A zone without a known name goes by its ID.
    pub(super) fn name(&self, instant_ms: i64, long: bool) -> String {
        let info = self.rules.to_offset_info(clamped(instant_ms));
        let short = match self.id.as_str() {
            "GMT" | "UTC" => self.id.as_str(),
            _ if self.id.contains('/') => info.abbreviation(),
            _ => "",
        };
        if !long && short.starts_with(|c: char| c.is_ascii_alphabetic()) {
            return short.to_owned();
        }
        // China and Cuba also have a CST, so the offset must agree too.
        let agrees =
            |id| Zone::new(id).is_ok_and(|z| z.offset_ms(instant_ms) == self.offset_ms(instant_ms));
        let known = NAMES.iter().find(|(name, _, id)| *name == short && agrees(id));
        known.map_or(self.id.as_str(), |(_, name, _)| name).to_owned()
    }
}

/// Beyond the years -9999 to 9999 the offset at that limit applies.
fn clamped(ms: i64) -> Timestamp {
    let limit = if ms < 0 { Timestamp::MIN } else { Timestamp::MAX };
    Timestamp::from_second(ms.div_euclid(1000)).unwrap_or(limit)
}

/// Reads `+h`, `+hh`, `+hh:mm`, `+hhmm`, `+hh:mm:ss` or `+hhmmss`.
fn offset_seconds(text: &str) -> Option<i64> {
    let shape: String =
        text[1..].chars().map(|c| if c.is_ascii_digit() { 'd' } else { c }).collect();
    let scale = match shape.as_str() {
        "d" | "dd" => 10_000,
        "dddd" | "dd:dd" => 100,
        "dddddd" | "dd:dd:dd" => 1,
        _ => return None,
    };
    let digits = text[1..].replace(':', "").parse::<i64>().ok()? * scale;
    let (hours, minutes, seconds) = (digits / 10_000, digits / 100 % 100, digits % 100);
    let sign = if text.starts_with('-') { -1 } else { 1 };
    (minutes < 60 && seconds < 60).then_some(sign * (hours * 3600 + minutes * 60 + seconds))
}
