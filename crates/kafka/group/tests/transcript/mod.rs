//! A transcript is a text of commands and of what they lead to.
//!
//! ```text
//! # A remark.
//! join a g member=
//! ----
//! a: MEMBER_ID_REQUIRED ...
//! ```
//!
//! A paragraph is a remark, or one or more commands, a line `----` and the effects. The shard under
//! test has a log in memory, whose records are encoded and decoded; what is written is committed at
//! once, unless `hold` was said.

mod cluster;
mod command;
mod consumer;
pub(crate) mod files;
mod paragraphs;
mod share;
mod show;
mod streams;
mod world;

use command::Command;
use world::World;

/// The transcript with the effects as they are.
pub(crate) fn run(text: &str) -> String {
    let mut world = World::new();
    paragraphs::run(text, |line| {
        let command = Command::parse(line, &mut world);
        world.run(command);
        std::mem::take(&mut world.shown)
    })
}
