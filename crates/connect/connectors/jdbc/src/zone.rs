//! The time zone in which times without a zone are written.

use connector::{Setting, SettingError, Settings};
use jiff::Timestamp;
use jiff::fmt::temporal::DateTimeParser;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone};

/// A time zone by its name.
#[derive(Clone, Debug)]
pub(crate) struct Zone {
    pub(crate) name: String,
    zone: TimeZone,
}

impl Zone {
    /// Reads the setting. UTC needs no database of time zones on this machine.
    pub(crate) fn read(settings: &Settings, setting: &Setting) -> Result<Self, SettingError> {
        let name = settings.required(setting)?.trim();
        Self::named(name).or_else(|| Self::of_offset(name)).ok_or_else(|| {
            let reason = format!("is {name:?}, which is not in this host's time zone database");
            SettingError::new(setting.name, reason)
        })
    }

    pub(crate) fn named(name: &str) -> Option<Self> {
        let zone = match name {
            "UTC" | "Z" | "GMT" | "Etc/UTC" => TimeZone::UTC,
            name => TimeZone::get(name).ok()?,
        };
        Some(Zone { name: name.to_owned(), zone })
    }

    /// Reads an offset such as `+01:00`, which is ahead of UTC as in Java.
    fn of_offset(text: &str) -> Option<Self> {
        let zone = DateTimeParser::new().parse_time_zone(text).ok()?;
        Self::fixed(zone.to_fixed_offset().ok()?.seconds())
    }

    /// Its name for PostgreSQL, which reads the sign of an offset as POSIX does.
    pub(crate) fn postgres_name(&self) -> String {
        match self.name.split_at_checked(1) {
            Some(("+", offset)) => format!("UTC-{offset}"),
            Some(("-", offset)) => format!("UTC+{offset}"),
            _ => self.name.clone(),
        }
    }

    /// A zone that is always so many seconds ahead of UTC.
    pub(crate) fn fixed(seconds: i32) -> Option<Self> {
        let offset = Offset::from_seconds(seconds).ok()?;
        Some(if seconds == 0 {
            Self::utc()
        } else {
            Zone { name: offset.to_string(), zone: TimeZone::fixed(offset) }
        })
    }

    pub(crate) fn utc() -> Self {
        Zone { name: "UTC".to_owned(), zone: TimeZone::UTC }
    }

    /// Returns the instant at which a clock in the zone shows a time; the first if there are two.
    pub(crate) fn instant(&self, local: i64) -> i64 {
        let offset = match self
            .zone
            .to_ambiguous_timestamp(Offset::UTC.to_datetime(nearest(local)))
            .offset()
        {
            AmbiguousOffset::Unambiguous { offset } => offset,
            AmbiguousOffset::Gap { before, .. } | AmbiguousOffset::Fold { before, .. } => before,
        };
        local.saturating_sub(i64::from(offset.seconds()) * 1_000_000)
    }

    /// The offset from UTC at an instant, in seconds.
    pub(crate) fn offset(&self, micros: i64) -> i64 {
        self.zone.to_offset(nearest(micros)).seconds().into()
    }

    /// What clocks show after their next change, such as the end of daylight saving time.
    pub(crate) fn after_next_transition(&self, micros: i64) -> Option<i64> {
        let transition = self.zone.following(nearest(micros)).next()?;
        Some(self.local(transition.timestamp().as_microsecond()))
    }

    pub(crate) fn is_utc(&self) -> bool {
        self.zone == TimeZone::UTC
    }

    /// Moves microseconds since 1970 to what a clock in the zone shows.
    pub(crate) fn local(&self, micros: i64) -> i64 {
        micros.saturating_add(self.offset(micros) * 1_000_000)
    }

    /// Central European time, without the host's time zone database.
    #[cfg(test)]
    pub(crate) fn berlin() -> Self {
        let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").expect("a valid rule");
        Zone { name: "Europe/Berlin".to_owned(), zone }
    }
}

/// Databases have years that jiff does not.
fn nearest(micros: i64) -> Timestamp {
    let limit = if micros < 0 { Timestamp::MIN } else { Timestamp::MAX };
    Timestamp::from_microsecond(micros).unwrap_or(limit)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn the_name_of_a_fixed_zone_is_a_valid_setting() {
        let setting = Setting::string("db.timezone", "");
        for (seconds, in_postgres) in [(3_600, "UTC-01"), (-12_600, "UTC+03:30")] {
            let name = Zone::fixed(seconds).unwrap().name;
            let settings = Settings::from_iter([(setting.name, name.as_str())]);
            let zone = Zone::read(&settings, &setting).unwrap();
            assert_eq!(zone.offset(0), i64::from(seconds));
            assert_eq!(zone.postgres_name(), in_postgres);
        }
    }

    #[test]
    fn zones_of_the_machine_are_known() {
        const ZONE: Setting = Setting::string("zone", "");
        let read = |name: &str| {
            let values = BTreeMap::from([("zone".to_owned(), name.to_owned())]);
            Zone::read(&Settings::from(values), &ZONE)
        };
        assert!(read("Europe/Nowhere").is_err());
        if !std::path::Path::new("/usr/share/zoneinfo/Europe/Berlin").exists() {
            return println!("skipped: this machine has no time zones");
        }
        let berlin = read("Europe/Berlin").expect("it is there");
        let summer = 1_593_561_600_000_000;
        assert_eq!(berlin.local(summer) - summer, 7_200_000_000);
    }
}
