//! Writers beside a simulated broker, object store and catalog.

mod gaps;
mod model;
mod settings;
mod upserts;
mod world;
