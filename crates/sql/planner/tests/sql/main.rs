//! Statements from text to results, on an in-memory server.

mod dropped_fields;
mod limits;
mod oracle;
mod replace;
mod replay;
mod standard;
mod stored_rows;
mod timestamps;
mod transcript;
mod upgrade;
mod world;
