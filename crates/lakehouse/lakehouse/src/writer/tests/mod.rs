//! Writers beside a simulated broker, object store and catalog.

mod gaps;
mod model;
mod rollbacks;
mod settings;
mod upserts;
mod world;
