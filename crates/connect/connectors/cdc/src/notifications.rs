//! Tells what becomes of snapshots: in the log, or in a topic, as Debezium's notifications do.

use std::sync::Arc;

use connector::{Data, Kind, Record, Schema, SettingError, Settings, Value};

use crate::records::plain;
use crate::settings as s;

/// The rows that are there at the start, or that a blocking signal asks for.
pub(crate) const INITIAL: &str = "Initial Snapshot";
/// Rows that are read while changes go on.
pub(crate) const INCREMENTAL: &str = "Incremental Snapshot";

/// What has become of a snapshot.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Notice {
    /// The signal that asked for it; none at the start of a connector.
    pub(crate) signal: Option<String>,
    /// [`INITIAL`] or [`INCREMENTAL`].
    pub(crate) of: &'static str,
    /// Such as `STARTED`.
    pub(crate) event: &'static str,
    pub(crate) data: Vec<(&'static str, String)>,
}

/// Where notices go.
#[derive(Clone, Debug)]
pub(crate) struct Notifications {
    is_logged: bool,
    topic: Option<Arc<str>>,
    /// The schemas of keys and values.
    schemas: [Arc<Schema>; 2],
}

impl Notifications {
    pub(crate) fn read(settings: &Settings) -> Result<Self, SettingError> {
        let (mut is_logged, mut to_topic) = (false, false);
        for channel in settings.list(&s::NOTIFICATIONS)? {
            match channel.to_ascii_lowercase().as_str() {
                "log" => is_logged = true,
                "sink" => to_topic = true,
                // There is no JMX; the same notices are in the other two.
                "jmx" => {}
                other => {
                    let reason = format!("contains {other:?}; valid channels are log and sink");
                    return Err(SettingError::new(s::NOTIFICATIONS.name, reason));
                }
            }
        }
        let topic = settings.text(&s::NOTIFICATION_TOPIC)?.map(str::trim);
        let topic = topic.filter(|topic| !topic.is_empty());
        if to_topic && topic.is_none() {
            let reason = "is required when notification.enabled.channels contains sink";
            return Err(SettingError::new(s::NOTIFICATION_TOPIC.name, reason));
        }
        let topic = topic.filter(|_| to_topic).map(Arc::from);
        Ok(Notifications { is_logged, topic, schemas: schemas() })
    }

    /// Logs a notice, and returns its record, if they are wanted.
    pub(crate) fn tell(
        &self,
        notice: Notice,
        prefix: &str,
        id: String,
        now: i64,
    ) -> Option<Record> {
        let Notice { signal, of, event, mut data } = notice;
        data.push(("connector_name", prefix.to_owned()));
        if self.is_logged {
            tracing::info!("{of}: {event} {data:?}");
        }
        let topic = Arc::clone(self.topic.as_ref()?);
        let id = Value::text(signal.unwrap_or(id));
        let data = data.into_iter().map(|(name, value)| (Value::text(name), Value::text(value)));
        let value = vec![
            id.clone(),
            Value::text(event),
            Value::text(of),
            Value::Map(data.collect()),
            Value::Int64(now),
        ];
        let [key_schema, schema] = &self.schemas;
        let key = Data::new(Arc::clone(key_schema), Value::Struct(vec![id]));
        Some(plain(topic, key, Data::new(Arc::clone(schema), Value::Struct(value))))
    }
}

fn schemas() -> [Arc<Schema>; 2] {
    let text = || Schema::new(Kind::String);
    let data = Kind::Map(text().into(), text().into());
    let named = |schema: Schema, name: &str| {
        schema.named(format!("io.debezium.connector.common.{name}")).version(1).into()
    };
    let value = Schema::of_fields([
        ("id", text()),
        ("type", text()),
        ("aggregate_type", text()),
        ("additional_data", Schema::new(data).optional()),
        ("timestamp", Schema::new(Kind::Int64)),
    ]);
    [named(Schema::of_fields([("id", text())]), "NotificationKey"), named(value, "Notification")]
}
