//! Reads a subscription from its group's settings.

use std::time::Duration;

use config::{PushUrl, ServerConfig, Value, table};
use jobs::{Definition, Halt};
use metadata::ConfigMap;
use web::header::HeaderValue;
use wire::{Str, Uuid};

use crate::signature::Secrets;

pub(crate) const URL: &str = "push.url";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    PubSub,
    Raw,
}

/// A subscription that may run. Its task is restarted when any of this changes.
#[derive(Clone, PartialEq, Eq)]
pub struct Subscription {
    pub(crate) group: Str,
    pub(crate) topic: Str,
    pub(crate) topic_id: Uuid,
    pub(crate) url: PushUrl,
    pub(crate) format: Format,
    pub(crate) secrets: Secrets,
    pub(crate) authorization: Option<HeaderValue>,
    pub(crate) timeout: Duration,
    pub(crate) in_flight_max: usize,
    /// The attempts that a record gets; 0 without a limit.
    pub(crate) delivery_limit: i32,
}

fn delivery_limit(settings: &ConfigMap, config: &ServerConfig) -> i32 {
    let own = |name: &str| settings.get(name)?.trim().parse::<i32>().ok().filter(|it| *it >= 0);
    own("queue.delivery.limit")
        .or_else(|| own("share.delivery.count.limit"))
        .unwrap_or(config.share.delivery_count_limit)
}

fn authorization(settings: &ConfigMap, url: &PushUrl) -> Result<Option<HeaderValue>, Halt> {
    let Some(setting) = settings.get("push.authorization") else { return Ok(None) };
    let parts = PushUrl::split_authorization(setting).filter(|(own, _)| own == url);
    let mut value =
        parts.and_then(|(_, value)| HeaderValue::from_str(value).ok()).ok_or_else(|| {
            Halt::Blocked(
                "push.authorization is for another URL; set it again, or delete it".into(),
            )
        })?;
    value.set_sensitive(true);
    Ok(Some(value))
}

impl Subscription {
    pub(crate) fn read(job: &Definition<'_>, config: &ServerConfig) -> Result<Self, Halt> {
        let Definition { image, name: group, settings, .. } = *job;
        let blocked = |reason: String| Halt::Blocked(reason);
        let value = |name: &str| {
            let row = table::find(table::GROUP, name)?;
            settings.get(name).map_or_else(|| Value::default_of(row), |text| row.parse(text).ok())
        };
        let invalid = |name: &str| blocked(format!("{name} is missing or invalid"));
        let text = |name: &str| match value(name) {
            Some(Value::String(text)) if !text.is_empty() => Ok(text),
            Some(Value::Password(text)) => Ok(text.reveal().to_owned()),
            _ => Err(invalid(name)),
        };
        let number = |name: &str| match value(name) {
            Some(Value::Int(number)) => Ok(number.unsigned_abs()),
            _ => Err(invalid(name)),
        };
        if matches!(value("push.paused"), Some(Value::Boolean(true))) {
            return Err(Halt::Paused);
        }
        let url = PushUrl::parse(&text(URL)?).map_err(|_| invalid(URL))?;
        if !url.is_allowed(&config.products.push_allowed_urls) {
            return Err(blocked(format!("{url} is not in push.allowed.urls")));
        }
        let topic = job.topic()?;
        let missing = || blocked(format!("topic {topic} does not exist"));
        Ok(Subscription {
            group: group.clone(),
            topic_id: image.topics.id(topic).ok_or_else(missing)?,
            topic: Str::copy_from(topic),
            authorization: authorization(settings, &url)?,
            url,
            format: if text("push.format")? == "raw" { Format::Raw } else { Format::PubSub },
            secrets: Secrets::parse(&text("push.secret")?).ok_or_else(|| invalid("push.secret"))?,
            timeout: Duration::from_millis(number("push.timeout.ms")?.into()),
            in_flight_max: number("push.max.in.flight")? as usize,
            delivery_limit: delivery_limit(settings, config),
        })
    }
}
