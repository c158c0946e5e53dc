//! The group coordinator: transcripts, and hostile, random and stored members.

mod expired_budget;
mod hostile_members;
mod random_members;
mod stored_members;
mod transcript;
mod transcripts;
mod trash;
