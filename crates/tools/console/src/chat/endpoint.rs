//! A client of an OpenAI-compatible Chat Completions endpoint.

use std::time::Duration;

use env::Env;
use serde::Deserialize;
use serde_json::{Value, json};
use web::client::{Client, ClientRequest, ClientResponse, Target};
use web::header::{self, HeaderValue};
use web::{HeaderMap, Method};

use super::conversation::{CALLS_MAX, Reply};
use super::usage::Usage;
use crate::call::JSON;
use crate::error::Error;

/// A model on a local CPU is slow.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(180);
const RESPONSE_BYTES_MAX: usize = 256 << 10;
/// Characters of the endpoint's error message that users see.
const ERROR_CHARS_MAX: usize = 600;
const RETRIES_MAX: usize = 3;
/// A user who would have to wait longer gets the error instead.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(30);
const OPERATION: &str = "/chat/completions";

/// The model that the console's assistant uses.
#[derive(Clone, Debug)]
pub struct ChatEndpoint {
    target: Target,
    model: String,
    /// Marked as sensitive, so `Debug` hides it.
    authorization: Option<HeaderValue>,
}

/// Why the assistant's settings cannot be used. The messages repeat no value, which may be secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChatEndpointError {
    #[error("console.assistant.url is not a valid URL; expected one like http://host:11434/v1")]
    Url,
    #[error("console.assistant.url must not contain credentials; use console.assistant.api.key")]
    Credentials,
    #[error("console.assistant.model is required when console.assistant.url is set")]
    Model,
    #[error("console.assistant.api.key is not valid in an HTTP header")]
    Key,
}

#[derive(Deserialize)]
struct Completion {
    choices: Vec<Choice>,
    usage: Option<Tokens>,
}

#[derive(Deserialize)]
struct Choice {
    message: ChoiceMessage,
    finish_reason: Option<String>,
}

#[derive(Deserialize)]
struct ChoiceMessage {
    refusal: Option<String>,
    #[serde(flatten)]
    reply: Reply,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Tokens {
    prompt_tokens: u64,
    completion_tokens: u64,
}

impl ChatEndpoint {
    /// `None` if `url` is empty.
    ///
    /// # Errors
    /// A setting is missing or invalid.
    pub fn new(url: &str, model: &str, key: &str) -> Result<Option<Self>, ChatEndpointError> {
        if url.trim().is_empty() {
            return Ok(None);
        }
        let mut target = Target::parse(url).ok_or(ChatEndpointError::Url)?;
        if url.split('/').nth(2).is_some_and(|authority| authority.contains('@')) {
            return Err(ChatEndpointError::Credentials);
        }
        if model.trim().is_empty() {
            return Err(ChatEndpointError::Model);
        }
        let (path, query) =
            target.path.split_at(target.path.find('?').unwrap_or(target.path.len()));
        let base = path.trim_end_matches('/').trim_end_matches(OPERATION);
        target.path = format!("{base}{OPERATION}{query}");
        let mut authorization = None;
        if !key.trim().is_empty() {
            let value = HeaderValue::from_str(&format!("Bearer {}", key.trim()));
            let value = value.ok().filter(|_| key.is_ascii()).ok_or(ChatEndpointError::Key)?;
            authorization.insert(value).set_sensitive(true);
        }
        Ok(Some(Self { target, model: model.trim().to_owned(), authorization }))
    }

    /// What users may know: where their questions go.
    pub(crate) fn describe(&self) -> Value {
        json!({"model": self.model, "host": self.target.host})
    }

