//! Brings the records of files in a folder into topics: tables as text, JSON, XML and lines.
//!
//! It has the class names and settings of the connectors known as "spool dir". A file is moved or
//! deleted only once all of its records are safe.

mod archive;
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
mod xml;

pub use crate::connector::plugins;
