//! Values as JSON without schemas.

use std::collections::BTreeMap;

use bytes::Bytes;
use connector::{Data, Settings};
use convert::{Converter, ConverterPlugin, Side};

pub(crate) struct Json(Box<dyn Converter>);

impl Json {
    /// Writes decimal numbers as numbers.
    pub(crate) fn new() -> Result<Self, String> {
        let settings = [("schemas.enable", "false"), ("decimal.format", "NUMERIC")];
        let settings = settings.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let plugin = ConverterPlugin::find("org.apache.kafka.connect.json.JsonConverter")
            .ok_or("there is no converter for JSON")?;
        let made = (plugin.make)(&Settings::from(BTreeMap::from(settings)), Side::Value);
        made.map(Json).map_err(|error| error.to_string())
    }

    /// Returns the value as JSON; `null` if there is none.
    pub(crate) fn write(&mut self, topic: &str, data: &Data) -> Result<Bytes, String> {
        let written = self.0.write(topic, data).map_err(|error| error.to_string())?;
        Ok(written.unwrap_or(Bytes::from_static(b"null")))
    }
}
