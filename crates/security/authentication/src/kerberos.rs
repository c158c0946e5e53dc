//! GSSAPI: logins by Kerberos, as RFC 4752 has them and Java's clients expect them. A library deals
//! with the tickets.

use std::fmt;

use crate::sasl::SaslError;

/// The only security layer that is offered: none. TLS is there for that.
const NO_LAYER: u8 = 1;
/// The answer to an offer: the chosen layer, three bytes for the longest message, and perhaps whom
/// the client wants to be.
const CHOICE_MIN: usize = 4;

/// The server's side of a security context.
pub trait KerberosContext: Send {
    /// Takes a token of the client.
    ///
    /// # Errors
    /// Why the client is not known, for the log.
    fn accept(&mut self, token: &[u8]) -> Result<Accepted, String>;

    /// Signs a message.
    ///
    /// # Errors
    /// The library refuses it.
    fn wrap(&mut self, message: &[u8]) -> Result<Vec<u8>, String>;

    /// Reads a message that the client has signed.
    ///
    /// # Errors
    /// It is not the client's.
    fn unwrap(&mut self, message: &[u8]) -> Result<Vec<u8>, String>;

    /// The short name of the client.
    ///
    /// # Errors
    /// Nothing makes a short name of its full one.
    fn client(&self) -> Result<String, String>;
}

/// What follows a client's token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Accepted {
    /// The token for the client; it may be empty.
    pub token: Vec<u8>,
    /// Whether both sides know each other.
    pub is_complete: bool,
}

/// An exchange that has begun.
pub(crate) struct KerberosExchange {
    context: Box<dyn KerberosContext>,
    step: Step,
}

enum Step {
    /// The client sends tokens.
    Tokens,
    /// The client has read the last token, and waits for the layers to choose from.
    Offer,
    /// The client chooses a layer.
    Choice,
}

/// What follows a client's message.
pub(crate) enum Next {
    Message(Vec<u8>),
    /// The exchange is complete: this is the client's short name.
    Client(String),
}

impl KerberosExchange {
    pub(crate) fn new(context: Box<dyn KerberosContext>) -> Self {
        Self { context, step: Step::Tokens }
    }

    /// Takes a message of the client.
    ///
    /// # Errors
    /// The client is not who it says it is, or does not keep to the protocol.
    pub(crate) fn answer(&mut self, message: &[u8]) -> Result<Next, SaslError> {
        match self.step {
            Step::Tokens => {
                let Accepted { token, is_complete } =
                    self.context.accept(message).map_err(SaslError::untold)?;
                if !is_complete {
                    return Ok(Next::Message(token));
                }
                self.step = Step::Offer;
                // A client that expects no token waits for the offer already.
                if token.is_empty() { self.offer() } else { Ok(Next::Message(token)) }
            }
            Step::Offer if message.is_empty() => self.offer(),
            Step::Offer => {
                Err(SaslError::untold("the client sent data after its final GSSAPI token"))
            }
            Step::Choice => {
                let choice = self.context.unwrap(message).map_err(SaslError::untold)?;
                if choice.len() < CHOICE_MIN || choice[0] != NO_LAYER {
                    return Err(SaslError::untold(
                        "the client requested a SASL security layer, which is not supported",
                    ));
                }
                // As in Apache Kafka, it does not matter whom the client wants to be.
                self.context.client().map(Next::Client).map_err(SaslError::untold)
            }
        }
    }

    fn offer(&mut self) -> Result<Next, SaslError> {
        self.step = Step::Choice;
        let offer = self.context.wrap(&[NO_LAYER, 0, 0, 0]).map_err(SaslError::untold)?;
        Ok(Next::Message(offer))
    }
}

impl fmt::Debug for KerberosExchange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KerberosExchange").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Tokens are the texts `one` and `two`; a signature is a prefix.
    struct Fake {
        last: &'static [u8],
    }

    impl KerberosContext for Fake {
        fn accept(&mut self, token: &[u8]) -> Result<Accepted, String> {
            match token {
                b"one" => Ok(Accepted { token: b"more".to_vec(), is_complete: false }),
                b"two" => Ok(Accepted { token: self.last.to_vec(), is_complete: true }),
                _ => Err("no ticket".to_owned()),
            }
        }

        fn wrap(&mut self, message: &[u8]) -> Result<Vec<u8>, String> {
            Ok([b"server", message].concat())
        }

        fn unwrap(&mut self, message: &[u8]) -> Result<Vec<u8>, String> {
            let message = message.strip_prefix(b"client").ok_or("not signed")?;
            Ok(message.to_vec())
        }

        fn client(&self) -> Result<String, String> {
            Ok("alice".to_owned())
        }
    }

    /// What the server says to each message, until it fails or knows the client.
    fn play(last: &'static [u8], messages: &[&[u8]]) -> Vec<String> {
        let mut exchange = KerberosExchange::new(Box::new(Fake { last }));
        let answers = messages.iter().map(|message| match exchange.answer(message) {
            Ok(Next::Message(message)) => String::from_utf8_lossy(&message).into_owned(),
            Ok(Next::Client(name)) => format!("it is {name}"),
            Err(error) => format!("error: {error}"),
        });
        answers.collect()
    }

    #[test]
    fn the_client_gets_a_last_token_and_then_chooses_no_layer() {
        let choice = b"client\x01\0\0\0";
        let offer = "server\u{1}\0\0\0";
        let said = play(b"end", &[b"one", b"two", b"", choice]);
        assert_eq!(said, ["more", "end", offer, "it is alice"]);
        assert_eq!(play(b"", &[b"two", b"client\x01\0\0\0bob"]), [offer, "it is alice"]);
    }

    #[test]
    fn whoever_leaves_the_protocol_is_refused() {
        for (messages, error) in [
            (vec![&b"x"[..]], "no ticket"),
            (vec![b"two", b"early"], "the client sent data after its final GSSAPI token"),
            (vec![b"two", b"", b"\x01\0\0\0"], "not signed"),
            (
                vec![b"two", b"", b"client\x04\0\0\0"],
                "the client requested a SASL security layer, which is not supported",
            ),
            (
                vec![b"two", b"", b"client\x01"],
                "the client requested a SASL security layer, which is not supported",
            ),
        ] {
            let said = play(b"end", &messages);
            assert_eq!(said.last().map(String::as_str), Some(&*format!("error: {error}")));
        }
    }
}
