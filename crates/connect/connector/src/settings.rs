//! The values that somebody gave, read by their definitions.

use std::collections::BTreeMap;

use sorting::CollectMap as _;

use crate::{Allowed, Default, Setting, SettingType};

/// What is wrong with one setting.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{name}: {reason}")]
pub struct SettingError {
    pub name: String,
    /// What is wrong and what would be right. It never repeats a password.
    pub reason: String,
}

impl SettingError {
    pub fn new(name: impl Into<String>, reason: impl Into<String>) -> Self {
        SettingError { name: name.into(), reason: reason.into() }
    }

    /// The same error, for a setting whose full name has this prefix.
    #[must_use]
    pub fn below(self, prefix: &str) -> Self {
        SettingError { name: format!("{prefix}{}", self.name), ..self }
    }
}

/// Values by name. Reading one applies its definition: default, type, allowed values.
#[derive(Clone, std::default::Default)]
pub struct Settings {
    values: BTreeMap<String, String>,
}

/// Values are left out, since some of them are secret.
impl std::fmt::Debug for Settings {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.values.keys()).finish()
    }
}

impl From<BTreeMap<String, String>> for Settings {
    fn from(values: BTreeMap<String, String>) -> Self {
        Settings { values }
    }
}

impl<N: Into<String>, V: Into<String>> FromIterator<(N, V)> for Settings {
    fn from_iter<I: IntoIterator<Item = (N, V)>>(pairs: I) -> Self {
        let values = pairs.into_iter().map(|(name, value)| (name.into(), value.into()));
        Settings { values: values.collect_map() }
    }
}

impl Settings {
    /// The settings whose names begin with a prefix, without it.
    pub fn below(&self, prefix: &str) -> Settings {
        let values = self.values.iter();
        values.filter_map(|(name, value)| Some((name.strip_prefix(prefix)?, value))).collect()
    }

    /// All values as they were given.
    pub fn values(&self) -> &BTreeMap<String, String> {
        &self.values
    }

    /// Returns what was given under any name, also one without a definition.
    pub fn given(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }

    /// Returns the value or the default; `None` if there is neither.
    ///
    /// # Errors
    /// The setting is required and missing, or its value is not allowed.
    pub fn text(&self, setting: &Setting) -> Result<Option<&str>, SettingError> {
        let keeps_blanks =
            matches!(setting.setting_type, SettingType::String | SettingType::Password);
        let given = self.given(setting.name).map(|v| if keeps_blanks { v } else { v.trim() });
        let value = match (given, setting.default) {
            (Some(value), _) => value,
            (None, Default::Value(value)) => value,
            (None, Default::None) => return Ok(None),
            (None, Default::Required) => {
                return Err(SettingError::new(
                    setting.name,
                    "is required and has no default value",
                ));
            }
        };
        let wrong = |reason: String| Err(SettingError::new(setting.name, reason));
        match setting.allowed {
            Allowed::OneOf(words) if !words.iter().any(|word| word.eq_ignore_ascii_case(value)) => {
                wrong(format!("is {value:?}, but must be one of {}", words.join(", ")))
            }
            Allowed::NotEmpty if value.trim().is_empty() => wrong("must not be empty".to_owned()),
            _ => Ok(Some(value)),
        }
    }

    /// Returns the value of a setting that is required or has a default.
    ///
    /// # Errors
    /// As [`Settings::text`]; also when there is no value.
    pub fn required(&self, setting: &Setting) -> Result<&str, SettingError> {
        self.text(setting)?.ok_or_else(|| SettingError::new(setting.name, "is required"))
    }

    /// Returns `true` or `false`.
    ///
    /// # Errors
    /// As [`Settings::required`]; also for any other word.
    pub fn boolean(&self, setting: &Setting) -> Result<bool, SettingError> {
        let value = self.required(setting)?;
        match value {
            _ if value.eq_ignore_ascii_case("true") => Ok(true),
            _ if value.eq_ignore_ascii_case("false") => Ok(false),
            _ => Err(SettingError::new(
                setting.name,
                format!("must be true or false, not {value:?}"),
            )),
        }
    }

