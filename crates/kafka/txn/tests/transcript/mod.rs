//! A transcript is a text of commands and of what they lead to.
//!
//! ```text
//! # A remark.
//! init a t
//! ----
//! a: PRODUCER_ID_NEEDED
//! ```
//!
//! A paragraph is a remark, or one or more commands, a line `----` and the effects. The shard under
//! test has a log in memory, whose records are encoded and decoded; what is written is committed at
//! once, unless `hold` was said.
//!
//! Producers are written `ID/EPOCH`, `-` stands for none.

mod command;
#[path = "../../../group/tests/transcript/files.rs"]
pub(crate) mod files;
#[path = "../../../group/tests/transcript/paragraphs.rs"]
mod paragraphs;
mod show;
mod world;

use world::World;

/// The transcript with the effects as they are.
pub(crate) fn run(text: &str) -> String {
    let mut world = World::new();
    paragraphs::run(text, |line| {
        world.run(line);
        std::mem::take(&mut world.shown)
    })
}
