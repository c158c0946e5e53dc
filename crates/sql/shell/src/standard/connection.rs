//! PostgreSQL's protocol, on an upgraded connection to the SQL server's HTTP port.

use bytes::BytesMut;
use pgwire::messages::copy::CopyFail;
use pgwire::messages::extendedquery::{self, Bind, Describe, Execute, Parse};
use pgwire::messages::response::TransactionStatus;
use pgwire::messages::simplequery::Query;
use pgwire::messages::{DecodeContext, Message, PgWireBackendMessage};
use sql_client::{Server, Upgraded};

use crate::Error;

/// The server's own format code for values as JSON.
const JSON: i16 = i16::from_be_bytes(*b"JS");
const READ_BYTES: usize = 64 << 10;

pub(super) struct Connection {
    socket: Upgraded,
    address: String,
    /// As of the last statement that has ended.
    pub(super) status: TransactionStatus,
    /// Whether the response to the last statement has been read to its end.
    pub(super) is_ready: bool,
}

impl Connection {
    pub(super) async fn open(server: &mut Server) -> Result<Self, Error> {
        let socket = Box::pin(server.upgrade()).await.map_err(super::explained)?;
        let status = TransactionStatus::Idle;
        let mut connection = Self { socket, address: server.address(), status, is_ready: false };
        while !connection.is_ready {
            connection.next().await?;
        }
        Ok(connection)
    }

    pub(super) async fn start(&mut self, text: &str, wants_json: bool) -> Result<(), Error> {
        // It would end the message's string, and so cut off a WHERE clause.
        if text.contains('\0') {
            return Err(Error::Usage("a statement cannot have a zero byte".to_owned()));
        }
        let mut bytes = BytesMut::new();
        if wants_json {
            let portal = extendedquery::TARGET_TYPE_BYTE_PORTAL;
            encode(&Parse::new(None, text.to_owned(), Vec::new()), &mut bytes)?;
            encode(&Bind::new(None, None, Vec::new(), Vec::new(), vec![JSON]), &mut bytes)?;
            encode(&Describe::new(portal, None), &mut bytes)?;
            encode(&Execute::new(None, 0), &mut bytes)?;
            encode(&extendedquery::Sync::new(), &mut bytes)?;
        } else {
            encode(&Query::new(text.to_owned()), &mut bytes)?;
        }
        self.is_ready = false;
        self.write(&bytes).await
    }

    /// Asks the server to cancel the statement. It ignores a request between two messages.
    pub(super) async fn cancel(&mut self) -> Result<(), Error> {
        let mut bytes = BytesMut::new();
        encode(&CopyFail::new(String::new()), &mut bytes)?;
        self.write(&bytes).await
    }

    async fn write(&mut self, bytes: &[u8]) -> Result<(), Error> {
        self.socket.writer.write_all(bytes).await.map_err(|error| self.lost(&error))
    }

    /// It is cancel safe.
    pub(super) async fn next(&mut self) -> Result<PgWireBackendMessage, Error> {
        loop {
            let decoded =
                PgWireBackendMessage::decode(&mut self.socket.input, &DecodeContext::default());
            if let Some(message) = decoded.map_err(|error| self.lost(&error))? {
                if let PgWireBackendMessage::ReadyForQuery(ready) = &message {
                    self.status = ready.status;
                    self.is_ready = true;
                }
                return Ok(message);
            }
            self.socket.input.reserve(READ_BYTES);
            let read = self.socket.reader.read(&mut self.socket.input).await;
            if read.map_err(|error| self.lost(&error))? == 0 {
                return Err(self.lost(&"it has closed the connection"));
            }
        }
    }

    fn lost(&self, reason: &dyn std::fmt::Display) -> Error {
        let address = self.address.clone();
        sql_client::Error::Unreachable { address, reason: reason.to_string() }.into()
    }
}

fn encode(message: &impl Message, bytes: &mut BytesMut) -> Result<(), Error> {
    message.encode(bytes).map_err(|error| Error::Usage(error.to_string()))
}
