//! Assembles a published message from its method, content header and body frames.

use amqp_codec::Properties;
use bytes::{Bytes, BytesMut};

use crate::{Code, Exception, Message};

/// A `basic.publish` with its content.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Publish {
    pub message: Message,
    pub mandatory: bool,
}

#[derive(Debug, Default)]
enum State {
    #[default]
    Method,
    Header(Publish),
    /// The body grows as it arrives, so a header alone allocates nothing.
    Body {
        publish: Publish,
        size: usize,
        received: BytesMut,
    },
}

#[derive(Debug, Default)]
pub struct Assembler(State);

impl Assembler {
    /// The bytes that it holds of an incomplete message.
    pub fn buffered(&self) -> usize {
        match &self.0 {
            State::Body { publish, received, .. } => publish.message.size() + received.len(),
            State::Method | State::Header(_) => 0,
        }
    }

    /// # Errors
    /// A message is incomplete, so no method may come.
    pub fn check_idle(&self) -> Result<(), Exception> {
        if matches!(self.0, State::Method) { Ok(()) } else { Err(self.unexpected("a method")) }
    }

    /// Starts a message that has no properties and no body yet.
    pub fn begin(&mut self, publish: Publish) {
        self.0 = State::Header(publish);
    }

    /// Takes a content header. Returns the message if its body is empty.
    ///
    /// # Errors
    /// No header is expected, the properties are malformed, or the body exceeds `size_max`.
    pub fn header(
        &mut self,
        size: u64,
        properties: Bytes,
        size_max: usize,
    ) -> Result<Option<Publish>, Exception> {
        let State::Header(publish) = &mut self.0 else {
            return Err(self.unexpected("a content header"));
        };
        let mut publish = std::mem::take(publish);
        self.0 = State::Method;
        Properties::read(&properties)?;
        publish.message.properties = properties;
        match usize::try_from(size).ok().filter(|size| *size <= size_max) {
            Some(0) => return Ok(Some(publish)),
            Some(size) => self.0 = State::Body { publish, size, received: BytesMut::new() },
            None => {
                return Err(Code::PreconditionFailed.because(format!(
                    "message size {size} is larger than configured max size {size_max}"
                )));
            }
        }
        Ok(None)
    }

    /// Takes a body frame. Returns the message if this was the last one.
    ///
    /// # Errors
    /// No body is expected, or it is longer than its header said.
    pub fn body(&mut self, piece: Bytes) -> Result<Option<Publish>, Exception> {
        let State::Body { publish, size, received } = &mut self.0 else {
            return Err(self.unexpected("a content body"));
        };
        if received.len() + piece.len() > *size {
            return Err(Code::FrameError.because("a body is longer than its content header says"));
        }
        if piece.len() == *size {
            publish.message.body = piece;
        } else {
            received.extend_from_slice(&piece);
            if received.len() < *size {
                return Ok(None);
            }
            publish.message.body = received.split().freeze();
        }
        let publish = std::mem::take(publish);
        self.0 = State::Method;
        Ok(Some(publish))
    }

    fn unexpected(&self, got: &str) -> Exception {
        let expected = match self.0 {
            State::Method => "a method",
            State::Header(_) => "a content header",
            State::Body { .. } => "a content body",
        };
        Code::UnexpectedFrame.because(format!("expected {expected}, got {got}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_header(size: u64) -> (Assembler, Result<Option<Publish>, Code>) {
        let mut assembler = Assembler::default();
        assembler.begin(Publish::default());
        let result = assembler.header(size, Bytes::from_static(&[0, 0]), 8);
        (assembler, result.map_err(|error| error.code))
    }

    #[test]
    fn a_body_is_joined_from_its_frames() {
        let (mut assembler, _) = with_header(5);
        assert_eq!(assembler.body("abc".into()), Ok(None));
        assert_eq!(assembler.check_idle().unwrap_err().code, Code::UnexpectedFrame);
        assert_eq!(assembler.body("de".into()).unwrap().unwrap().message.body, "abcde");
        assert_eq!((assembler.check_idle(), assembler.buffered()), (Ok(()), 0));
        assert!(with_header(0).1.unwrap().is_some());
    }

    #[test]
    fn sizes_and_the_order_of_frames_are_checked() {
        assert_eq!(with_header(u64::MAX).1, Err(Code::PreconditionFailed));
        assert_eq!(with_header(2).0.body("abc".into()).unwrap_err().code, Code::FrameError);
        let error = Assembler::default().body("a".into()).unwrap_err();
        assert_eq!(error.to_string(), "UNEXPECTED_FRAME - expected a method, got a content body");
    }
}
