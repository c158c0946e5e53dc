//! The time zone of object names.

use connector::{Setting, SettingError, Settings};
use jiff::Timestamp;
use jiff::tz::TimeZone;

/// The zone whose clock gives names their hours and days.
#[derive(Clone, Debug)]
pub(crate) struct Zone(TimeZone);

impl Zone {
    pub(crate) fn read(settings: &Settings, setting: &Setting) -> Result<Self, SettingError> {
        let name = settings.required(setting)?.trim();
        match name {
            "" | "UTC" | "Z" | "GMT" => Ok(Zone(TimeZone::UTC)),
            name => TimeZone::get(name).map(Zone).map_err(|_| {
                let reason = format!("is {name:?}, which is not in this host's time zone database");
                SettingError::new(setting.name, reason)
            }),
        }
    }

    /// Moves milliseconds since 1970 to what a clock in the zone shows.
    pub(crate) fn local(&self, ms: i64) -> i64 {
        let offset = Timestamp::from_millisecond(ms).map(|at| self.0.to_offset(at).seconds());
        ms.saturating_add(i64::from(offset.unwrap_or(0)) * 1000)
    }
}
