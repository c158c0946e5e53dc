//! Requests to the SQL server.

use std::time::Duration;

use bytes::BytesMut;
use env::{Env, SocketReader, SocketWriter};
use serde_json::Value;
use web::client::{Client, ClientRequest, StreamedResponse, Target, Unreachable};
use web::header::{ACCEPT, CONTENT_TYPE, HeaderValue};
use web::{Authorization, HeaderMap, Method};

use crate::Error;

const MEDIA_TYPE: &str = "application/vnd.ksql.v1+json";
/// ASSERT may wait for long. A caller that cannot has a timeout of its own.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3_600);
/// Of a whole response, or of one row.
pub(crate) const RESPONSE_BYTES_MAX: usize = 64 << 20;

const HEAD_BYTES_MAX: usize = 64 << 10;
const HEAD_END: &[u8] = b"\r\n\r\n";
const TUNNEL_PATH: &str = "/postgresql";

/// A connection that speaks PostgreSQL's protocol, and is past its startup messages.
pub struct Upgraded {
    pub reader: SocketReader,
    pub writer: SocketWriter,
    /// What has been read, but not decoded.
    pub input: BytesMut,
}

pub struct Server {
    /// Whether an AI agent sends the statements. The server then keeps secret topics from it.
    pub is_for_agent: bool,
    /// If present, requests take this route instead of a connection.
    pub route: Option<web::Route>,
    client: Client,
    base_path: String,
    credentials: Option<Authorization>,
}

impl Server {
    pub fn new(
        env: &Env,
        target: &Target,
        tls: Option<tls::Connector>,
        credentials: Option<Authorization>,
    ) -> Self {
        let client = Client::new(env.clone(), &target.host, target.port, tls, RESPONSE_TIMEOUT);
        let base_path = target.path.trim_end_matches('/').to_owned();
        Server { is_for_agent: false, route: None, client, base_path, credentials }
    }

    /// Returns `host:port`.
    pub fn address(&self) -> String {
        self.client.host_header()
    }

    /// Sends a request, a POST if it has a body, and returns the JSON of the response.
    ///
    /// # Errors
    /// The server cannot be reached, or rejects the request.
    pub async fn call(&mut self, path: &str, body: Option<&Value>) -> Result<Value, Error> {
        let response = self.stream(path, body).await?;
        serde_json::from_slice(&self.read_all(response).await?)
            .map_err(|_| Error::NotSqlServer(self.address()))
    }

    /// Sends a request, and returns a successful response before its body has arrived.
    pub(crate) async fn stream(
        &mut self,
        path: &str,
        body: Option<&Value>,
    ) -> Result<StreamedResponse, Error> {
        let media_type = HeaderValue::from_static(MEDIA_TYPE);
        let mut headers =
            HeaderMap::from_iter([(ACCEPT, media_type.clone()), (CONTENT_TYPE, media_type)]);
        if let Some(login) = &self.credentials {
            login.add_to(&mut headers);
        }
        if self.is_for_agent {
            headers.insert("x-ottla-agent", HeaderValue::from_static("true"));
        }
        let request = ClientRequest {
            method: if body.is_some() { Method::POST } else { Method::GET },
            target: format!("{}{path}", self.base_path),
            headers,
            body: body.map(Value::to_string).unwrap_or_default().into(),
        };
        let sent = match &self.route {
            Some(route) => route.send_streaming(request).await,
            None => self.client.send_streaming(&request).await,
        };
        let response = sent.map_err(|error| unreachable(self.address(), &error))?;
        match response.status {
            200 => Ok(response),
            401 => Err(Error::Unauthorized),
            status => {
                let error: Value =
                    serde_json::from_slice(&self.read_all(response).await?).unwrap_or_default();
                let message = error["message"].as_str().filter(|_| status != 404 && status != 405);
                let kind = if status == 403 { Error::Denied } else { Error::Rejected };
                Err(message.map_or_else(
                    || Error::NotSqlServer(self.address()),
                    |text| kind(text.to_owned()),
                ))
            }
        }
    }

    /// Opens a session of standard SQL.
    ///
    /// # Errors
    /// The server cannot be reached, or rejects the request.
    pub async fn upgrade(&mut self) -> Result<Upgraded, Error> {
        let address = self.address();
        let connecting = Box::pin(self.client.connect_for_upgrade()).await;
        let (reader, writer) = connecting.map_err(|error| unreachable(address.clone(), &error))?;
        let mut connection = Upgraded { reader, writer, input: BytesMut::new() };
        let mut head = format!(
            "GET {}{TUNNEL_PATH} HTTP/1.1\r\nHost: {address}\r\nConnection: Upgrade\r\n\
             Upgrade: postgresql",
            self.base_path
        )
        .into_bytes();
        if let Some(login) = &self.credentials {
            head.extend_from_slice(b"\r\nAuthorization: ");
            head.extend_from_slice(login.header().as_bytes());
        }
        head.extend_from_slice(HEAD_END);
        let status = connection.exchange(&head).await.map_err(|error| Error::Unreachable {
            address: address.clone(),
            reason: error.to_string(),
        })?;
        match status {
            Some(101) => Ok(connection),
            Some(401) => Err(Error::Unauthorized),
            // The server checks the upgrade last, so an ordinary request gets the same error.
            _ => self.call(TUNNEL_PATH, None).await.and(Err(Error::NotSqlServer(address))),
        }
    }

    async fn read_all(&mut self, mut response: StreamedResponse) -> Result<Vec<u8>, Error> {
        let mut bytes = Vec::new();
        while let Some(chunk) =
            response.next().await.map_err(|error| unreachable(self.address(), &error))?
        {
            bytes.extend(chunk);
            if bytes.len() > RESPONSE_BYTES_MAX {
                return Err(too_large());
            }
        }
        Ok(bytes)
    }
}

impl Upgraded {
    /// Sends the head of a request, and returns the status of the response if that is HTTP.
    async fn exchange(&mut self, request: &[u8]) -> std::io::Result<Option<u16>> {
        self.writer.write_all(request).await?;
        loop {
            if let Some(end) = self.input.windows(HEAD_END.len()).position(|it| it == HEAD_END) {
                let head = self.input.split_to(end + HEAD_END.len());
                let head = String::from_utf8_lossy(&head);
                return Ok(head.split_whitespace().nth(1).and_then(|status| status.parse().ok()));
            }
            self.input.reserve(1024);
            if self.input.len() > HEAD_BYTES_MAX || self.reader.read(&mut self.input).await? == 0 {
                return Ok(None);
            }
        }
    }
}

pub(crate) fn unreachable(address: String, error: &Unreachable) -> Error {
    Error::Unreachable { address, reason: error.to_string() }
}

pub(crate) fn too_large() -> Error {
    Error::Rejected(format!(
        "the response or one of its rows is larger than {RESPONSE_BYTES_MAX} bytes"
    ))
}
