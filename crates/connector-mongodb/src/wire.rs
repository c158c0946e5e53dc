//! Messages of MongoDB's protocol (`OP_MSG`).

use std::time::Duration;

use bson::{Bson, Document};
use connector_io::Stream;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Longer messages are none.
const MESSAGE_BYTES_MAX: usize = 48_000_000;
const HEADER: usize = 16;
const OP_MSG: i32 = 2013;

/// A connection that sends one command at a time.
#[derive(Debug)]
pub(crate) struct Connection {
    stream: Stream,
    request: i32,
    timeout: Duration,
}

/// Many documents of one command, such as those of an insert.
pub(crate) struct Sequence<'a> {
    pub(crate) name: &'a str,
    /// Encoded documents, one after the other.
    pub(crate) documents: &'a [u8],
}

impl Connection {
    pub(crate) fn new(stream: Stream, timeout: Duration) -> Self {
        Connection { stream, request: 0, timeout }
    }

    /// Sends a command and returns the answer. `Err` says why there is none.
    pub(crate) async fn request(
        &mut self,
        command: &Document,
        sequence: Option<Sequence<'_>>,
    ) -> Result<Document, String> {
        let exchange = tokio::time::timeout(self.timeout, self.exchange(command, sequence)).await;
        exchange.unwrap_or_else(|_| Err(format!("no response within {} s", self.timeout.as_secs())))
    }

    async fn exchange(
        &mut self,
        command: &Document,
        sequence: Option<Sequence<'_>>,
    ) -> Result<Document, String> {
        self.request = self.request.wrapping_add(1);
        let message = message(self.request, command, sequence)?;
        let broken = |error: std::io::Error| format!("connection lost: {error}");
        self.stream.write_all(&message).await.map_err(broken)?;
        self.stream.flush().await.map_err(broken)?;
        let mut header = [0; HEADER];
        self.stream.read_exact(&mut header).await.map_err(broken)?;
        let number = |at: usize| {
            i32::from_le_bytes([header[at], header[at + 1], header[at + 2], header[at + 3]])
        };
        let length = usize::try_from(number(0)).unwrap_or_default();
        if number(12) != OP_MSG || !(HEADER + 5..=MESSAGE_BYTES_MAX).contains(&length) {
            return Err(
                "the server is not MongoDB 3.6 or later; check the host and port".to_owned()
            );
        }
        let mut body = vec![0; length - HEADER];
        self.stream.read_exact(&mut body).await.map_err(broken)?;
        response(&body)
    }
}

fn message(
    request: i32,
    command: &Document,
    sequence: Option<Sequence<'_>>,
) -> Result<Vec<u8>, String> {
    let body = command.to_vec().map_err(|error| error.to_string())?;
    let more = sequence.as_ref().map_or(0, |sequence| sequence.documents.len() + 64);
    let mut message = Vec::with_capacity(HEADER + 5 + body.len() + more);
    message.extend_from_slice(&[0; 4]);
    for number in [request, 0, OP_MSG, 0] {
        message.extend_from_slice(&number.to_le_bytes());
    }
    message.push(0);
    message.extend_from_slice(&body);
    if let Some(Sequence { name, documents }) = sequence {
        message.push(1);
        let length = 4 + name.len() + 1 + documents.len();
        message.extend_from_slice(&number(length)?);
        message.extend_from_slice(name.as_bytes());
        message.push(0);
        message.extend_from_slice(documents);
    }
    let length = number(message.len())?;
    message[..4].copy_from_slice(&length);
    Ok(message)
}

fn number(length: usize) -> Result<[u8; 4], String> {
    let fits = i32::try_from(length).ok().filter(|_| length <= MESSAGE_BYTES_MAX);
    fits.map(i32::to_le_bytes)
        .ok_or_else(|| "the batch exceeds the maximum message size".to_owned())
}

/// Reads the document of an answer: flags, a section of kind 0, maybe a checksum.
fn response(body: &[u8]) -> Result<Document, String> {
    let document = body.get(5..).filter(|_| body[4] == 0).unwrap_or_default();
    Document::from_reader(&mut &document[..]).map_err(|error| format!("invalid response: {error}"))
}

/// What a server says of a command that it did not do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CommandError {
    pub(crate) code: i64,
    pub(crate) text: String,
}

/// Returns any whole number of a document; servers choose the type.
pub(crate) fn whole(document: &Document, name: &str) -> Option<i64> {
    match document.get(name)? {
        Bson::Int32(number) => Some((*number).into()),
        Bson::Int64(number) => Some(*number),
        Bson::Double(number) => Some(*number as i64),
        Bson::Boolean(value) => Some((*value).into()),
        _ => None,
    }
}

/// Returns the refusal, if the answer is one.
pub(crate) fn command_error(response: &Document) -> Option<CommandError> {
    if whole(response, "ok") == Some(1) {
        return None;
    }
    let text = response.get_str("errmsg").unwrap_or("the command failed").to_owned();
    Some(CommandError { code: whole(response, "code").unwrap_or_default(), text })
}

#[cfg(test)]
mod tests {
    use bson::doc;

    use super::*;

    #[test]
    fn what_is_sent_can_be_read() {
        let command = doc! { "insert": "a", "$db": "b" };
        let one = doc! { "x": 1 }.to_vec().expect("a document");
        let sequence = Sequence { name: "documents", documents: &one };
        let sent = message(7, &command, Some(sequence)).expect("it is small");
        assert_eq!(
            usize::try_from(i32::from_le_bytes([sent[0], sent[1], sent[2], sent[3]])),
            Ok(sent.len())
        );
        assert_eq!(response(&sent[HEADER..]), Ok(command));
        for cut in 0..sent.len() - HEADER - one.len() {
            // Whatever is cut off, it is an error and no panic.
            let body = &sent[HEADER..HEADER + cut.max(5)];
            drop(response(body));
        }
    }
}
