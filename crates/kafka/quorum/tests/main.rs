//! The KRaft state machine: transcripts and simulation.

mod simulation;
mod transcripts;
