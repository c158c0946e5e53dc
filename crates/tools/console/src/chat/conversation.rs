//! The messages of a chat, in the format of the Chat Completions API, and the order they must have.

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use crate::error::Error;

const MESSAGES_MAX: usize = 200;
const BYTES_MAX: usize = 512 << 10;
/// Tool calls in one message of the model.
pub(super) const CALLS_MAX: usize = 16;

/// There is no system message: only the server writes that.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "role", rename_all = "lowercase")]
pub(super) enum Message {
    User { content: String },
    Assistant(Reply),
    Tool { tool_call_id: String, content: String },
}

/// A message of the model.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Reply {
    #[serde(default, deserialize_with = "text_or_parts")]
    pub(super) content: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) tool_calls: Option<Vec<ToolCall>>,
    /// Endpoints that send it want it back.
    #[serde(skip_serializing_if = "Option::is_none")]
    reasoning_content: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct ToolCall {
    #[serde(default)]
    pub(super) id: String,
    #[serde(rename = "type", default)]
    kind: CallKind,
    pub(super) function: Function,
    /// Endpoints that send it want it back.
    #[serde(skip_serializing_if = "Option::is_none")]
    extra_content: Option<Value>,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum CallKind {
    #[default]
    Function,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Function {
    pub(super) name: String,
    /// JSON, as text.
    pub(super) arguments: String,
}

/// Joins the text of content parts. Other parts, such as the model's reasoning, are not the answer.
fn text_or_parts<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    match Value::deserialize(deserializer)? {
        Value::Null => Ok(None),
        Value::String(text) => Ok(Some(text)),
        Value::Array(parts) => {
            let texts = parts.iter().filter_map(|part| match part["type"].as_str()? {
                member @ ("text" | "refusal") => part[member].as_str(),
                _ => None,
            });
            Ok(Some(texts.collect()))
        }
        _ => Err(serde::de::Error::custom("content is neither text nor a list of parts")),
    }
}

impl Reply {
    pub(super) fn calls(&self) -> &[ToolCall] {
        self.tool_calls.as_deref().unwrap_or_default()
    }
}

/// Messages in which the results of tool calls directly follow them, in their order.
pub(super) struct Conversation(Vec<Message>);

impl Conversation {
    pub(super) fn new(messages: Vec<Message>) -> Result<Self, Error> {
        if messages.len() > MESSAGES_MAX {
            return Err(too_long());
        }
        let mut conversation = Self(Vec::new());
        for (at, message) in messages.into_iter().enumerate() {
            let is_in_order = match (&message, conversation.pending_call()) {
                (Message::Tool { tool_call_id, .. }, Some(call)) => call.id == *tool_call_id,
                (Message::User { .. }, None) => true,
                (Message::Assistant(reply), None) => at > 0 && reply.calls().len() <= CALLS_MAX,
                _ => false,
            };
            if !is_in_order {
                return Err(Error::bad_request(format!("messages[{at}] is out of order")));
            }
            conversation.push(message);
        }
        conversation.check_size()?;
        Ok(conversation)
    }

    pub(super) fn messages(&self) -> &[Message] {
        &self.0
    }

    pub(super) fn push(&mut self, message: Message) {
        self.0.push(message);
    }

    pub(super) fn check_size(&self) -> Result<(), Error> {
        let bytes = serde_json::to_vec(&self.0).map_or(usize::MAX, |json| json.len());
        if self.0.len() > MESSAGES_MAX || bytes > BYTES_MAX { Err(too_long()) } else { Ok(()) }
    }

    /// The first tool call without a result.
    pub(super) fn pending_call(&self) -> Option<&ToolCall> {
        let mut backwards = self.0.iter().rev().enumerate();
        match backwards.find(|(_, message)| !matches!(message, Message::Tool { .. }))? {
            (results, Message::Assistant(reply)) => reply.calls().get(results),
            _ => None,
        }
    }

    /// Whether it is the user's turn.
    pub(super) fn is_answered(&self) -> bool {
        match self.0.last() {
            Some(Message::Assistant(reply)) => reply.calls().is_empty(),
            last => last.is_none(),
        }
    }

    /// Replaces missing and repeated call IDs, so that an approval names exactly one call.
    pub(super) fn with_unique_ids(&self, mut reply: Reply) -> Reply {
        let earlier = self.0.iter().flat_map(|message| match message {
            Message::Assistant(reply) => reply.calls(),
            _ => &[],
        });
        let mut used: Vec<String> = earlier.map(|call| call.id.clone()).collect();
        for call in reply.tool_calls.iter_mut().flatten() {
            let mut number = used.len();
            while call.id.is_empty() || used.contains(&call.id) {
                call.id = format!("call{number:05}");
                number += 1;
            }
            used.push(call.id.clone());
        }
        reply
    }
}

fn too_long() -> Error {
    let limits = format!("{MESSAGES_MAX} messages or {} KiB", BYTES_MAX >> 10);
    Error::new(413, format!("the conversation exceeds {limits}; start a new chat"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn calls(ids: &[&str]) -> Value {
        let call = |id| json!({"id": id, "function": {"name": "overview", "arguments": "{}"}});
        json!({"role": "assistant", "tool_calls": ids.iter().map(call).collect::<Vec<_>>()})
    }

    fn read(messages: &[&Value]) -> Result<Conversation, Error> {
        Conversation::new(serde_json::from_value(json!(messages)).unwrap())
    }

    #[test]
    fn results_follow_their_calls() {
        let user = json!({"role": "user", "content": "why?"});
        let result = |id| json!({"role": "tool", "tool_call_id": id, "content": "{}"});
        let (both, a, b) = (calls(&["a", "b"]), result("a"), result("b"));
        let pending = |messages: &[&Value]| {
            read(messages).map(|read| read.pending_call().map(|call| call.id.clone()))
        };
        assert_eq!(pending(&[&user, &both]), Ok(Some("a".into())));
        assert_eq!(pending(&[&user, &both, &a]), Ok(Some("b".into())));
        assert_eq!(pending(&[&user, &both, &a, &b]), Ok(None));
        for wrong in [&[&both][..], &[&user, &a], &[&user, &both, &b], &[&user, &both, &a, &user]] {
            assert_eq!(pending(wrong).unwrap_err().status, 400);
        }
        assert!(
            serde_json::from_value::<Message>(json!({"role": "system", "content": ""})).is_err()
        );
    }

    #[test]
    fn a_conversation_is_bounded() {
        let user = |bytes| json!({"role": "user", "content": "x".repeat(bytes)});
        assert!(read(&[&user(1); MESSAGES_MAX]).is_ok());
        assert_eq!(read(&[&user(1); MESSAGES_MAX + 1]).err(), Some(too_long()));
        assert_eq!(read(&[&user(BYTES_MAX)]).err(), Some(too_long()));
    }

    #[test]
    fn call_ids_become_unique() {
        let user = json!({"role": "user", "content": "why?"});
        let conversation = read(&[&user, &calls(&["a"])]).unwrap();
        let reply = serde_json::from_value(calls(&["a", "", "b", "b"])).unwrap();
        let reply = conversation.with_unique_ids(reply);
        let ids: Vec<&str> = reply.calls().iter().map(|call| call.id.as_str()).collect();
        assert_eq!(ids, ["call00001", "call00002", "b", "call00004"]);
    }
}
