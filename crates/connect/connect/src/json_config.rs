//! Connector configs in JSON, where numbers and booleans stand for their text.

use indexmap::IndexMap;
use serde::de::{Deserialize, Deserializer, Error};
use serde_json::value::RawValue;

use crate::Properties;

/// A config in which null removes a setting.
pub(crate) struct ConfigPatch(pub(crate) IndexMap<String, Option<String>>);

#[derive(Default)]
pub(crate) struct JsonConfig(pub(crate) Properties);

impl<'de> Deserialize<'de> for ConfigPatch {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let raw = IndexMap::<String, Box<RawValue>>::deserialize(deserializer)?;
        let entries = raw.into_iter().map(|(name, value)| {
            let text = match value.get() {
                "null" => None,
                text if text.starts_with('"') => {
                    Some(serde_json::from_str(text).map_err(D::Error::custom)?)
                }
                text if text.starts_with(['{', '[']) => return Err(not_a_value(&name)),
                text => Some(text.to_owned()),
            };
            Ok((name, text))
        });
        entries.collect::<Result<_, _>>().map(ConfigPatch)
    }
}

impl<'de> Deserialize<'de> for JsonConfig {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let entries = ConfigPatch::deserialize(deserializer)?.0.into_iter();
        let entries = entries.map(|(name, text)| match text {
            Some(text) => Ok((name, text)),
            None => Err(not_a_value(&name)),
        });
        entries.collect::<Result<_, _>>().map(JsonConfig)
    }
}

fn not_a_value<E: Error>(name: &str) -> E {
    E::custom(format!("the value of {name} must be a string, a number or a boolean"))
}
