//! Debezium's BinaryDataConverter: binary outbox payloads pass as they are, and other records, such as
//! heartbeats, go to a second converter.

use bytes::Bytes;
use connector::{Compat, Data, Kind, Setting, SettingError, Settings, Value};

use crate::bytes_and_text::BYTES;
use crate::{Converter, ConverterPlugin, Error, SchemaResponse, Side};

pub(crate) const PLUGIN: ConverterPlugin = ConverterPlugin {
    class: "io.debezium.converters.BinaryDataConverter",
    settings: &[DELEGATE],
    compat: &[Compat::family("delegate.converter.type.*")],
    make,
};

const DELEGATE: Setting = Setting::class(
    "delegate.converter.type",
    "Converter for data that is not binary. Its settings have this name as their prefix.",
)
.or_nothing();

struct BinaryData {
    bytes: Box<dyn Converter>,
    delegate: Option<Box<dyn Converter>>,
}

fn make(settings: &Settings, side: Side) -> Result<Box<dyn Converter>, SettingError> {
    let delegate = settings.text(&DELEGATE)?.map(|class| {
        let unknown = || SettingError::new(DELEGATE.name, format!("unknown converter {class:?}"));
        let plugin = ConverterPlugin::find(class).filter(|plugin| plugin.class != PLUGIN.class);
        plugin.ok_or_else(unknown)?.delegate(settings, "delegate.converter.type.", side)
    });
    Ok(Box::new(BinaryData {
        bytes: (BYTES.make)(settings, side)?,
        delegate: delegate.transpose()?,
    }))
}

impl Converter for BinaryData {
    fn write(&mut self, topic: &str, data: &Data) -> Result<Option<Bytes>, Error> {
        let is_binary = match &data.schema {
            Some(schema) => schema.kind == Kind::Bytes,
            None => matches!(data.value, Value::Null | Value::Bytes(_)),
        };
        match &mut self.delegate {
            _ if is_binary => self.bytes.write(topic, data),
            Some(delegate) => delegate.write(topic, data),
            None => Err(Error::data("data that is not binary needs delegate.converter.type")),
        }
    }

    fn read(&mut self, topic: &str, bytes: Option<&Bytes>) -> Result<Data, Error> {
        self.bytes.read(topic, bytes)
    }

    fn learn(&mut self, response: SchemaResponse) -> Result<(), Error> {
        self.delegate.as_mut().map_or(Ok(()), |delegate| delegate.learn(response))
    }
}
