//! Turns a record into an HTTP request: Pub/Sub's JSON envelope, or the bare value with headers.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use client_core::{ConsumedRecord, RecordId};
use serde_json::{Map, Value, json};
use web::client::ClientRequest;
use web::header::{AUTHORIZATION, CONTENT_TYPE, HeaderName, HeaderValue};
use web::{HeaderMap, Method};

use crate::subscription::{Format, Subscription};

/// The end of the year 9999, which is the last time that RFC 3339 and `jiff` can both write.
const TIME_MAX_MS: i64 = 253_402_207_200_000;
/// The limit of a raw request's record headers.
const HEADERS_MAX: usize = 1_000;
/// Record headers that keep their names in a raw request. All others get a prefix, so that a
/// producer cannot set `Authorization`, `Host` or a header that makes a proxy change the path.
const PASSED_HEADERS: [&str; 4] = ["content-encoding", "content-type", "traceparent", "tracestate"];
/// Marks a name whose value is in Base64, as in gRPC.
const BINARY: &str = "-bin";

/// A request without its signature. It shares no memory with the fetch response.
pub(crate) struct Message {
    pub(crate) record: RecordId,
    pub(crate) is_retry: bool,
    pub(crate) is_last_attempt: bool,
    /// How many records the target had accepted when it was last unavailable for this one.
    pub(crate) deferred_at: Option<u64>,
    /// The same in every attempt, and unique even if the topic is created again.
    id: String,
    headers: HeaderMap,
    body: Bytes,
}

impl Message {
    /// `None` if the record's headers do not fit into an HTTP request.
    pub(crate) fn new(subscription: &Subscription, record: &ConsumedRecord) -> Option<Self> {
        let ConsumedRecord { partition, offset, .. } = *record;
        let id = format!("{}-{partition}-{offset}", subscription.topic_id);
        let name =
            format!("projects/ottla/subscriptions/{}", web::url::encode(&subscription.group));
        let time =
            jiff::Timestamp::from_millisecond(record.timestamp.clamp(0, TIME_MAX_MS)).ok()?;
        let time = format!("{time:.3}");
        let (headers, body) = match subscription.format {
            Format::PubSub => {
                let json = HeaderValue::from_static("application/json");
                let body = envelope(record, &id, &name, &time).to_string();
                (HeaderMap::from_iter([(CONTENT_TYPE, json)]), Bytes::from(body))
            }
            Format::Raw => {
                let body = Bytes::copy_from_slice(record.value.as_deref().unwrap_or_default());
                (raw_headers(record, &id, &name, &time)?, body)
            }
        };
        let is_retry = attempt(record) > 1;
        let limit = subscription.delivery_limit;
        let is_last_attempt = limit > 1 && i32::from(attempt(record)) >= limit;
        Some(Message {
            record: record.id(),
            is_retry,
            is_last_attempt,
            deferred_at: None,
            id,
            headers,
            body,
        })
    }

    pub(crate) fn bytes(&self) -> usize {
        let headers = self.headers.iter().map(|(name, value)| name.as_str().len() + value.len());
        self.body.len() + headers.sum::<usize>()
    }

    /// Signs the message with the time of this attempt.
    pub(crate) fn request(&self, subscription: &Subscription, now_ms: i64) -> ClientRequest {
        let (mut headers, seconds) = (self.headers.clone(), now_ms / 1_000);
        let signature = subscription.secrets.sign(&self.id, seconds, &self.body);
        for (name, value) in [
            ("webhook-id", self.id.clone()),
            ("webhook-timestamp", seconds.to_string()),
            ("webhook-signature", signature),
        ] {
            let name = HeaderName::from_static(name);
            headers.extend(HeaderValue::try_from(value).map(|value| (name, value)));
        }
        headers.extend(subscription.authorization.clone().map(|value| (AUTHORIZATION, value)));
        let (target, body) = (subscription.url.target.clone(), self.body.clone());
        ClientRequest { method: Method::POST, target, headers, body }
    }
}

fn envelope(record: &ConsumedRecord, id: &str, subscription: &str, time: &str) -> Value {
    let mut attributes = Map::new();
    for header in &record.headers {
        let name = String::from_utf8_lossy(&header.key);
        let value = header.value.as_deref().unwrap_or_default();
        match str::from_utf8(value) {
            Ok(text) => attributes.insert(name.into_owned(), text.into()),
            Err(_) => attributes.insert(format!("{name}{BINARY}"), base64(value).into()),
        };
    }
    // Pub/Sub sends these two under both spellings.
    let mut message =
        json!({"messageId": id, "message_id": id, "publishTime": time, "publish_time": time});
    if let Some(key) = record.key.as_deref().filter(|key| !key.is_empty()) {
        match str::from_utf8(key) {
            Ok(text) => message["orderingKey"] = text.into(),
            Err(_) => _ = attributes.insert(format!("ottla.key{BINARY}"), base64(key).into()),
        }
    }
    if let Some(value) = &record.value {
        message["data"] = base64(value).into();
    }
    if !attributes.is_empty() {
        message["attributes"] = attributes.into();
    }
    let mut envelope = json!({"subscription": subscription, "deliveryAttempt": attempt(record)});
    envelope["message"] = message;
    envelope
}

