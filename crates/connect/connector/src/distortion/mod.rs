//! The one policy for data that a connector knows it cannot keep right.
//!
//! A distortion is repaired where that is possible. Otherwise the record is rejected, or the task stops
//! before the write. Only a loss that the config asks for by name is written. That is counted in a
//! warning, so that the job is not healthy.

mod placeholder;
mod table;

pub use self::placeholder::{Placeholder, Placeholders, SUPERSEDED, is_in, unavailable_columns};
pub use self::table::{Distortion, Rule};
use crate::{Error, Refused, Setting, SettingError, Settings, Warnings};

/// A setting of every connector.
pub const ACCEPTED: Setting = Setting::list(
    "errors.accepted.distortions",
    "The distortions that the connector neither repairs nor stops for.",
)
.default("");

/// Values that accept nothing any more. A stored config may still have them.
const RETIRED: &[&str] = &["legacy", "null-default"];

/// What a connector's config accepts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Policy {
    named: Vec<Distortion>,
}

/// Why a record must not be written: the cause, its remedy, and how to accept it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{cause}. To accept this instead, set {}={value}", ACCEPTED.name)]
pub struct Unaccepted {
    cause: String,
    /// What the setting has now, and the distortion's name.
    value: String,
}

impl From<Unaccepted> for Error {
    fn from(stop: Unaccepted) -> Self {
        Error::Failed(stop.to_string())
    }
}

impl From<Unaccepted> for Refused {
    fn from(stop: Unaccepted) -> Self {
        Refused(stop.to_string())
    }
}

impl Policy {
    /// # Errors
    /// The setting has a name that is unknown, or whose acceptance would have no effect.
    pub fn read(settings: &Settings) -> Result<Self, SettingError> {
        let acceptable = || Distortion::ALL.iter().copied().filter(|it| it.rule().is_refused);
        let mut policy = Policy::default();
        for name in settings.list(&ACCEPTED)? {
            match acceptable().find(|it| it.rule().name.eq_ignore_ascii_case(name)) {
                Some(distortion) => policy.named.push(distortion),
                None if RETIRED.iter().any(|it| it.eq_ignore_ascii_case(name)) => {}
                None => {
                    let names = Vec::from_iter(acceptable().map(|it| it.rule().name)).join(", ");
                    let reason = format!("contains {name:?}; valid values are {names}");
                    return Err(SettingError::new(ACCEPTED.name, reason));
                }
            }
        }
        Ok(policy)
    }

    /// The names of the accepted distortions.
    pub fn names(&self) -> Vec<&'static str> {
        self.named.iter().map(|it| it.rule().name).collect()
    }

    /// Whether the task neither repairs the distortion nor stops for it.
    pub fn accepts(&self, distortion: Distortion) -> bool {
        self.named.contains(&distortion)
    }

    /// Whether the config declares that the result is wanted, so that nothing warns of it.
    pub fn intends(&self, distortion: Distortion) -> bool {
        distortion.rule().may_be_intended && self.named.contains(&distortion)
    }

    /// Decides on a distortion that could not be repaired. `cause` says what is wrong and what to do,
    /// and has no value of a row.
    ///
    /// # Errors
    /// The record must not be written.
    pub fn check(&self, distortion: Distortion, cause: &str) -> Result<(), Unaccepted> {
        if self.accepts(distortion) {
            return Ok(());
        }
        let mut names = self.names();
        names.push(distortion.rule().name);
        Err(Unaccepted { cause: cause.to_owned(), value: names.join(",") })
    }
}

impl Distortion {
    /// The key of its warning. `subject` is the table, topic or column that it concerns.
    pub fn key(self, subject: &str) -> String {
        format!("{}{subject}", self.rule().key)
    }
}

impl Warnings {
    /// Counts an occurrence of a distortion in a lasting warning, and returns whether that is new.
    pub fn distorted(&self, distortion: Distortion, subject: &str, text: &str) -> bool {
        let key = distortion.key(subject);
        let is_new = self.set_lasting(&key, text);
        self.count(&key);
        is_new
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn policy(accepted: &str) -> Result<Policy, SettingError> {
        Policy::read(&Settings::from_iter([(ACCEPTED.name, accepted)]))
    }

    fn stopping(accepted: &str) -> Vec<&'static str> {
        let policy = policy(accepted).unwrap();
        let refused = Distortion::ALL.iter().filter(|it| it.rule().is_refused);
        let stops = refused.filter(|it| policy.check(**it, "").is_err());
        stops.map(|it| it.rule().name).collect()
    }

    #[test]
    fn a_retired_value_accepts_nothing() {
        assert_eq!(policy("legacy, null-default").unwrap(), Policy::default());
    }

    #[test]
    fn no_distortion_is_written_unasked() {
        for distortion in Distortion::ALL {
            let rule = distortion.rule();
            assert!(rule.is_refused || rule.asked_by.is_some(), "{}", rule.name);
            assert!(Policy::default().check(*distortion, "").is_err(), "{}", rule.name);
        }
    }

    #[test]
    fn a_name_accepts_only_its_own_distortion() {
        let all = stopping("");
        assert!(all.contains(&"toast-placeholder"));
        for name in &all {
            let others = Vec::from_iter(all.iter().copied().filter(|it| it != name));
            assert_eq!(stopping(name), others);
        }
    }

    #[test]
    fn the_advice_keeps_what_is_accepted_already() {
        let stop = policy("cascade, legacy").unwrap().check(Distortion::MaskedKey, "a cause");
        assert_eq!(
            stop.unwrap_err().to_string(),
            "a cause. To accept this instead, set \
             errors.accepted.distortions=cascade,masked-key"
        );
    }

    #[test]
    fn a_name_without_an_effect_is_rejected() {
        assert!(policy("toast").unwrap_err().reason.contains("toast-placeholder"));
        assert!(policy("projection").is_err());
    }

    #[test]
    fn names_and_keys_are_unique() {
        let names = BTreeSet::from_iter(Distortion::ALL.iter().map(|it| it.rule().name));
        let keys = BTreeSet::from_iter(Distortion::ALL.iter().map(|it| it.rule().key));
        assert_eq!([names.len(), keys.len()], [Distortion::ALL.len(); 2]);
    }
}