    /// Returns a whole number of the setting's type and range.
    ///
    /// # Errors
    /// As [`Settings::required`]; also for what is no such number.
    pub fn integer(&self, setting: &Setting) -> Result<i64, SettingError> {
        let value = self.required(setting)?;
        let (mut least, mut most) = match setting.setting_type {
            SettingType::Short => (i16::MIN.into(), i16::MAX.into()),
            SettingType::Int => (i32::MIN.into(), i32::MAX.into()),
            _ => (i64::MIN, i64::MAX),
        };
        if let Allowed::Between(from, to) = setting.allowed {
            (least, most) = (from, to);
        }
        let number = value.parse().ok().filter(|number| (least..=most).contains(number));
        number.ok_or_else(|| {
            let reason = format!("is {value:?}, but must be an integer from {least} to {most}");
            SettingError::new(setting.name, reason)
        })
    }

    /// Returns a number.
    ///
    /// # Errors
    /// As [`Settings::required`]; also for what is no finite number.
    pub fn double(&self, setting: &Setting) -> Result<f64, SettingError> {
        let value = self.required(setting)?;
        let number = value.parse().ok().filter(|number: &f64| number.is_finite());
        number.ok_or_else(|| {
            SettingError::new(setting.name, format!("is {value:?}, but must be a number"))
        })
    }

    /// Returns the texts between commas; none if there is no value.
    ///
    /// # Errors
    /// As [`Settings::text`].
    pub fn list(&self, setting: &Setting) -> Result<Vec<&str>, SettingError> {
        let texts = self.text(setting)?.unwrap_or_default().split(',').map(str::trim);
        Ok(texts.filter(|text| !text.is_empty()).collect())
    }

    /// Checks a value by its definition alone.
    ///
    /// # Errors
    /// As the method for the setting's type.
    pub fn check(&self, setting: &Setting) -> Result<(), SettingError> {
        if self.text(setting)?.is_none() {
            return Ok(());
        }
        match setting.setting_type {
            SettingType::Boolean => self.boolean(setting).map(drop),
            SettingType::Int | SettingType::Short | SettingType::Long => {
                self.integer(setting).map(drop)
            }
            SettingType::Double => self.double(setting).map(drop),
            SettingType::String
            | SettingType::List
            | SettingType::Class
            | SettingType::Password => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PORT: Setting = Setting::int("port", "").default("5432").between(1, 65_535);
    const MODE: Setting = Setting::string("mode", "").one_of(&["insert", "upsert"]);
    const SECRET: Setting = Setting::password("secret", "").or_nothing();

    fn settings(values: &[(&str, &str)]) -> Settings {
        let values = values.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        Settings::from(values.collect::<BTreeMap<_, _>>())
    }

    #[test]
    fn defaults_hold_where_nothing_is_given() {
        let none = settings(&[]);
        assert_eq!(none.integer(&PORT), Ok(5432));
        assert_eq!(none.text(&SECRET), Ok(None));
        let error = none.text(&MODE).expect_err("it is required");
        assert_eq!(error.to_string(), "mode: is required and has no default value");
    }

    #[test]
    fn wrong_values_are_named() {
        let wrong = settings(&[("port", "70000"), ("mode", "delete")]);
        let error = wrong.check(&PORT).expect_err("no such port");
        assert_eq!(error.to_string(), "port: is \"70000\", but must be an integer from 1 to 65535");
        let error = wrong.check(&MODE).expect_err("no such mode");
        assert_eq!(error.to_string(), "mode: is \"delete\", but must be one of insert, upsert");
    }

    #[test]
    fn a_password_is_not_in_what_is_logged() {
        let given = settings(&[("secret", "hunter2"), ("port", " 1 ")]);
        assert_eq!(given.integer(&PORT), Ok(1));
        assert_eq!(format!("{given:?}"), r#"{"port", "secret"}"#);
    }
}
