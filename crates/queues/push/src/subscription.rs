//! Reads a subscription from its group's settings, and decides whether and where it runs.

use std::time::Duration;

use client_core::Placement;
use config::{PushUrl, Value, table};
use metadata::{ConfigMap, Image};
use security::{JobDenial, Owner, Resource};
use web::header::HeaderValue;
use wire::{Str, Uuid};

use crate::scheduler::Host;
use crate::signature::Secrets;

pub(crate) const URL: &str = "push.url";
const NO_OWNER: &str = "its owner (push.principal) was deleted; set push.url again to take it over";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    PubSub,
    Raw,
}

/// A subscription that may run. Its task is restarted when any of this changes.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Subscription {
    pub(crate) group: Str,
    pub(crate) topic: Str,
    pub(crate) topic_id: Uuid,
    pub(crate) url: PushUrl,
    pub(crate) format: Format,
    pub(crate) secrets: Secrets,
    pub(crate) authorization: Option<HeaderValue>,
    pub(crate) timeout: Duration,
    pub(crate) in_flight_max: usize,
}

/// Why a subscription does not run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Stopped {
    Paused,
    /// Its topic is a mirror, or is being restored.
    Standby(String),
    Blocked(String),
}

/// The active broker that runs a group's subscription.
pub(crate) fn owner(image: &Image, group: &str) -> Option<i32> {
    let active = image.cluster.brokers.values().filter(|broker| broker.is_active());
    Placement::by_key(active.map(|broker| broker.id).collect(), group).owner()
}

fn authorization(settings: &ConfigMap, url: &PushUrl) -> Result<Option<HeaderValue>, Stopped> {
    let Some(setting) = settings.get("push.authorization") else { return Ok(None) };
    let parts = PushUrl::split_authorization(setting).filter(|(own, _)| own == url);
    let mut value =
        parts.and_then(|(_, value)| HeaderValue::from_str(value).ok()).ok_or_else(|| {
            Stopped::Blocked(
                "push.authorization is for another URL; set it again, or delete it".into(),
            )
        })?;
    value.set_sensitive(true);
    Ok(Some(value))
}

impl Subscription {
    /// Checks the allow list and the creator's permissions as they are now.
    pub(crate) fn read(
        host: &dyn Host,
        (image, allowed_urls): (&Image, &[String]),
        group: &Str,
        settings: &ConfigMap,
    ) -> Result<Self, Stopped> {
        let blocked = |reason: String| Stopped::Blocked(reason);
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
            return Err(Stopped::Paused);
        }
        let url = PushUrl::parse(&text(URL)?).map_err(|_| invalid(URL))?;
        if !url.is_allowed(allowed_urls) {
            return Err(blocked(format!("{url} is not in push.allowed.urls")));
        }
        let topic = text("push.topic")?;
        let principal = text("push.principal").map_err(|_| blocked(NO_OWNER.to_owned()))?;
        let name = principal.strip_prefix("User:").ok_or_else(|| invalid("push.principal"))?;
        let owner = Owner::new(name, &text("push.principal.id").unwrap_or_default());
        let address = text("push.principal.host")?.parse();
        let address = address.map_err(|_| invalid("push.principal.host"))?;
        for (kind, resource) in
            [("topic", Resource::Topic(&topic)), ("group", Resource::Group(group))]
        {
            host.check_read((&owner, address), resource).map_err(|denial| {
                blocked(match denial {
                    JobDenial::Denied => {
                        format!("{principal} is denied Read on {kind} {}", resource.name())
                    }
                    JobDenial::OwnerDeleted => NO_OWNER.to_owned(),
                    JobDenial::Undecided => format!("the groups of {principal} are not known now"),
                })
            })?;
        }
        let missing = || blocked(format!("topic {topic} does not exist"));
        Ok(Subscription {
            group: group.clone(),
            topic_id: image.topics.id(&topic).ok_or_else(missing)?,
            topic: Str::from(topic),
            authorization: authorization(settings, &url)?,
            url,
            format: if text("push.format")? == "raw" { Format::Raw } else { Format::PubSub },
            secrets: Secrets::parse(&text("push.secret")?).ok_or_else(|| invalid("push.secret"))?,
            timeout: Duration::from_millis(number("push.timeout.ms")?.into()),
            in_flight_max: number("push.max.in.flight")? as usize,
        })
    }
}
