//! Brings the messages of devices and programs that speak syslog into topics, with the class name,
//! settings and records of Confluent's connector.
//!
//! Nobody tells a sender of syslog that its message is safe. What was received and not yet written
//! when the task stops is lost, and so is what comes faster over UDP than it is written; both are
//! counted in the log.

mod cef;
mod connector;
mod frames;
mod listener;
mod message;
mod record;
mod settings;
mod structured;
mod task;
mod time;

use ::connector::Plugin;
use env::Env;

/// Returns the connectors of this crate.
pub fn plugins(env: &Env) -> Vec<Plugin> {
    vec![Plugin::Source(Box::new(connector::Syslog { env: env.clone() }))]
}

/// Reads what a connection brings, and returns how many messages there were. For fuzzing.
#[doc(hidden)]
pub fn read_stream(bytes: &[u8]) -> usize {
    let calendar = time::Calendar { zone: jiff::tz::TimeZone::UTC, now: 0 };
    let mut frames = frames::Frames::default();
    frames.buffer.extend_from_slice(bytes);
    let messages = std::iter::from_fn(|| frames.next());
    let read = messages.map(|frame| {
        message::read(&String::from_utf8_lossy(&frame.bytes), &calendar);
    });
    read.count()
}
