//! Brings messages of RabbitMQ into topics, and records into RabbitMQ.
//!
//! Source and sink have the class names, settings and records of Confluent's connectors. The usual
//! driver opens sockets and starts tasks by itself, so this crate speaks the little of AMQP 0-9-1
//! that connectors need.

mod check;
mod connection;
mod error;
mod properties;
mod settings;
mod sink;
mod source;
#[cfg(test)]
mod testing;
mod values;

use connector::Plugin;
use env::Env;

const TESTED_WITH: &str = "RabbitMQ 4.2";

/// Returns the connectors of this crate.
pub fn plugins(env: &Env) -> Vec<Plugin> {
    vec![
        Plugin::Source(Box::new(source::RabbitSource { env: env.clone() })),
        Plugin::Sink(Box::new(sink::RabbitSink { env: env.clone() })),
    ]
}

/// Reads what a server sends, and returns how many frames there were. For fuzzing.
#[doc(hidden)]
pub fn read_stream(bytes: &[u8]) -> usize {
    let mut input = bytes::BytesMut::from(bytes);
    let mut count = 0;
    while let Ok(Some(frame)) = amqp_codec::Frame::take(&mut input, 128 << 10) {
        count += 1;
        if let amqp_codec::Payload::Header(_, bytes) = frame.payload {
            _ = properties::Properties::read(&bytes).map(|read| read.to_bytes());
        }
    }
    count
}
