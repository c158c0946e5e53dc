//! Kafka Connect's connectors for text files: a topic from the lines of a file, and back.

mod sink;
mod source;

use connector::{Importance, Plugin, Setting};
use env::Env;

use sink::FileSink;
use source::FileSource;

const FILE: Setting = Setting::string("file", "The path of the file.")
    .not_empty()
    .importance(Importance::High)
    .display_name("File");

/// The connectors for files.
pub fn file_connectors(env: &Env) -> Vec<Plugin> {
    vec![
        Plugin::Source(Box::new(FileSource { env: env.clone() })),
        Plugin::Sink(Box::new(FileSink { env: env.clone() })),
    ]
}
