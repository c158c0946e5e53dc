//! Transforms of the topic: RegexRouter, TimestampRouter.

use connector::{Importance, Record, Setting, SettingError};

use super::rewrite::Rewrite;
use crate::{DateFormat, Transform, TransformError, TransformPlugin};

pub(super) const REGEX_ROUTER: TransformPlugin = TransformPlugin {
    class: "org.apache.kafka.connect.transforms.RegexRouter",
    has_parts: false,
    settings: &[REGEX, REPLACEMENT],
    compat: &[],
    make: |settings, _| Ok(Box::new(RegexRouter(Rewrite::new(settings, &REGEX, &REPLACEMENT)?))),
};

pub(super) const TIMESTAMP_ROUTER: TransformPlugin = TransformPlugin {
    class: "org.apache.kafka.connect.transforms.TimestampRouter",
    has_parts: false,
    settings: &[TOPIC_FORMAT, TIMESTAMP_FORMAT],
    compat: &[],
    make: |settings, _| {
        let format = DateFormat::new(settings.required(&TIMESTAMP_FORMAT)?);
        let wrong = |error: crate::PatternError| {
            SettingError::new(TIMESTAMP_FORMAT.name, error.to_string())
        };
        let topic = settings.required(&TOPIC_FORMAT)?.to_owned();
        Ok(Box::new(TimestampRouter { topic, format: format.map_err(wrong)? }))
    },
};

const REGEX: Setting =
    Setting::string("regex", "Regular expression that must match the whole topic name.")
        .importance(Importance::High);
const REPLACEMENT: Setting =
    Setting::string("replacement", "New topic name. $1 refers to the first capture group.")
        .importance(Importance::High);
const TOPIC_FORMAT: Setting = Setting::string(
    "topic.format",
    "New topic name, with ${topic} for the original name and ${timestamp} for the record \
     timestamp.",
)
.default("${topic}-${timestamp}")
.importance(Importance::High);
const TIMESTAMP_FORMAT: Setting =
    Setting::string("timestamp.format", "SimpleDateFormat pattern for the timestamp.")
        .default("yyyyMMdd")
        .importance(Importance::High);

struct RegexRouter(Rewrite);

impl Transform for RegexRouter {
    fn apply(
        &mut self,
        mut record: Record,
        _: Option<i64>,
    ) -> Result<Option<Record>, TransformError> {
        if let Some(topic) = self.0.apply(&record.topic)? {
            record.topic = topic.into();
        }
        Ok(Some(record))
    }
}

struct TimestampRouter {
    topic: String,
    format: DateFormat,
}

impl Transform for TimestampRouter {
    fn apply(
        &mut self,
        mut record: Record,
        _: Option<i64>,
    ) -> Result<Option<Record>, TransformError> {
        let ms =
            record.timestamp.ok_or_else(|| TransformError::new("Timestamp missing on record"))?;
        let topic = self.topic.replace("${topic}", &record.topic);
        record.topic = topic.replace("${timestamp}", &self.format.show(ms)).into();
        Ok(Some(record))
    }
}
