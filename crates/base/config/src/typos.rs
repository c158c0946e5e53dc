//! Unknown names that are close to a setting's.

use std::fmt;

use crate::server::ServerConfig;
use crate::table;
use crate::warnings::{AUTHORIZER, is_unknown};

/// Up to this number of typos, a message suggests a setting. A typo is a wrong, missing or additional
/// letter, or two letters that are swapped. Capitals and other separators than dots do not count.
const SUGGESTED_MAX: usize = 2;
/// The beginnings of names that other products have, or that start scripts use for their own purposes.
const FOREIGN: [&str; 3] = ["confluent.", "broker.ip", "node.ip"];

/// A name that is one typo away from a setting's.
#[derive(Debug, PartialEq, Eq)]
pub struct Misspelling {
    pub name: String,
    pub meant: String,
}

impl fmt::Display for Misspelling {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (did you mean {}?)", self.name, self.meant)
    }
}

impl ServerConfig {
    /// Returns the misspelt static settings that would change something if they were spelt right.
    /// Many files have one with the default value, such as `auto.create.topics.enabled=true`.
    pub fn misspellings(&self) -> Vec<Misspelling> {
        let statics = self.static_config();
        let has_value = |name: &str, text: &str| {
            let parsed = table::find(table::broker(), name).and_then(|row| row.parse(text).ok());
            statics.get(name) == Some(text)
                || parsed.is_some_and(|it| self.value(name) == Some(&it))
        };
        let misspelt = statics.iter().filter_map(|(name, text)| {
            let meant = meant_by(name).filter(|meant| !has_value(meant, text))?;
            Some(Misspelling { name: name.to_owned(), meant })
        });
        misspelt.collect()
    }
}

/// Returns the setting that an unknown name is one typo away from, also after a listener's prefix.
fn meant_by(name: &str) -> Option<String> {
    let of_listener = name.strip_prefix("listener.name.").and_then(|rest| rest.split_once('.'));
    let setting = of_listener.map_or(name, |(_, setting)| setting);
    if !is_unknown(setting) || FOREIGN.iter().any(|prefix| setting.starts_with(prefix)) {
        return None;
    }
    let prefix = name.strip_suffix(setting)?;
    nearest(setting, 1).map(|meant| format!("{prefix}{meant}"))
}

/// Returns an unknown name, with the name that was probably meant.
pub(crate) fn with_meant(name: &str) -> String {
    match nearest(name, SUGGESTED_MAX) {
        Some(meant) => Misspelling { name: name.to_owned(), meant: meant.to_owned() }.to_string(),
        None => name.to_owned(),
    }
}

fn nearest(name: &str, typos_max: usize) -> Option<&'static str> {
    let name = name.to_ascii_lowercase().replace(['_', '-'], ".");
    let rows = table::broker().iter().flat_map(|area| area.rows).map(|row| row.name);
    let known = rows.chain(AUTHORIZER.iter().copied());
    let (typos, nearest) = known.map(|it| (strsim::osa_distance(&name, it), it)).min()?;
    (typos <= typos_max).then_some(nearest)
}

#[cfg(test)]
mod tests {
    use crate::{Origin, ServerConfig, StaticConfig};

    fn meant(name: &str, value: &str) -> Option<String> {
        let mut statics = StaticConfig::without_file("/data");
        statics.set(name, value, Origin::CommandLine);
        ServerConfig::new(statics).unwrap().misspellings().pop().map(|it| it.meant)
    }

    #[test]
    fn one_typo_that_matters_is_found() {
        for (name, value, expected) in [
            ("log.retention.hour", "-1", "log.retention.hours"),
            ("log_retention_hours", "-1", "log.retention.hours"),
            ("Log.Retention.Hour", "-1", "log.retention.hours"),
            ("num.partitinos", "3", "num.partitions"),
            ("super.user", "User:a", "super.users"),
            ("listener.name.a.ssl.client.aut", "required", "listener.name.a.ssl.client.auth"),
        ] {
            assert_eq!(meant(name, value).as_deref(), Some(expected));
        }
    }

    #[test]
    fn a_name_without_consequences_is_no_misspelling() {
        for (name, value) in [
            ("auto.create.topics.enabled", "TRUE"),
            ("num.partitns", "3"),
            ("node.ip", "10.0.0.1"),
            ("log.dir", "/data"),
            ("listener.name.a.plain.sasl.jaas.config", "x"),
        ] {
            assert_eq!(meant(name, value), None, "{name}");
        }
    }
}
