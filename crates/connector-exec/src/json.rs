//! Keys, values and headers as JSON.

use std::collections::BTreeMap;

use bytes::Bytes;
use connector::{Data, Error, Settings};
use convert::{Converter, ConverterPlugin, Side};

/// Turns JSON into data and back, as Kafka Connect's `JsonConverter` does.
pub(crate) struct Json(Box<dyn Converter>);

impl Json {
    /// `has_schemas`: each value stands in an envelope with its schema.
    pub(crate) fn new(has_schemas: bool) -> Result<Self, Error> {
        let missing = || Error::Failed("there is no converter for JSON".to_owned());
        let plugin = ConverterPlugin::find("JsonConverter").ok_or_else(missing)?;
        let settings = [
            ("schemas.enable".to_owned(), has_schemas.to_string()),
            ("decimal.format".to_owned(), "NUMERIC".to_owned()),
        ];
        Ok(Json((plugin.make)(&Settings::from(BTreeMap::from(settings)), Side::Value)?))
    }

    /// `json` is a part of `line`.
    pub(crate) fn read(&mut self, line: &Bytes, json: &str) -> Result<Data, String> {
        if json == "null" {
            return Ok(Data::NULL);
        }
        let bytes = line.slice_ref(json.as_bytes());
        self.0.read("", Some(&bytes)).map_err(|error| error.to_string())
    }

    /// Adds data to a line.
    pub(crate) fn write(&mut self, line: &mut Vec<u8>, data: &Data) -> Result<(), String> {
        let json = self.0.write("", data).map_err(|error| error.to_string())?;
        line.extend_from_slice(json.as_deref().unwrap_or(b"null"));
        Ok(())
    }
}
