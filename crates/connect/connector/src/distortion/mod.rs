//! The one policy for data that a connector knows it cannot keep right.
//!
//! A distortion is repaired where that is possible. If the write would destroy or disclose data, the
//! task stops before it, unless the config accepts the distortion by name. Whatever is written or
//! left out anyway is counted in a warning, so that the job is not healthy.

mod placeholder;
mod table;

pub use self::placeholder::{Placeholder, Placeholders, SUPERSEDED, unavailable_columns};
pub use self::table::{Distortion, Response, Rule};
use crate::{Error, Setting, SettingError, Settings, Warnings};

/// A setting of every connector.
pub const ACCEPTED: Setting = Setting::list(
    "errors.accepted.distortions",
    "The distortions that the connector neither repairs nor stops for.",
)
.default("");
/// The value of [`ACCEPTED`] that keeps the behavior of releases without this policy.
pub const LEGACY: &str = "legacy";

/// The names of distortions that cannot happen any more. A config may still have them.
const RETIRED: &[&str] = &["null-default"];

/// What a connector's config accepts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Policy {
    named: Vec<Distortion>,
    is_legacy: bool,
}

/// Why a task stops before a write: the cause, its remedy, and how to accept it.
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

impl Policy {
    /// # Errors
    /// The setting has a name that is unknown, or whose acceptance would have no effect.
    pub fn read(settings: &Settings) -> Result<Self, SettingError> {
        let acceptable = || Distortion::ALL.iter().copied().filter(|it| it.can_be_accepted());
        let mut policy = Policy::default();
        for name in settings.list(&ACCEPTED)? {
            match acceptable().find(|it| it.rule().name.eq_ignore_ascii_case(name)) {
                Some(distortion) => policy.named.push(distortion),
                None if name.eq_ignore_ascii_case(LEGACY) => policy.is_legacy = true,
                None if RETIRED.iter().any(|it| it.eq_ignore_ascii_case(name)) => {}
                None => {
                    let names = Vec::from_iter(acceptable().map(|it| it.rule().name)).join(", ");
                    let reason =
                        format!("contains {name:?}; valid values are {names} and {LEGACY}");
                    return Err(SettingError::new(ACCEPTED.name, reason));
                }
            }
        }
        Ok(policy)
    }

    /// Whether the task neither repairs the distortion nor stops for it.
    pub fn accepts(&self, distortion: Distortion) -> bool {
        let is_disclosure = distortion.rule().response == Response::AlwaysStop;
        self.named.contains(&distortion) || (self.is_legacy && !is_disclosure)
    }

    /// Whether the config declares that the result is wanted, so that nothing warns of it.
    pub fn intends(&self, distortion: Distortion) -> bool {
        distortion.rule().may_be_intended && self.named.contains(&distortion)
    }

    /// Decides on a distortion that could not be repaired. `cause` says what is wrong and what to do,
    /// and has no value of a row.
    ///
    /// # Errors
    /// The task has to stop before it writes the record.
    pub fn check(&self, distortion: Distortion, cause: &str) -> Result<(), Unaccepted> {
        if distortion.rule().response == Response::Count || self.accepts(distortion) {
            return Ok(());
        }
        let named = self.named.iter().chain([&distortion]).map(|it| it.rule().name);
        let names = Vec::from_iter(self.is_legacy.then_some(LEGACY).into_iter().chain(named));
        Err(Unaccepted { cause: cause.to_owned(), value: names.join(",") })
    }
}

impl Distortion {
    /// The key of its warning. `subject` is the table, topic or column that it concerns.
    pub fn key(self, subject: &str) -> String {
        format!("{}{subject}", self.rule().key)
    }

    /// Whether naming it in [`ACCEPTED`] changes what a task does.
    pub fn can_be_accepted(self) -> bool {
        let rule = self.rule();
        rule.response != Response::Count || rule.repair.is_some() || rule.may_be_intended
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
        let stops = Distortion::ALL.iter().filter(|it| policy.check(**it, "").is_err());
        stops.map(|it| it.rule().name).collect()
    }

    #[test]
    fn a_connector_of_an_earlier_release_stops_only_before_it_discloses_masked_data() {
        let hiding = ["renamed-masked-column", "unmatched-mask", "masked-key", "excluded-key"];
        assert_eq!(stopping("legacy"), hiding);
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
             errors.accepted.distortions=legacy,cascade,masked-key"
        );
    }

    #[test]
    fn a_name_without_an_effect_is_rejected() {
        assert!(policy("toast").unwrap_err().reason.contains("toast-placeholder"));
        assert!(policy("rounding").is_err());
    }

    #[test]
    fn names_and_keys_are_unique() {
        let names = BTreeSet::from_iter(Distortion::ALL.iter().map(|it| it.rule().name));
        let keys = BTreeSet::from_iter(Distortion::ALL.iter().map(|it| it.rule().key));
        assert_eq!([names.len(), keys.len()], [Distortion::ALL.len(); 2]);
    }
}
