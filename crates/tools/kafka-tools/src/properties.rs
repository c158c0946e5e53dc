//! Client properties from files and from `key=value` options.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::time::Duration;

use crate::error::Error;

/// Properties by name. It also records which ones were read.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Properties(BTreeMap<String, String>);

impl Properties {
    /// Reads a properties file.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn load(files: &env::Files, path: &str) -> Result<Self, Error> {
        let unreadable = |reason: String| Error::File { path: path.to_owned(), reason };
        let content = files.read(path).map_err(|error| unreadable(error.to_string()))?;
        let parsed =
            config::properties::parse(&content).map_err(|error| unreadable(error.to_string()))?;
        Ok(Self(parsed.into_iter().map(|property| (property.name, property.value)).collect()))
    }

    /// Reads a file, if one is given, and then adds single pairs, which replace its values.
    ///
    /// # Errors
    /// The same as [`Properties::load`].
    pub fn of(files: &env::Files, path: Option<&str>, pairs: &[String]) -> Result<Self, Error> {
        let mut properties = match path {
            Some(path) => Self::load(files, path)?,
            None => Self::default(),
        };
        pairs.iter().for_each(|pair| properties.add(pair));
        Ok(properties)
    }

    /// Adds a `key=value` pair. A missing value counts as empty.
    pub fn add(&mut self, pair: &str) {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        self.set(name, value);
    }

    pub fn set(&mut self, name: &str, value: impl ToString) {
        self.0.insert(name.to_owned(), value.to_string());
    }

    /// Sets a property that has no value yet.
    pub fn set_default(&mut self, name: &str, value: impl ToString) {
        if !self.has(name) {
            self.set(name, value);
        }
    }

    pub fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// Returns all pairs, sorted by name.
    pub fn pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// Parses a value that is not text.
    ///
    /// # Errors
    /// The value is invalid.
    pub fn parsed<T: FromStr>(&self, name: &str) -> Result<Option<T>, Error> {
        let invalid = |value: &str| {
            let wanted = if value.contains('.') { "an integer" } else { "a number in range" };
            Error::invalid(name, value, &format!("Not {wanted}"))
        };
        let value = self.get(name).map(str::trim);
        value.map(|value| value.parse().map_err(|_| invalid(value))).transpose()
    }

    /// Returns a boolean value.
    ///
    /// # Errors
    /// The value is neither `true` nor `false`.
    pub fn flag(&self, name: &str) -> Result<Option<bool>, Error> {
        let flag = |value: &str| match value.trim().to_ascii_lowercase().as_str() {
            "true" => Ok(true),
            "false" => Ok(false),
            _ => Err(Error::invalid(name, value, "Expected value to be either true or false")),
        };
        self.get(name).map(flag).transpose()
    }

    /// Reads a boolean like Java's `Boolean.parseBoolean`: everything except `true` is false.
    pub fn lenient_flag(&self, name: &str) -> Option<bool> {
        self.get(name).map(|value| value.trim().eq_ignore_ascii_case("true"))
    }

    /// Returns a time in milliseconds.
    ///
    /// # Errors
    /// The value is invalid.
    pub fn ms(&self, name: &str) -> Result<Option<Duration>, Error> {
        Ok(self.parsed::<u64>(name)?.map(Duration::from_millis))
    }

    /// Returns the value for one of several words.
    ///
    /// # Errors
    /// It is none of them.
    pub fn word<T: Copy>(&self, name: &str, allowed: &[(&str, T)]) -> Result<Option<T>, Error> {
        let Some(value) = self.get(name) else { return Ok(None) };
        let found = allowed.iter().find(|(word, _)| word.eq_ignore_ascii_case(value));
        let words: Vec<&str> = allowed.iter().map(|(word, _)| *word).collect();
        found.map(|(_, meant)| Some(*meant)).ok_or_else(|| {
            Error::invalid(name, value, &format!("String must be one of: {}", words.join(", ")))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_read_by_type_and_refused_with_what_is_allowed() {
        let mut properties = Properties::default();
        for pair in ["acks=7", "linger.ms=x", "a=b=c", "bare", "on=TRUE"] {
            properties.add(pair);
        }
        assert_eq!(properties.get("a"), Some("b=c"));
        assert_eq!(properties.get("bare"), Some(""));
        assert_eq!(properties.flag("on").unwrap(), Some(true));
        assert!(properties.ms("linger.ms").is_err());
        let refused = properties.word("acks", &[("all", 1), ("0", 0)]).unwrap_err().to_string();
        assert_eq!(
            refused,
            "Invalid value 7 for configuration acks: String must be one of: all, 0"
        );
    }
}
