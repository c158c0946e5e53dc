//! Publishes a message, and gets messages from a queue.

use amqp_codec::Properties;
use amqp_core::Message;
use amqp_core::definitions::{Object, export};
use amqp_core::queue::Verdict;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use serde_json::{Value as Json, json};
use web::Response;

use super::{Call, Failure, Result, body_with, exchanges, ok, queues};
use crate::account::Operation;
use crate::local::presented;

/// One request gets no further message after this many, or this much.
const GET_COUNT_MAX: usize = 1_000;
const GET_BYTES_MAX: usize = 32 << 20;
/// Properties must fit the frame in which consumers get them.
const PROPERTIES_BYTES_MAX: usize = 127 << 10;

fn texts<'a, 'p>(of: &'a mut Properties<'p>) -> [(&'static str, &'a mut Option<&'p [u8]>); 10] {
    [
        ("content_type", &mut of.content_type),
        ("content_encoding", &mut of.content_encoding),
        ("correlation_id", &mut of.correlation_id),
        ("reply_to", &mut of.reply_to),
        ("expiration", &mut of.expiration),
        ("message_id", &mut of.message_id),
        ("type", &mut of.message_type),
        ("user_id", &mut of.user_id),
        ("app_id", &mut of.app_id),
        ("cluster_id", &mut of.cluster_id),
    ]
}

fn read_properties(json: &Json, user: &str) -> Result<Bytes> {
    let given = Object::new(json);
    let headers = given.table("headers")?.to_fields();
    let mut properties = Properties {
        headers: json.get("headers").map(|_| &*headers),
        delivery_mode: given.integer("delivery_mode")?,
        priority: given.integer("priority")?,
        timestamp: given.integer("timestamp")?,
        ..Properties::default()
    };
    for (name, place) in texts(&mut properties) {
        given.name(name, Some(""))?;
        *place = json[name].as_str().map(str::as_bytes);
    }
    if let Some(claimed) = json["user_id"].as_str().filter(|claimed| *claimed != user) {
        let reason =
            format!("user_id property set to '{claimed}' but authenticated user was '{user}'");
        return Err(Failure::invalid(reason));
    }
    let bytes = Some(properties.to_bytes()).filter(|it| it.len() <= PROPERTIES_BYTES_MAX);
    Ok(bytes.ok_or_else(|| Failure::invalid("the properties are larger than 127 KiB"))?.into())
}

fn write_properties(mut properties: Properties<'_>) -> Json {
    // RabbitMQ writes an empty list, and `rabbitmqadmin` drops the column for an empty object.
    if properties == Properties::default() {
        return json!([]);
    }
    let headers = properties.headers.and_then(|_| properties.header_table().ok());
    let others = [
        ("headers", json!(headers.as_ref().map(export::table))),
        ("delivery_mode", json!(properties.delivery_mode)),
        ("priority", json!(properties.priority)),
        ("timestamp", json!(properties.timestamp)),
    ];
    let texts =
        texts(&mut properties).map(|(name, it)| (name, json!(it.map(String::from_utf8_lossy))));
    others.into_iter().chain(texts).filter(|(_, value)| !value.is_null()).collect()
}

pub(super) async fn publish(call: Call) -> Result<Response> {
    let client = call.client(call.argument(0))?;
    let name = exchanges::named(&call, 1);
    if call.node.catalog.read().exchange(&client.vhost, name).is_some_and(|it| it.internal) {
        client.check_exchange(Operation::Write, name).await?;
        return Err(Failure::invalid(format!("cannot publish to internal exchange '{name}'")));
    }
    let json = body_with(&call, json!({"exchange": name}))?;
    let given = Object::new(&json);
    let payload = json["payload"].as_str().ok_or_else(|| given.invalid("payload", "a string"))?;
    let body = match json["payload_encoding"].as_str() {
        Some("string") => payload.as_bytes().to_vec(),
        Some("base64") => BASE64_STANDARD
            .decode(payload.replace(['\r', '\n'], ""))
            .map_err(|_| given.invalid("payload", "Base64"))?,
        _ => return Err(given.invalid("payload_encoding", "string or base64").into()),
    };
    if body.len() > call.node.config.message_bytes_max {
        return Err(Failure::invalid("the message is larger than amqp.message.max.bytes"));
    }
    given.table("properties")?;
    let message = Message {
        exchange: given.name("exchange", None)?,
        routing_key: given.name("routing_key", None)?.into_bytes(),
        properties: read_properties(&json["properties"], &call.user)?,
        body: body.into(),
        ..Message::default()
    };
    ok(&json!({"routed": Box::pin(client.publish(message)).await?}))
}

fn row(message: &Message, bytes_max: usize, may_be_text: bool) -> Json {
    let body = message.body.get(..bytes_max).unwrap_or(&message.body);
    let (payload, encoding) = match str::from_utf8(body) {
        Ok(text) if may_be_text => (text.to_owned(), "string"),
        _ => (BASE64_STANDARD.encode(body), "base64"),
    };
    json!({
        "exchange": &*message.exchange,
        "routing_key": message.key().text(),
        "properties": write_properties(message.properties()),
        "payload_bytes": message.body.len(),
        "payload": payload,
        "payload_encoding": encoding,
    })
}

pub(super) async fn get(call: Call) -> Result<Response> {
    let (client, queue) = queues::find(&call, Operation::Read).await?;
    let json = body_with(&call, json!({}))?;
    let given = Object::new(&json);
    let mut verdict = match json["ackmode"].as_str() {
        Some("ack_requeue_true" | "reject_requeue_true") => Verdict::Requeue,
        Some("ack_requeue_false") => Verdict::Accept,
        Some("reject_requeue_false") => Verdict::Reject,
        _ => return Err(given.invalid("ackmode", "(ack|reject)_requeue_(true|false)").into()),
    };
    web::audit::detail("ackmode", json["ackmode"].clone());
    let count = given.integer("count")?.unwrap_or(1).min(GET_COUNT_MAX);
    let bytes_max = given.integer("truncate")?.unwrap_or(usize::MAX);
    let local = client.known_queue(&queue.name)?;
    let source = local.source(&call.account)?;
    call.node.touch(&local).await?;
    let (mut items, mut rows, mut bytes) = (Vec::new(), Vec::new(), 0);
    let taken = async {
        while items.len() < count
            && bytes < GET_BYTES_MAX
            && let Some((item, left)) = Box::pin(local.get(&source)).await?
        {
            let message = presented(&source, &item).unwrap_or_else(|| item.message.clone());
            let mut row = row(&message, bytes_max, json["encoding"] != "base64");
            (row["redelivered"], row["message_count"]) = (item.redelivered.into(), left.into());
            bytes += message.size();
            rows.push(row);
            items.push(item);
        }
        Ok::<_, Failure>(())
    };
    let taken = taken.await.inspect_err(|_| verdict = Verdict::Requeue);
    call.node.statistics.delivered.add(items.len() as u64);
    items.into_iter().for_each(|item| source.settle(None, item, verdict));
    source.advance();
    source.flush().await;
    taken.and_then(|()| ok(&rows.into()))
}
