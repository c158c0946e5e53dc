//! Share groups: transcripts and random histories.

mod partition_histories;
mod transcript;
mod transcripts;