    /// Asks the model for its next message.
    pub(super) async fn complete(
        &self,
        env: &Env,
        messages: Vec<Value>,
        tools: Vec<Value>,
        usage: &Usage,
    ) -> Result<Reply, Error> {
        let Target { host, port, path, is_tls } = &self.target;
        let mut headers = HeaderMap::new();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(JSON));
        headers.extend(self.authorization.clone().map(|value| (header::AUTHORIZATION, value)));
        let body = json!({"model": self.model, "messages": messages, "tools": tools});
        let body = body.to_string().into();
        let request = ClientRequest { method: Method::POST, target: path.clone(), headers, body };
        let tls = is_tls.then(|| tls::Connector::new(tls::Settings::new(|_| None)));
        let mut client = Client::new(env.clone(), host, *port, tls, RESPONSE_TIMEOUT);
        let mut retries = 0;
        let reply = loop {
            let began = env.now();
            let response = client.send(&request).await.map_err(|error| error.to_string());
            let pause = response.as_ref().ok().and_then(retry_after);
            let reply = response.and_then(|response| self.reply(&response, usage));
            usage.count_request(reply.is_ok(), env.now().saturating_duration_since(began));
            let Some(pause) = pause.filter(|_| retries < RETRIES_MAX) else { break reply };
            retries += 1;
            env.sleep(pause).await;
        };
        reply.map_err(|reason| {
            let reason: String = self.without_key(&reason).chars().take(ERROR_CHARS_MAX).collect();
            Error::new(502, format!("Model endpoint: {reason}"))
        })
    }

    fn without_key(&self, text: &str) -> String {
        let header = self.authorization.as_ref().and_then(|value| value.to_str().ok());
        let key = header.and_then(|header| header.strip_prefix("Bearer "));
        key.map_or_else(|| text.to_owned(), |key| text.replace(key, "[hidden]"))
    }

    fn reply(&self, response: &ClientResponse, usage: &Usage) -> Result<Reply, String> {
        let ClientResponse { status, body, .. } = response;
        if body.len() > RESPONSE_BYTES_MAX {
            return Err(format!("the response exceeds {} KiB", RESPONSE_BYTES_MAX >> 10));
        }
        // Such responses quote a part of the key.
        if matches!(status, 401 | 403) {
            return Err(format!(
                "access denied (status {status}); check console.assistant.api.key"
            ));
        }
        if !response.is_success() {
            let json: Value = serde_json::from_slice(body).unwrap_or_default();
            let message = [&json["error"]["message"], &json["error"], &json["message"]];
            let message = message.into_iter().find_map(Value::as_str);
            let message = message.unwrap_or("check console.assistant.url");
            return Err(format!("status {status}: {message}"));
        }
        let completion: Completion = serde_json::from_slice(body)
            .map_err(|error| format!("the response is not a chat completion: {error}"))?;
        let tokens = completion.usage.unwrap_or_default();
        usage.prompt_tokens.add(tokens.prompt_tokens);
        usage.completion_tokens.add(tokens.completion_tokens);
        let choice = completion.choices.into_iter().next().ok_or("the response has no choices")?;
        let ChoiceMessage { refusal, mut reply } = choice.message;
        // An empty list of calls is rejected when it is sent back.
        reply.tool_calls = reply.tool_calls.filter(|calls| !calls.is_empty());
        reply.content = reply.content.or(refusal).filter(|text| !text.trim().is_empty());
        match choice.finish_reason.as_deref() {
            Some("length") => Err(format!("the answer exceeds the token limit of {}", self.model)),
            Some("content_filter") => Err("its content filter withheld the answer".to_owned()),
            _ if reply.calls().len() > CALLS_MAX => {
                Err(format!("the model made more than {CALLS_MAX} tool calls at once"))
            }
            _ if reply.content.is_none() && reply.calls().is_empty() => {
                Err("the model's answer is empty".to_owned())
            }
            _ => Ok(reply),
        }
    }
}

