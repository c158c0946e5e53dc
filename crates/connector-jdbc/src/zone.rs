//! The time zone in which times without a zone are written.

use connector::{Setting, SettingError, Settings};
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;

/// A time zone by its name.
#[derive(Clone, Debug)]
pub(crate) struct Zone {
    pub(crate) name: String,
    zone: TimeZone,
}

impl Zone {
    /// Reads the setting. UTC needs no database of time zones on this machine.
    pub(crate) fn read(settings: &Settings, setting: &Setting) -> Result<Self, SettingError> {
        let name = settings.required(setting)?.trim().to_owned();
        let zone = match name.as_str() {
            "UTC" | "Z" | "GMT" | "Etc/UTC" => TimeZone::UTC,
            name => TimeZone::get(name).map_err(|_| {
                let reason = format!("is {name:?}, which is not in this host's time zone database");
                SettingError::new(setting.name, reason)
            })?,
        };
        Ok(Zone { name, zone })
    }

    pub(crate) fn utc() -> Self {
        Zone { name: "UTC".to_owned(), zone: TimeZone::UTC }
    }

    /// Returns the microseconds since 1970 at which a clock in the zone shows a time.
    pub(crate) fn instant(&self, at: DateTime) -> Option<i64> {
        self.zone.to_timestamp(at).ok().map(Timestamp::as_microsecond)
    }

    pub(crate) fn is_utc(&self) -> bool {
        self.zone == TimeZone::UTC
    }

    /// Moves microseconds since 1970 to what a clock in the zone shows.
    pub(crate) fn local(&self, micros: i64) -> i64 {
        if self.is_utc() {
            return micros;
        }
        let offset = Timestamp::from_microsecond(micros).map(|at| self.zone.to_offset(at));
        let seconds = offset.map_or(0, |offset| i64::from(offset.seconds()));
        micros.saturating_add(seconds * 1_000_000)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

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
