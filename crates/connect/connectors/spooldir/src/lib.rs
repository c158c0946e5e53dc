//! Brings the records of files in a folder into topics: tables as text, JSON, XML and lines.
//!
//! It has the class names and settings of the connectors known as "spool dir". A file is moved or
//! deleted only once all of its records are safe.

mod archive;
mod arrivals;
mod compat;
mod config;
mod connector;
mod csv;
mod json;
mod lines;
mod records;
mod shape;
mod task;
mod text;
#[cfg_attr(not(target_os = "linux"), path = "no_writers.rs")]
mod writers;
mod xml;

pub use crate::connector::plugins;