/// The pause that a busy endpoint asks for. A 429 without one may be a spent budget.
fn retry_after(response: &ClientResponse) -> Option<Duration> {
    let seconds = response.headers.get(header::RETRY_AFTER)?.to_str().ok()?.trim().parse().ok()?;
    let pause = Duration::try_from_secs_f64(seconds).ok()?;
    (matches!(response.status, 429 | 503) && pause <= RETRY_AFTER_MAX).then_some(pause)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    /// Rejects five requests, and then answers in content parts.
    struct Busy(AtomicUsize);

    impl web::Handler for Busy {
        fn answer(&self, request: web::Request) -> web::Answering {
            let status = if self.0.fetch_add(1, Ordering::Relaxed) < 5 { 429 } else { 200 };
            let part = |kind: &str, text: &str| json!({"type": kind, "text": text});
            let parts = [part("thinking", "hm"), part("text", "h"), part("text", "i")];
            let body = json!({"choices": [{"message": {"content": parts}}]}).to_string();
            Box::pin(async move {
                request.body.read(1 << 16).await.unwrap();
                let mut response = web::Response::new(status, JSON, body);
                response.headers.insert(header::RETRY_AFTER, HeaderValue::from_static("2"));
                response
            })
        }
    }

    #[test]
    fn a_rate_limit_is_retried_a_few_times_and_content_parts_are_joined() {
        let sim = env::Sim::new(1);
        let node = sim.node("node");
        sim.block_on(async {
            let (options, env) = (env::ListenOptions::default(), node.start());
            let port = env.network().bind(([0, 0, 0, 0], 80).into(), &options).unwrap();
            let (listener, busy) = (port.listen().unwrap(), Arc::new(Busy(AtomicUsize::new(0))));
            drop(
                env.spawn(
                    "model",
                    web::serve(env.clone(), listener, web::Options::default(), busy),
                ),
            );
            let (model, usage, began) =
                (endpoint("http://localhost/v1"), Usage::default(), env.now());
            let ask = || Box::pin(model.complete(&env, Vec::new(), Vec::new(), &usage));
            assert!(ask().await.unwrap_err().message.contains("status 429"));
            assert_eq!(ask().await.unwrap().content.as_deref(), Some("hi"));
            assert!(env.now().saturating_duration_since(began) >= Duration::from_secs(8));
        });
    }

    fn endpoint(url: &str) -> ChatEndpoint {
        ChatEndpoint::new(url, "m", "sk-secret").unwrap().unwrap()
    }

    #[test]
    fn settings_are_checked() {
        for (url, path) in [
            ("http://localhost:11434/v1/", "/v1/chat/completions"),
            ("https://models.example", "/chat/completions"),
            ("https://models.example/d/chat/completions?v=1", "/d/chat/completions?v=1"),
        ] {
            assert_eq!(endpoint(url).target.path, path);
        }
        let error = |url, model, key| ChatEndpoint::new(url, model, key).err();
        assert!(ChatEndpoint::new("", "m", "k").unwrap().is_none());
        assert_eq!(error("localhost:11434", "m", ""), Some(ChatEndpointError::Url));
        assert_eq!(error("http://u:p@localhost/", "m", ""), Some(ChatEndpointError::Credentials));
        assert_eq!(error("http://localhost/", " ", ""), Some(ChatEndpointError::Model));
        assert_eq!(error("http://localhost/", "m", "a\nb"), Some(ChatEndpointError::Key));
    }

    #[test]
    fn the_key_is_never_shown() {
        let endpoint = endpoint("http://localhost/v1");
        assert!(!format!("{endpoint:?} {}", endpoint.describe()).contains("secret"));
        assert_eq!(endpoint.without_key("bad key sk-secret."), "bad key [hidden].");
    }

    #[test]
    fn unusable_responses_are_errors() {
        let read = |status, body: &str| {
            let (headers, body) = (HeaderMap::new(), body.to_owned().into());
            let response = ClientResponse { status, headers, body };
            let reply = endpoint("http://localhost/v1").reply(&response, &Usage::default());
            reply.map_or_else(|error| error, |reply| json!(reply).to_string())
        };
        let choice = |choice: Value| read(200, &json!({"choices": [choice]}).to_string());
        let plain = json!({"message": {"role": "assistant", "content": "hi", "tool_calls": []}});
        assert_eq!(choice(plain), r#"{"content":"hi"}"#);
        assert_eq!(choice(json!({"message": {"refusal": "no"}})), r#"{"content":"no"}"#);
        assert!(choice(json!({"message": {"content": ""}})).contains("empty"));
        let cut = json!({"message": {"content": "h"}, "finish_reason": "length"});
        assert!(choice(cut).contains("token limit"));
        let calls = vec![json!({"function": {"name": "f", "arguments": ""}}); CALLS_MAX + 1];
        assert!(choice(json!({"message": {"tool_calls": calls}})).contains("more than 16"));
        assert!(read(200, "<html>").contains("not a chat completion"));
        assert!(read(200, r#"{"choices":[]}"#).contains("no choices"));
        assert!(read(200, &" ".repeat(RESPONSE_BYTES_MAX + 1)).contains("exceeds 256 KiB"));
        assert_eq!(read(429, r#"{"error":{"message":"slow down"}}"#), "status 429: slow down");
        assert!(!read(401, r#"{"error":{"message":"sk-se***et"}}"#).contains("sk-"));
    }
}