fn raw_headers(
    record: &ConsumedRecord,
    id: &str,
    subscription: &str,
    time: &str,
) -> Option<HeaderMap> {
    if record.headers.len() > HEADERS_MAX {
        return None;
    }
    let mut headers = HeaderMap::new();
    let mut add = |name: &str, value: &[u8]| {
        let is_text = value.iter().all(|byte| matches!(byte, b' '..=b'~'));
        let (name, value) = if is_text && value.trim_ascii() == value {
            (name.to_owned(), HeaderValue::from_bytes(value))
        } else {
            (format!("{name}{BINARY}"), HeaderValue::try_from(base64(value)))
        };
        headers.try_append(HeaderName::try_from(name).ok()?, value.ok()?).ok()
    };
    add("x-goog-pubsub-subscription-name", subscription.as_bytes())?;
    add("x-goog-pubsub-message-id", id.as_bytes())?;
    add("x-goog-pubsub-publish-time", time.as_bytes())?;
    add("ottla-delivery-attempt", attempt(record).to_string().as_bytes())?;
    if let Some(key) = record.key.as_deref().filter(|key| !key.is_empty()) {
        add("x-goog-pubsub-ordering-key", key)?;
    }
    for header in &record.headers {
        let name = web::url::encode(&String::from_utf8_lossy(&header.key)).to_ascii_lowercase();
        let prefix = if PASSED_HEADERS.contains(&name.as_str()) { "" } else { "ottla-header-" };
        add(&format!("{prefix}{name}"), header.value.as_deref().unwrap_or_default())?;
    }
    headers.entry(CONTENT_TYPE).or_insert(HeaderValue::from_static("application/octet-stream"));
    Some(headers)
}

fn attempt(record: &ConsumedRecord) -> i16 {
    record.delivery_count.unwrap_or(1)
}

fn base64(bytes: &[u8]) -> String {
    BASE64_STANDARD.encode(bytes)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use client_core::Header;
    use config::PushUrl;
    use wire::{Str, Uuid};

    use super::*;
    use crate::signature::Secrets;

    fn message(format: Format, timestamp: i64, headers: &[(&[u8], &[u8])]) -> Option<Message> {
        let subscription = Subscription {
            group: Str::from_static("a/b"),
            topic: Str::from_static("t"),
            topic_id: Uuid::ZERO,
            url: PushUrl::parse("http://a").unwrap(),
            format,
            authorization: None,
            secrets: Secrets::parse("whsec_abcd").unwrap(),
            timeout: Duration::ZERO,
            in_flight_max: 1,
            delivery_limit: 5,
        };
        let header = |(key, value): &(&[u8], &[u8])| Header {
            key: Bytes::copy_from_slice(key),
            value: Some(Bytes::copy_from_slice(value)),
        };
        let record = ConsumedRecord {
            topic: subscription.topic.clone(),
            partition: 2,
            offset: 7,
            timestamp,
            timestamp_type: None,
            leader_epoch: 0,
            delivery_count: Some(3),
            key: Some(Bytes::from_static(b"\xff")),
            value: None,
            headers: headers.iter().map(header).collect(),
        };
        Message::new(&subscription, &record)
    }

    #[test]
    fn bytes_that_are_not_text_are_marked_in_the_envelope() {
        let body = message(Format::PubSub, -1, &[(b"a", b"\xfe"), (b"b", b"c")]).unwrap().body;
        let (id, time) = ("AAAAAAAAAAAAAAAAAAAAAA-2-7", "1970-01-01T00:00:00.000Z");
        let expected = json!({
            "deliveryAttempt": 3,
            "subscription": "projects/ottla/subscriptions/a%2Fb",
            "message": {
                "attributes": {"a-bin": "/g==", "b": "c", "ottla.key-bin": "/w=="},
                "messageId": id, "message_id": id, "publishTime": time, "publish_time": time,
            },
        });
        assert_eq!(serde_json::from_slice::<Value>(&body).unwrap(), expected);
        assert!(message(Format::PubSub, i64::MAX, &[]).is_some());
    }

    #[test]
    fn a_producer_cannot_set_the_headers_of_a_raw_request() {
        let given: [(&[u8], &[u8]); 4] = [
            (b"Authorization", b"a"),
            (b"x: y\r\nz", b"b\r\nHost: c"),
            (b"Content-Type", b"text/plain"),
            (b"", b""),
        ];
        let headers = message(Format::Raw, 0, &given).unwrap().headers;
        let mut lines: Vec<String> =
            (headers.iter().filter(|it| !it.0.as_str().starts_with("x-goog")))
                .map(|(name, value)| format!("{name}={}", value.to_str().unwrap()))
                .collect();
        lines.sort();
        let expected = [
            "content-type=text/plain",
            "ottla-delivery-attempt=3",
            "ottla-header-=",
            "ottla-header-authorization=a",
            "ottla-header-x%3a%20y%0d%0az-bin=Yg0KSG9zdDogYw==",
        ];
        assert_eq!(lines, expected);
        assert_eq!(headers["x-goog-pubsub-ordering-key-bin"], "/w==");
        assert!(message(Format::Raw, 0, &[(&b"a"[..], &b"b"[..]); HEADERS_MAX + 1]).is_none());
        assert!(message(Format::Raw, 0, &[(&vec![b'a'; 70_000], b"b")]).is_none());
    }
}
