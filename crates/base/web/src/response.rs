//! Answers, and who gives them.

use std::net::SocketAddr;
use std::pin::Pin;

use bytes::Bytes;
use hyper::HeaderMap;

use crate::body::Body;
use crate::request::Request;

/// An answer.
#[derive(Debug)]
pub struct Response {
    /// The status code.
    pub status: u16,
    /// `Content-Type`; empty if there is no body.
    pub content_type: &'static str,
    /// Further headers.
    pub headers: HeaderMap,
    /// What is sent.
    pub body: Body,
}

impl Response {
    /// An answer without further headers.
    pub fn new(status: u16, content_type: &'static str, body: impl Into<Body>) -> Self {
        Self { status, content_type, headers: HeaderMap::new(), body: body.into() }
    }

    /// A line of text.
    pub fn text(status: u16, text: impl Into<String>) -> Self {
        let mut text: String = text.into();
        text.push('\n');
        Self::new(status, "text/plain; charset=utf-8", text)
    }

    /// An error as the registry of schemas and the REST proxy tell it. The status is the first
    /// three digits of the code.
    pub fn error(code: u32, message: &str) -> Self {
        let status = std::iter::successors(Some(code), |code| Some(code / 10))
            .find(|code| *code < 1000)
            .and_then(|status| u16::try_from(status).ok());
        let message = serde_json::Value::from(message);
        let text = format!("{{\"error_code\":{code},\"message\":{message}}}");
        Self::new(status.unwrap_or(500), "application/json", text)
    }

    /// No content.
    pub fn empty() -> Self {
        Self::new(204, "", Bytes::new())
    }
}

/// An answer in the making.
pub type Answering = Pin<Box<dyn Future<Output = Response> + Send>>;

/// Returns an answer that is there already.
pub fn ready(response: Response) -> Answering {
    Box::pin(std::future::ready(response))
}

/// Answers requests.
pub trait Handler: Send + Sync + 'static {
    /// Answers one request. A panic closes its connection.
    fn answer(&self, request: Request) -> Answering;

    /// What a server calls, for handlers that need the client's address.
    fn answer_from(&self, _client: SocketAddr, request: Request) -> Answering {
        self.answer(request)
    }
}

#[cfg(test)]
mod tests {
    use super::Response;

    #[test]
    fn an_error_has_the_status_of_its_code() {
        for (code, status) in [(40401, 404), (409, 409), (50001, 500), (7, 7)] {
            assert_eq!(Response::error(code, "no").status, status);
        }
    }
}
